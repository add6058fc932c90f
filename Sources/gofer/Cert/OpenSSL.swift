// SPDX-License-Identifier: Apache-2.0
// Errors, buffers, names and times of OpenSSL, as Swift values.

internal import CGoferBrokeOpenSSL
internal import GoferBroke
internal import GoferBrokeAgent

extension CommandFailure {
    /// A failure with exit status 1.
    static func failed(_ message: String) -> CommandFailure {
        CommandFailure(.failed, .failed, message)
    }
}

/// The parts of OpenSSL that certificates, keys and revocation lists share.
enum OpenSSL {
    /// The reason for the latest error on this thread. Clears the thread's error queue.
    static func takeReason() -> String {
        defer { ERR_clear_error() }
        return ERR_reason_error_string(ERR_peek_last_error()).map { String(cString: $0) } ?? "unknown reason"
    }

    /// Throws unless `result` is positive, which is how OpenSSL reports success.
    static func check(_ result: Int32, line: Int = #line, file: String = #fileID) throws(CommandFailure) {
        guard result > 0 else { throw .failed("OpenSSL failed at \(file):\(line): \(self.takeReason())") }
    }

    /// Throws if OpenSSL returned no object.
    static func require<Value>(_ value: Value?, line: Int = #line, file: String = #fileID) throws(CommandFailure) -> Value {
        guard let value else { throw .failed("OpenSSL failed at \(file):\(line): \(self.takeReason())") }
        return value
    }

    /// Bytes from the cryptographic random number generator.
    static func randomBytes(_ count: Int) throws(CommandFailure) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        try self.check(RAND_priv_bytes(&bytes, Int32(count)))
        return bytes
    }

    static func base64(_ bytes: [UInt8]) -> String {
        var text = [UInt8](repeating: 0, count: (bytes.count + 2) / 3 * 4 + 1)
        let count = EVP_EncodeBlock(&text, bytes, Int32(bytes.count))
        return String(decoding: text.prefix(Int(count)), as: UTF8.self)
    }

    static func sha256(_ bytes: [UInt8]) throws(CommandFailure) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        try self.check(EVP_Digest(bytes, bytes.count, &digest, nil, EVP_sha256(), nil))
        return digest
    }

    /// What `write` writes to a BIO. It returns a positive number on success.
    static func output(_ write: (OpaquePointer) -> Int32) throws(CommandFailure) -> [UInt8] {
        let bio = try self.require(BIO_new(BIO_s_mem()))
        defer { BIO_free(bio) }
        try self.check(write(bio))
        var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(bio))
        if !bytes.isEmpty { try self.check(BIO_read(bio, &bytes, Int32(bytes.count))) }
        return bytes
    }

    /// A BIO with a copy of the bytes. The caller frees it.
    static func input(_ bytes: [UInt8]) throws(CommandFailure) -> OpaquePointer {
        let bio = try self.require(BIO_new(BIO_s_mem()))
        BIO_ctrl(bio, BIO_C_SET_BUF_MEM_EOF_RETURN, 0, nil)
        guard bytes.isEmpty || BIO_write(bio, bytes, Int32(bytes.count)) == bytes.count else {
            BIO_free(bio)
            throw .failed("not enough memory")
        }
        return bio
    }

    /// Every object that `next` finds in a PEM file. A damaged object is an error, and other kinds of object are skipped.
    static func objects<Object>(in file: PEMFile, next: (OpaquePointer) -> Object?) throws(CommandFailure) -> [Object] {
        let bio = try self.input(file.bytes)
        defer { BIO_free(bio) }
        var objects: [Object] = []
        while let object = next(bio) { objects.append(object) }
        let isAtEnd = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE
        let reason = self.takeReason()
        guard isAtEnd else { throw .failed("\(file.path.quoted) is not valid PEM: \(reason)") }
        return objects
    }

    /// The elements of a stack, which may be nil. They stay owned by the stack.
    static func elements(of stack: OpaquePointer?) -> [UnsafeMutableRawPointer] {
        (0..<max(0, OPENSSL_sk_num(stack))).compactMap { OPENSSL_sk_value(stack, $0) }
    }

    static func bytes(of string: gb_asn1_const_pointer?) -> [UInt8] {
        guard let string else { return [] }
        return Array(UnsafeBufferPointer(start: ASN1_STRING_get0_data(string), count: Int(ASN1_STRING_length(string))))
    }

    /// An X509_NAME as in RFC 2253, with UTF-8 left as it is.
    static func text(ofName name: OpaquePointer?) -> String {
        let flags = ASN1_STRFLGS_ESC_2253 | ASN1_STRFLGS_ESC_CTRL | ASN1_STRFLGS_UTF8_CONVERT | XN_FLAG_SEP_COMMA_PLUS | XN_FLAG_DN_REV
        let bytes = try? self.output { X509_NAME_print_ex($0, name, 0, UInt(flags)) + 1 }
        return bytes.map { String(decoding: $0, as: UTF8.self) } ?? "(unreadable)"
    }

    /// Adds an extension, given as in OpenSSL's configuration files. `value` must be a constant, because its syntax is interpreted.
    static func addExtension(_ nid: Int32, _ value: StaticString, context: inout X509V3_CTX, add: (OpaquePointer) -> Int32)
        throws(CommandFailure)
    {
        let made = try self.require(X509V3_EXT_nconf_nid(nil, &context, nid, "\(value)"))
        defer { X509_EXTENSION_free(made) }
        try self.check(add(made))
    }
}

/// A time in a certificate or a revocation list.
struct CertificateTime: Comparable, CustomStringConvertible {
    /// Since 1970, in UTC.
    var seconds: Int64

    static var now: CertificateTime { CertificateTime(seconds: ClientTime.now().milliseconds / 1_000) }

    /// The start of validity for something made now. It is early, so that a machine with a slow clock accepts it.
    static var backdated: CertificateTime { CertificateTime(seconds: self.now.seconds - 300) }

    static func inDays(_ days: Int) -> CertificateTime { CertificateTime(seconds: self.now.seconds + Int64(days) * 86_400) }

    static func < (left: CertificateTime, right: CertificateTime) -> Bool { left.seconds < right.seconds }

    /// RFC 3339, in whole seconds.
    var description: String { ClientTime(milliseconds: self.seconds * 1_000).description.dropLast(".000Z".count) + "Z" }

    /// Passes the time to an OpenSSL setter that copies it.
    func store(with set: (gb_asn1_pointer) -> Int32) throws(CommandFailure) {
        let time = try OpenSSL.require(ASN1_TIME_set(nil, Int(self.seconds)))
        defer { ASN1_TIME_free(time) }
        try OpenSSL.check(set(time))
    }
}

extension CertificateTime {
    /// Returns nil if the time is missing or malformed.
    init?(_ time: gb_asn1_const_pointer?) {
        guard let time, let epoch = ASN1_TIME_set(nil, 0) else { return nil }
        defer { ASN1_TIME_free(epoch) }
        var (days, seconds): (Int32, Int32) = (0, 0)
        guard ASN1_TIME_diff(&days, &seconds, epoch, time) == 1 else { return nil }
        self.seconds = Int64(days) * 86_400 + Int64(seconds)
    }
}
