// SPDX-License-Identifier: Apache-2.0
// Encrypts one connection of the HTTP client. OpenSSL reads and writes only memory, and NIO owns the socket.

internal import COpenSSL
internal import NIOCore

/// Add it to a connected channel. The first flush starts the handshake. Failures arrive as ``HTTPClient/Failure``.
final class ClientTLSHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The most plaintext in one TLS record.
    private static let recordSize = 16_384
    /// Bounds what a server can send that never becomes plaintext, such as session tickets. It leaves room for long certificate chains.
    private static let inputSizeMax = HTTPClient.responseSizeMax + 512 * 1024

    private let session: OpaquePointer
    /// Plaintext that waits for the end of the handshake.
    private var unsent = ByteBuffer()
    private var inputSize = 0
    private var hasFailed = false

    /// The server's certificate must be for `host`, a name or an IP address, if `tls` verifies certificates.
    init(_ tls: ClientTLS, host: String) throws(HTTPClient.Failure) {
        ERR_clear_error()
        guard let session = SSL_new(tls.context) else { throw .tls(ClientTLS.takeReason()) }
        self.session = session
        SSL_set_bio(session, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()))
        SSL_set_connect_state(session)
        guard SSL_get_rbio(session) != nil, SSL_get_wbio(session) != nil, self.expect(host) else { throw .tls(ClientTLS.takeReason()) }
    }

    deinit { SSL_free(self.session) }

    private func expect(_ host: String) -> Bool {
        // A certificate has neither the zone of an IPv6 address nor the final dot of a name.
        let name = String(host.dropLast(host.hasSuffix(".") ? 1 : 0).prefix { $0 != "%" })
        // RFC 6066 allows no IP address as the server name.
        if X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(self.session), name) == 1 { return true }
        SSL_set_hostflags(self.session, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
        var text = Array(name.utf8CString)
        return SSL_set1_host(self.session, name) == 1
            && SSL_ctrl(self.session, SSL_CTRL_SET_TLSEXT_HOSTNAME, Int(TLSEXT_NAMETYPE_host_name), &text) == 1
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        self.unsent.writeImmutableBuffer(Self.unwrapOutboundIn(data))
        promise?.succeed()
    }

    func flush(context: ChannelHandlerContext) {
        self.advance(context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let records = Self.unwrapInboundIn(data)
        self.inputSize += records.readableBytes
        guard self.inputSize <= Self.inputSizeMax else { return context.fireErrorCaught(HTTPClient.Failure.tooLarge) }
        _ = records.withUnsafeReadableBytes { BIO_write(SSL_get_rbio(self.session), $0.baseAddress, Int32($0.count)) }
        self.advance(context)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        // Servers log an error for a connection that ends without close_notify.
        if !self.hasFailed, SSL_is_init_finished(self.session) == 1 {
            SSL_shutdown(self.session)
            self.sendRecords(context)
        }
        context.close(mode: mode, promise: promise)
    }

    /// Continues the handshake, decrypts what has arrived, and sends what is waiting.
    private func advance(_ context: ChannelHandlerContext) {
        guard !self.hasFailed else { return }
        ERR_clear_error()
        var plain = ByteBuffer()
        var result = SSL_do_handshake(self.session)
        if result > 0, self.unsent.readableBytes > 0 {
            result = self.unsent.withUnsafeReadableBytes { SSL_write(self.session, $0.baseAddress, Int32(clamping: $0.count)) }
            self.unsent.moveReaderIndex(forwardBy: Int(max(result, 0)))
        }
        while result > 0 {
            plain.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.recordSize) {
                result = SSL_read(self.session, $0.baseAddress, Int32(Self.recordSize))
                return Int(max(result, 0))
            }
        }
        let status = SSL_get_error(self.session, result)
        let failure = status == SSL_ERROR_WANT_READ || status == SSL_ERROR_ZERO_RETURN ? nil : self.failure()
        self.hasFailed = failure != nil
        self.sendRecords(context)
        if plain.readableBytes > 0 { context.fireChannelRead(Self.wrapInboundOut(plain)) }
        if let failure { context.fireErrorCaught(failure) }
        // The server's close_notify ends a body that has no length.
        if status == SSL_ERROR_ZERO_RETURN { self.close(context: context, mode: .all, promise: nil) }
    }

    private func failure() -> HTTPClient.Failure {
        switch ClientTLS.takeReason() {
        case "certificate verify failed":
            let reason = String(cString: X509_verify_cert_error_string(SSL_get_verify_result(self.session)))
            return .tls("the server's certificate is not trusted: \(reason)")
        case "wrong version number", "packet length too long": return .tls("the server does not use TLS on this port")
        case let reason: return .tls(reason)
        }
    }

    private func sendRecords(_ context: ChannelHandlerContext) {
        let size = BIO_ctrl_pending(SSL_get_wbio(self.session))
        guard size > 0 else { return }
        var records = ByteBuffer()
        records.writeWithUnsafeMutableBytes(minimumWritableBytes: size) {
            Int(max(BIO_read(SSL_get_wbio(self.session), $0.baseAddress, Int32(clamping: size)), 0))
        }
        context.writeAndFlush(Self.wrapOutboundOut(records), promise: nil)
    }
}
