// SPDX-License-Identifier: Apache-2.0
// The limits that all connections of a server share.

internal import GoferBroke
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix

/// `@unchecked Sendable`: the mutable state is used only on the server's one event loop.
final class ConnectionPool: @unchecked Sendable {
    static let headerSizeMax = 16 << 10
    /// The largest body without a read-write token.
    static let smallSize = 16 << 10
    /// Requests that wait behind the one that is being answered.
    static let pipelinedMax = 8
    /// Each survey makes every member work.
    static let surveysMax = 4
    /// A client that makes no progress for this long is the first to lose its connection when a limit is reached.
    static let patience = TimeAmount.seconds(1)

    let site: Site
    let answers = AnswerBudget()
    let connectionsMax: Int
    private var connections: [ObjectIdentifier: HTTPConnection] = [:]
    private var tasks: [UInt64: Task<Void, Never>] = [:]
    private var lastTask: UInt64 = 0
    private var isClosed = false

    init(site: Site) {
        self.site = site
        self.connectionsMax = max(4, min(site.options.maxConnections, SystemLimits.descriptors / (site.application == nil ? 8 : 2)))
    }

    func bootstrap(on group: MultiThreadedEventLoopGroup) -> ServerBootstrap {
        ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: Int32(clamping: self.site.application == nil ? 256 : self.connectionsMax))
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            // The kernel would otherwise buffer megabytes for each client that does not read.
            .childChannelOption(.socketOption(.so_sndbuf), value: 128 << 10)
            .childChannelOption(.recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 512, initial: 2048, maximum: 16 << 10))
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    var limits = NIOHTTPDecoderLimitConfiguration()
                    limits.maxHeaderFieldSize = Self.headerSizeMax
                    limits.maxHeaderListSize = Self.headerSizeMax
                    limits.maxHeaderFieldCount = 100
                    let decoder = HTTPRequestDecoder(limitConfiguration: limits)
                    let pipeline = channel.pipeline.syncOperations
                    if self.site.options.usesTLS { try pipeline.addHandler(TLSHandler(node: self.site.node)) }
                    try pipeline.addHandler(EarlyByte())
                    // The encoder does not know the method, and would end the answer to HEAD with a chunk.
                    var encoding = HTTPResponseEncoder.Configuration()
                    encoding.automaticallySetFramingHeaders = false
                    try pipeline.addHandler(HTTPResponseEncoder(configuration: encoding))
                    try pipeline.addHandler(ByteToMessageHandler(decoder, maximumBufferSize: 4 * Self.headerSizeMax))
                    try pipeline.addHandler(HTTPConnection(channel: channel, pool: self))
                }
            }
    }

    /// Returns false if there is no room, not even after closing a connection that waits for its client.
    func add(_ connection: HTTPConnection) -> Bool {
        guard !self.isClosed else { return false }
        if self.connections.count >= self.connectionsMax {
            let waiting = self.connections.values.filter { !$0.isAnswering }.min { $0.since < $1.since }
            let candidates = [waiting, self.slowestReader].compactMap { $0 }
            // A probe that has just connected has no complete request either, so a reader that has stalled goes before it.
            guard let victim = candidates.first(where: { $0.since + Self.patience < .now() }) ?? candidates.first else { return false }
            victim.close()
        }
        self.connections[ObjectIdentifier(connection)] = connection
        return true
    }

    func remove(_ connection: HTTPConnection) {
        self.connections[ObjectIdentifier(connection)] = nil
    }

    private var slowestReader: HTTPConnection? {
        self.connections.values.filter { $0.unsentSize > 0 }.min { $0.since < $1.since }
    }

    func hasRoom(forBody size: Int) -> Bool {
        let total = self.connections.values.reduce(size) { $0 + $1.bodySize }
        return total <= max(16 << 20, self.site.options.maxBodySize)
    }

    /// Why a stream or a waiting call cannot start now.
    func refusal(ofLasting verb: ClientVerb) -> ClientFailure? {
        let running = self.connections.values.compactMap(\.lastingVerb)
        let limit = min(self.site.options.maxStreams, self.connectionsMax / 2)
        if running.count >= limit { return ClientFailure(.busy, "the limit of \(limit) streams and calls is reached; try again later") }
        let surveys: [ClientVerb] = [.survey, .trace]
        guard surveys.contains(verb), running.count(where: surveys.contains) >= Self.surveysMax else { return nil }
        return ClientFailure(.busy, "the limit of \(Self.surveysMax) surveys and traces is reached; try again later")
    }

    /// Whether so many cancelled requests are still ending that no more should start.
    var isBehind: Bool { self.tasks.count >= 2 * self.connectionsMax }

    func spawn(on loop: any EventLoop, _ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        self.lastTask += 1
        let id = self.lastTask
        let task = Task {
            // For an application, cancellation only ends a wait.
            if !Task.isCancelled || self.site.application != nil { await body() }
            loop.execute { self.tasks[id] = nil }
        }
        self.tasks[id] = task
        return task
    }

    /// Returns the tasks that have not ended yet.
    func closeAll() -> [Task<Void, Never>] {
        self.isClosed = true
        for connection in self.connections.values { connection.close() }
        return Array(self.tasks.values)
    }
}
