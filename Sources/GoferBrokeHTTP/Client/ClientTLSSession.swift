// SPDX-License-Identifier: Apache-2.0
// The client's side of one TLS connection, without I/O.

internal import CGoferBrokeOpenSSL
internal import GoferBroke

final class ClientTLSSession: TLSSession {
    /// The most plaintext in one TLS record.
    private static let recordSize = 16_384
    /// Bounds what a server can send that never becomes plaintext, such as session tickets. It leaves room for long certificate chains.
    private static let inputSizeMax = HTTPClient.responseSizeMax + 512 * 1024

    private let session: OpaquePointer
    /// Plaintext that waits for the end of the handshake.
    private var unsent: [UInt8] = []
    private var inputSize = 0
    private(set) var failure: HTTPClient.Failure?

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

    func receive(_ bytes: UnsafeRawBufferPointer) -> (plain: [UInt8], reply: [UInt8], state: HTTPSSession.State) {
        self.inputSize += bytes.count
        if self.inputSize > Self.inputSizeMax { self.failure = .tooLarge }
        guard self.failure == nil else { return ([], [], .failed) }
        BIO_write(SSL_get_rbio(self.session), bytes.baseAddress, Int32(bytes.count))
        var result = self.advance()
        var plain: [UInt8] = []
        var record = [UInt8](repeating: 0, count: Self.recordSize)
        while result > 0 {
            result = SSL_read(self.session, &record, Int32(Self.recordSize))
            plain += record.prefix(Int(max(result, 0)))
        }
        let state = self.state(after: result)
        return (plain, self.takeRecords(), state)
    }

    func encrypt(_ plain: UnsafeRawBufferPointer) -> [UInt8]? {
        self.unsent += plain
        return self.failure != nil || self.state(after: self.advance()) == .failed ? nil : self.takeRecords()
    }

    /// Servers log an error for a connection that ends without close_notify.
    func shutDown() -> [UInt8] {
        if self.failure == nil, SSL_is_init_finished(self.session) == 1 { SSL_shutdown(self.session) }
        return self.takeRecords()
    }

    /// Continues the handshake, and encrypts what is waiting. Returns OpenSSL's last result.
    private func advance() -> Int32 {
        ERR_clear_error()
        let result = SSL_do_handshake(self.session)
        guard result > 0, !self.unsent.isEmpty else { return result }
        let count = SSL_write(self.session, self.unsent, Int32(clamping: self.unsent.count))
        self.unsent.removeFirst(Int(max(count, 0)))
        return count
    }

    private func state(after result: Int32) -> HTTPSSession.State {
        switch SSL_get_error(self.session, result) {
        case SSL_ERROR_NONE, SSL_ERROR_WANT_READ: return .open
        case SSL_ERROR_ZERO_RETURN: return .inputClosed
        default:
            self.failure = self.takeFailure()
            return .failed
        }
    }

    private func takeFailure() -> HTTPClient.Failure {
        switch ClientTLS.takeReason() {
        case "certificate verify failed":
            let reason = String(cString: X509_verify_cert_error_string(SSL_get_verify_result(self.session)))
            return .tls("the server's certificate is not trusted: \(reason)")
        case "wrong version number", "packet length too long": return .tls("the server does not use TLS on this port")
        case let reason: return .tls(reason)
        }
    }

    private func takeRecords() -> [UInt8] {
        let size = BIO_ctrl_pending(SSL_get_wbio(self.session))
        return [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
            count = Int(max(BIO_read(SSL_get_wbio(self.session), buffer.baseAddress, Int32(clamping: size)), 0))
        }
    }
}
