// SPDX-License-Identifier: Apache-2.0
// A web server that a test can hang, and whose port it can close.

import GoferBroke
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle

actor WebServer: Service {
    /// Empty for the default check.
    private let healthPath: String
    private var port: UInt16 = 0
    private var listener: (any Channel)?
    private var isHung = false

    init(healthPath: String) {
        self.healthPath = healthPath
    }

    func perform(_ verb: String, _ word: [String], discovery: any GossipDiscovery) async throws {
        switch verb {
        case "http-serve": try self.serve(word, discovery: discovery)
        case "http-hang": self.isHung = true
        case "http-resume": self.isHung = false
        case "http-close": try await self.listener?.close().get()
        case "http-open": try await self.listen()
        default: throw BadCommand(word: verb)
        }
    }

    func run() async throws {
        try await self.listen()
        try await gracefulShutdown()
    }

    private func serve(_ word: [String], discovery: any GossipDiscovery) throws {
        self.port = try parse(word[1])
        let definition = ServiceDefinition(word[0], port: self.port)
        let logger = Logger(label: "driver") { _ in LogLines() }
        let service: any Service
        if self.healthPath.isEmpty {
            service = discovery.announcing(self, as: definition, logger: logger)
        } else {
            service = discovery.announcing(self, as: definition, healthPath: self.healthPath, logger: logger)
        }
        Task {
            do {
                try await service.run()
            } catch {
                say(["* http-ended", "\(error)"])
            }
        }
    }

    private func listen() async throws {
        let bound: EventLoopFuture<any Channel> = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(ChannelOptions.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in channel.pipeline.addHandler(RequestHandler(server: self)) }
            .bind(host: "127.0.0.1", port: Int(self.port))
        self.listener = try await bound.get()
    }

    fileprivate func answer(_ path: String, on channel: any Channel) async {
        say(["* http-request", self.isHung ? "held" : "answered", path])
        while self.isHung { try? await Task.sleep(for: .milliseconds(10)) }
        channel.writeAndFlush(ByteBuffer(string: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"), promise: nil)
        channel.close(promise: nil)
    }
}

/// On loopback, a short request arrives in one piece.
private final class RequestHandler: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    private let server: WebServer

    init(server: WebServer) {
        self.server = server
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let parts = String(buffer: self.unwrapInboundIn(data)).split(separator: " ")
        guard parts.count > 1, parts[0] == "GET" else { return }
        let path = String(parts[1])
        let channel = context.channel
        Task { await self.server.answer(path, on: channel) }
    }
}
