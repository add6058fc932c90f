// SPDX-License-Identifier: Apache-2.0
// Makes X.509 certificates.

internal import CGoferBrokeOpenSSL

/// A certificate and its private key.
struct CertifiedKey {
    var certificate: Certificate
    var key: PrivateKey
}

/// What a new certificate says.
struct CertificateTemplate {
    enum Kind {
        case authority
        case member
        case client(CertificateRole)
    }

    /// X.509's limit, in characters.
    private static let commonNameLengthMax = 64

    var kind: Kind
    /// Only people read it, so it is cut to fit.
    var commonName: String
    /// DNS, IP and URI names, in ASCII.
    var names: [AlternativeName] = []
    var notAfter: CertificateTime

    /// Makes a new key and its certificate. Without an `issuer` the certificate is self-signed.
    func signed(by issuer: CertifiedKey?) throws(CommandFailure) -> CertifiedKey {
        let made = CertifiedKey(certificate: Certificate(owning: try OpenSSL.require(X509_new())), key: try PrivateKey())
        let issuer = issuer ?? made
        let certificate = made.certificate.pointer
        try OpenSSL.check(X509_set_version(certificate, Int(X509_VERSION_3)))
        // The fixed top bits keep the number positive and its encoding minimal.
        var serial = try OpenSSL.randomBytes(16)
        serial[0] = serial[0] & 0x3f | 0x40
        try OpenSSL.check(ASN1_STRING_set(X509_get_serialNumber(certificate), serial, Int32(serial.count)))
        try self.fill(subject: X509_get_subject_name(certificate))
        try OpenSSL.check(X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate.pointer)))
        try CertificateTime.backdated.store { X509_set1_notBefore(certificate, $0) }
        try self.notAfter.store { X509_set1_notAfter(certificate, $0) }
        try OpenSSL.check(X509_set_pubkey(certificate, made.key.pointer))
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer.certificate.pointer, certificate, nil, nil, 0)
        for (nid, value) in self.extensions {
            try OpenSSL.addExtension(nid, value, context: &context) { X509_add_ext(certificate, $0, -1) }
        }
        try self.addNames(to: certificate)
        try OpenSSL.check(X509_sign(certificate, issuer.key.pointer, issuer.key.digest))
        return made
    }

    private func fill(subject: OpaquePointer?) throws(CommandFailure) {
        var entries = [(NID_commonName, String(self.commonName.unicodeScalars.prefix(Self.commonNameLengthMax)))]
        if case .client(let role) = self.kind { entries.insert((NID_organizationalUnitName, role.rawValue), at: 0) }
        for (nid, text) in entries {
            try OpenSSL.check(X509_NAME_add_entry_by_NID(subject, nid, MBSTRING_UTF8, text, -1, -1, 0))
        }
    }

    private var extensions: [(Int32, StaticString)] {
        let leaf: [(Int32, StaticString)] = [
            (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature"),
            (NID_subject_key_identifier, "hash"), (NID_authority_key_identifier, "keyid,issuer"),
        ]
        switch self.kind {
        case .authority:
            return [
                (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"), (NID_key_usage, "critical,keyCertSign,cRLSign"),
                (NID_subject_key_identifier, "hash"),
            ]
        case .member: return leaf + [(NID_ext_key_usage, "serverAuth,clientAuth")]
        case .client: return leaf + [(NID_ext_key_usage, "clientAuth")]
        }
    }

    /// Adds the names one by one. In OpenSSL's configuration syntax, a comma in a name would begin another name.
    private func addNames(to certificate: OpaquePointer) throws(CommandFailure) {
        guard !self.names.isEmpty else { return }
        let stack = try OpenSSL.require(GENERAL_NAMES_new())
        defer { GENERAL_NAMES_free(stack) }
        for name in self.names {
            let kind = name.kind == .dns ? GEN_DNS : name.kind == .address ? GEN_IPADD : GEN_URI
            let entry = try OpenSSL.require(a2i_GENERAL_NAME(nil, nil, nil, kind, name.text, 0))
            let count = OPENSSL_sk_push(stack, entry)
            if count <= 0 { GENERAL_NAME_free(entry) }
            try OpenSSL.check(count)
        }
        try OpenSSL.check(X509_add1_ext_i2d(certificate, NID_subject_alt_name, UnsafeMutableRawPointer(stack), 0, 0))
    }
}
