// SPDX-License-Identifier: Apache-2.0
// A minimal HTTP server and client, which keep the example's build short. A real service would use a web framework.

import NIOCore
import NIOHTTP1
import NIOPosix
import ServiceLifecycle

/// Answers one request on each connection. Port 0 means a free port.
struct WebServer: Service {
    private typealias Connection = NIOAsyncChannel<HTTPServerRequestPart, HTTPPart<HTTPResponseHead, IOData>>

    private let listener: NIOAsyncChannel<Connection, Never>
    private let page: @Sendable (UInt16) async throws -> String

    var port: UInt16 { UInt16(self.listener.channel.localAddress?.port ?? 0) }

    init(host: String = "127.0.0.1", port: Int = 0, page: @escaping @Sendable (_ port: UInt16) async throws -> String) async throws {
        self.page = page
        self.listener = try await ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup).bind(host: host, port: port) {
            channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.configureHTTPServerPipeline()
                return try Connection(wrappingChannelSynchronously: channel)
            }
        }
    }

    func run() async throws {
        let port = self.port
        try await withThrowingDiscardingTaskGroup { requests in
            try await self.listener.executeThenClose { connections in
                for try await connection in connections.cancelOnGracefulShutdown() {
                    requests.addTask { try? await self.answer(connection, port: port) }
                }
            }
        }
    }

    private func answer(_ connection: Connection, port: UInt16) async throws {
        try await connection.executeThenClose { request, response in
            var path: String?
            for try await part in try request.prefix(while: { $0 != .end(nil) }) {
                if case .head(let head) = part { path = head.uri }
            }
            guard let path else { return }
            var (head, text) = (HTTPResponseHead(version: .http1_1, status: .ok, headers: ["Connection": "close"]), "")
            do {
                text = path == "/health" ? "ok\n" : try await self.page(port)
            } catch {
                (head.status, text) = (.badGateway, "\(error)\n")
            }
            try await response.write(contentsOf: [.head(head), .body(.byteBuffer(ByteBuffer(string: text))), .end(nil)])
        }
    }
}

/// The body of a successful GET request.
func fetch(_ path: String, host: String, port: UInt16) async throws -> String {
    let connection = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup).connect(host: host, port: Int(port)) {
        channel in
        channel.eventLoop.makeCompletedFuture {
            try channel.pipeline.syncOperations.addHTTPClientHandlers()
            return try NIOAsyncChannel<HTTPClientResponsePart, HTTPClientRequestPart>(wrappingChannelSynchronously: channel)
        }
    }
    return try await connection.executeThenClose { response, request in
        try await request.write(contentsOf: [.head(.init(version: .http1_1, method: .GET, uri: path, headers: ["Host": host])), .end(nil)])
        var text = ""
        for try await part in response {
            switch part {
            case .head(let head): if head.status != .ok { throw HTTPParserError.invalidStatus }
            case .body(let bytes): text += String(buffer: bytes)
            case .end: return text
            }
        }
        throw ChannelError.eof
    }
}
