// SPDX-License-Identifier: Apache-2.0
// TLS on a channel, for the server and the client.

internal import GoferBroke
internal import NIOCore

/// One side of a TLS connection, without I/O. `HTTPSSession` describes the methods.
protocol TLSSession: AnyObject {
    /// Why the session failed, if the next handler needs to know.
    var failure: HTTPClient.Failure? { get }

    func receive(_ bytes: UnsafeRawBufferPointer) -> (plain: [UInt8], reply: [UInt8], state: HTTPSSession.State)
    func encrypt(_ plain: UnsafeRawBufferPointer) -> [UInt8]?
    func shutDown() -> [UInt8]
}

extension HTTPSSession: TLSSession {
    var failure: HTTPClient.Failure? { nil }
}

/// On the server, the connection's request timeout also bounds the handshake, because it runs from the accept.
final class TLSHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Passed up the pipeline before the first decrypted bytes.
    struct Began {}

    /// The first byte that a TLS client sends.
    private static let handshakeRecord: UInt8 = 22

    /// Nil on the client.
    private let node: GossipNode?
    /// Nil before the first byte, and for a client without TLS. Its bytes pass unchanged, so that it gets a readable refusal.
    private var session: (any TLSSession)?
    private var hasRead = false
    private var isInputClosed = false

    init(node: GossipNode) {
        self.node = node
    }

    /// Add it to a connected channel. The first write starts the handshake.
    init(client session: ClientTLSSession) {
        self.node = nil
        self.session = session
    }

    private var isClient: Bool { self.node == nil }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isInputClosed else { return }
        let bytes = Self.unwrapInboundIn(data)
        if let node, !self.hasRead, bytes.readableBytesView.first == Self.handshakeRecord {
            self.session = HTTPSSession(node: node)
            guard self.session != nil else {
                self.reportMissingCertificate()
                return self.abort(context)
            }
            context.fireUserInboundEventTriggered(Began())
        }
        self.hasRead = true
        guard let session else { return context.fireChannelRead(data) }
        let (plain, reply, state) = bytes.withUnsafeReadableBytes { session.receive($0) }
        if !reply.isEmpty { context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(bytes: reply)), promise: nil) }
        // A response counts even if a failure follows it. A request could no longer be answered.
        if !plain.isEmpty, self.isClient || state != .failed { context.fireChannelRead(Self.wrapInboundOut(ByteBuffer(bytes: plain))) }
        switch state {
        case .open: break
        case .failed: self.abort(context)
        // The server's close_notify ends a body that has no length.
        case .inputClosed where self.isClient: self.close(context: context, mode: .all, promise: nil)
        case .inputClosed: self.userInboundEventTriggered(context: context, event: ChannelEvent.inputClosed)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed {
            // A client may send both close_notify and a FIN.
            guard !self.isInputClosed else { return }
            self.isInputClosed = true
        }
        context.fireUserInboundEventTriggered(event)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard let session else { return context.write(data, promise: promise) }
        guard let records = Self.unwrapOutboundIn(data).withUnsafeReadableBytes({ session.encrypt($0) }) else {
            promise?.fail(session.failure.map { $0 as any Error } ?? ChannelError.ioOnClosedChannel)
            return self.abort(context)
        }
        context.write(Self.wrapOutboundOut(ByteBuffer(bytes: records)), promise: promise)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode != .input, let notice = self.session?.shutDown(), !notice.isEmpty else {
            return context.close(mode: mode, promise: promise)
        }
        context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(bytes: notice)), promise: nil)
        guard !self.isClient else { return context.close(mode: mode, promise: promise) }
        // The caller may be inside a flush, which must first send the notice. Waiting for the write would let a client delay the close.
        context.eventLoop.assumeIsolated().execute { context.close(mode: mode, promise: promise) }
    }

    private func abort(_ context: ChannelHandlerContext) {
        self.isInputClosed = true
        if let failure = self.session?.failure { context.fireErrorCaught(failure) }
        context.close(promise: nil)
    }

    private func reportMissingCertificate() {
        self.node?.runtime?.report(
            Problem.Code(rawValue: "http_certificate_missing"),
            message: "the HTTP server refuses all connections",
            detail: "it uses TLS, but the node no longer has a certificate",
            advice: "give the node a certificate again, or restart it without --http-tls",
            quietTime: .seconds(600)
        )
    }
}
