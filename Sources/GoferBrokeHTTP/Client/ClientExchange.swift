// SPDX-License-Identifier: Apache-2.0
// The steps of one exchange of the HTTP client: look up, connect, send and read, under one deadline.

internal import GoferBroke
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Use it once, and only on its event loop. Its futures never fail.
final class ClientExchange: @unchecked Sendable {
    typealias Failure = HTTPClient.Failure

    private let client: HTTPClient
    private let loop: any EventLoop
    /// Nil before the start and after the end.
    private var completion: ((Failure?) -> Void)?
    private var timer: Scheduled<Void>?
    private var timeoutFailure = Failure.cannotConnect("the name lookup timed out")
    private var lookup: HostLookup?
    /// A host with several addresses can have several attempts to connect.
    private var channels: [any Channel] = []
    private var response: HTTPClient.Response?

    init(client: HTTPClient, loop: any EventLoop) {
        (self.client, self.loop) = (client, loop)
    }

    func lookUp() -> EventLoopFuture<Result<Void, Failure>> {
        self.start(nil).map { $0.map { .failure($0) } ?? .success(()) }
    }

    func connectAndClose() -> EventLoopFuture<Result<Void, Failure>> {
        self.start { _ in self.finish(nil) }.map { $0.map { .failure($0) } ?? .success(()) }
    }

    func send(_ head: HTTPRequestHead, body: ByteBuffer?, isLenient: Bool = false) -> EventLoopFuture<Result<HTTPClient.Response, Failure>>
    {
        let ended = self.start { channel in
            let pipeline = channel.pipeline.syncOperations
            if let tls = self.client.tls {
                try pipeline.addHandler(TLSHandler(client: ClientTLSSession(tls, host: self.client.serverName ?? self.client.host)))
            }
            try pipeline.addHandler(ResponseSizeLimit())
            if isLenient { try pipeline.addHandler(LenientResponseHead()) }
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(ResponseReader(exchange: self))
            channel.write(HTTPClientRequestPart.head(head), promise: nil)
            if let body { channel.write(HTTPClientRequestPart.body(.byteBuffer(body)), promise: nil) }
            channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
        }
        return ended.map { failure in
            self.response?.interruption = failure
            return self.response.map { .success($0) } ?? .failure(failure ?? .connectionLost)
        }
    }

    /// Releases everything that the exchange holds. Only the first call has an effect.
    func finish(_ failure: Failure?) {
        guard let completion = self.completion.take() else { return }
        self.timer.take()?.cancel()
        self.lookup.take()?.cancel()
        for channel in self.channels { channel.close(promise: nil) }
        self.channels = []
        completion(failure)
    }

    fileprivate func receive(_ part: HTTPClientResponsePart) {
        guard self.completion != nil else { return }
        switch part {
        case .head(let head):
            self.response = HTTPClient.Response(head: head)
            self.loop.scheduleTask(in: HTTPClient.bodyTimeout) { [weak self] in self?.finish(.timedOut) }
        case .body(let buffer): self.response?.body += buffer.readableBytesView
        case .end: self.finish(nil)
        }
    }

    /// Without `use`, it ends after the lookup.
    private func start(_ use: (@Sendable (any Channel) throws -> Void)?) -> EventLoopFuture<Failure?> {
        let promise = self.loop.makePromise(of: Failure?.self)
        self.completion = { promise.succeed($0) }
        self.timer = self.loop.scheduleTask(in: TimeAmount(self.client.timeout)) { self.finish(self.timeoutFailure) }
        self.lookup = HostLookup(host: self.client.host, port: self.client.port) { result in
            self.loop.execute {
                switch result {
                case .success(let addresses): self.connect(to: addresses, use)
                case .failure(let failure): self.finish(failure)
                }
            }
        }
        return promise.futureResult
    }

