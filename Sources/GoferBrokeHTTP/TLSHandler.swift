// SPDX-License-Identifier: Apache-2.0
// Encrypts one connection with a TLS session of the node.

internal import GoferBroke
internal import NIOCore

/// The connection's request timeout also bounds the handshake, because it runs from the accept.
final class TLSHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Passed up the pipeline before the first decrypted bytes.
    struct Began {}

    /// The first byte that a TLS client sends.
    private static let handshakeRecord: UInt8 = 22

    private let node: GossipNode
    /// Nil before the first byte, and for a client without TLS. Its bytes pass unchanged, so that it gets a readable refusal.
    private var session: HTTPSSession?
    private var hasRead = false
    private var isInputClosed = false

    init(node: GossipNode) {
        self.node = node
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isInputClosed else { return }
        let bytes = Self.unwrapInboundIn(data)
        if !self.hasRead, bytes.readableBytesView.first == Self.handshakeRecord {
            self.session = HTTPSSession(node: self.node)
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
        guard state != .failed else { return self.abort(context) }
        if !plain.isEmpty { context.fireChannelRead(Self.wrapInboundOut(ByteBuffer(bytes: plain))) }
        if state == .inputClosed { self.userInboundEventTriggered(context: context, event: ChannelEvent.inputClosed) }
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
            promise?.fail(ChannelError.ioOnClosedChannel)
            return self.abort(context)
        }
        context.write(Self.wrapOutboundOut(ByteBuffer(bytes: records)), promise: promise)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode != .input, let notice = self.session?.shutDown(), !notice.isEmpty else {
            return context.close(mode: mode, promise: promise)
        }
        context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(bytes: notice)), promise: nil)
        // The caller may be inside a flush, which must first send the notice. Waiting for the write would let a client delay the close.
        context.eventLoop.assumeIsolated().execute { context.close(mode: mode, promise: promise) }
    }

    private func abort(_ context: ChannelHandlerContext) {
        self.isInputClosed = true
        context.close(promise: nil)
    }

    private func reportMissingCertificate() {
        self.node.runtime?.report(
            Problem.Code(rawValue: "http_certificate_missing"),
            message: "the HTTP server refuses all connections",
            detail: "it uses TLS, but the node no longer has a certificate",
            advice: "give the node a certificate again, or restart it without --http-tls",
            quietTime: .seconds(600)
        )
    }
}