    private func connect(to found: [SocketAddress], _ use: (@Sendable (any Channel) throws -> Void)?) {
        guard self.completion != nil else { return }
        let addresses = found.filter(self.client.mayConnect)
        guard self.client.networks == nil || !addresses.isEmpty else { return self.finish(.addressNotAllowed) }
        guard let use else { return self.finish(nil) }
        self.timeoutFailure = .connectTimedOut
        let bootstrap = ClientBootstrap(group: self.loop).connectTimeout(TimeAmount(self.client.timeout))
            .resolver(KnownAddresses(addresses: addresses, loop: self.loop))
            .channelInitializer { channel in
                guard self.completion != nil else { return self.loop.makeFailedFuture(Failure.cancelled) }
                self.channels.append(channel)
                return self.loop.makeSucceededVoidFuture()
            }
        let used = bootstrap.connect(host: self.client.host, port: self.client.port).flatMapThrowing { channel in
            guard channel.isActive else { throw Failure.connectionLost }
            // A socket connects to itself if nothing listens on a local port and the kernel picks that port as the source.
            guard channel.localAddress != channel.remoteAddress else { throw IOError(errnoCode: ECONNREFUSED, reason: "connect") }
            self.timeoutFailure = .timedOut
            try use(channel)
        }
        used.whenFailure { self.finish($0 as? Failure ?? Self.shortage(in: $0) ?? Self.failure(toConnect: $0)) }
    }

    private static func failure(toConnect error: any Error) -> Failure {
        if case ChannelError.connectTimeout = error { return .connectTimedOut }
        let cause = (error as? NIOConnectionError).flatMap(self.mainCause) ?? error
        return (cause as? IOError)?.errnoCode == ECONNREFUSED ? .refused : .cannotConnect(self.describe(error))
    }

    /// IPv6 is tried first, and its error hides the cause on a machine that has only IPv4.
    private static func mainCause(of error: NIOConnectionError) -> (any Error)? {
        (error.connectionErrors.first { $0.target.protocol == .inet } ?? error.connectionErrors.first)?.error
    }

    /// One such attempt is enough, because the server may listen only on that address.
    private static func shortage(in error: any Error) -> Failure? {
        for attempt in (error as? NIOConnectionError)?.connectionErrors ?? [] {
            guard let code = (attempt.error as? IOError)?.errnoCode else { continue }
            if Shortage.isReported(by: code) { return .shortage(self.describe(attempt.error)) }
            if code == EADDRNOTAVAIL, self.hasSourceAddress(for: attempt.target) { return .shortage("no local port is free") }
        }
        return nil
    }

    /// A missing source address, as with IPv6 turned off, gives the same error as a lack of ports. This test sends nothing.
    private static func hasSourceAddress(for target: SocketAddress) -> Bool {
        #if canImport(Glibc)
            let type = Int32(SOCK_DGRAM.rawValue)
        #else
            let type = SOCK_DGRAM
        #endif
        let descriptor = socket(target.protocol.rawValue, type, 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return connectSocket(descriptor, to: target)
    }

    private static func describe(_ error: any Error) -> String {
        if let error = error as? NIOConnectionError {
            return self.mainCause(of: error).map(self.describe) ?? "the host name has no address"
        }
        if let error = error as? IOError { return String(cString: strerror(error.errnoCode)).lowercased() }
        return "\(error)"
    }
}

private func connectSocket(_ descriptor: Int32, to target: SocketAddress) -> Bool {
    target.withSockAddr { address, size in connect(descriptor, address, socklen_t(size)) == 0 }
}

/// Hands the result of a lookup to NIO, which tries the addresses as RFC 8305 describes.
private struct KnownAddresses: Resolver, Sendable {
    let addresses: [SocketAddress]
    let loop: any EventLoop

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        self.loop.makeSucceededFuture(self.addresses.filter { $0.protocol == .inet })
    }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        self.loop.makeSucceededFuture(self.addresses.filter { $0.protocol == .inet6 })
    }

    func cancelQueries() {}
}

/// Counts bytes before the HTTP parser, so that endless headers are bounded too.
private final class ResponseSizeLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private var room = HTTPClient.responseSizeMax

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = Self.unwrapInboundIn(data)
        let allowed = bytes.readSlice(length: min(bytes.readableBytes, self.room)) ?? ByteBuffer()
        self.room -= allowed.readableBytes
        context.fireChannelRead(Self.wrapInboundOut(allowed))
        if bytes.readableBytes > 0 { context.fireErrorCaught(HTTPClient.Failure.tooLarge) }
    }
}

private final class ResponseReader: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let exchange: ClientExchange

    init(exchange: ClientExchange) {
        self.exchange = exchange
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.exchange.receive(Self.unwrapInboundIn(data))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        let isMalformed = (error as? HTTPParserError).map { $0 != .invalidEOFState } ?? false
        self.exchange.finish(error as? HTTPClient.Failure ?? (isMalformed ? .notHTTP : .connectionLost))
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.exchange.finish(.connectionLost)
    }
}
