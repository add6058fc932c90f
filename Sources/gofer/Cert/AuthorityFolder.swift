// SPDX-License-Identifier: Apache-2.0
// Where the files of a certificate authority are, and the lock for changing them.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The folder of a CA. It has `ca.crt`, `ca.key` and `ca.crl`, and for each name `NAME.crt`, `NAME.key` and `issued/NAME.pem`.
struct AuthorityFolder: Sendable {
    /// The files of one node or client.
    struct Files: Sendable {
        var certificate: String
        var key: String
        /// Has every certificate that was issued for the name and had not expired at the latest renewal.
        var record: String
    }

    let path: String

    var certificate: String { self.file("ca.crt") }
    var key: String { self.file("ca.key") }
    var revocationList: String { self.file("ca.crl") }
    var records: String { self.file("issued") }

    func files(of name: String) throws(CommandFailure) -> Files {
        let stem = try CertificateNames.fileStem(name)
        return Files(certificate: self.file("\(stem).crt"), key: self.file("\(stem).key"), record: "\(self.records)/\(stem).pem")
    }

    /// The options that give a client the certificate for `name`.
    func clientOptions(for name: String) throws(CommandFailure) -> [String] {
        let files = try self.files(of: name)
        return ["--tls-ca", self.certificate, "--tls-cert", files.certificate, "--tls-key", files.key]
    }

    /// The options that give a node the certificate for `name`.
    func nodeOptions(for name: String) throws(CommandFailure) -> [String] {
        try self.clientOptions(for: name) + ["--tls-crl", self.revocationList]
    }

    /// Creates a folder and its missing parents. Only the owner may enter the folder itself.
    static func create(_ path: String) throws(CommandFailure) {
        let parts = path.split(separator: "/")
        for count in parts.indices {
            let step = (path.hasPrefix("/") ? "/" : "") + parts[...count].joined(separator: "/")
            guard mkdir(step, count == parts.count - 1 ? 0o700 : 0o755) == 0 || errno == EEXIST else {
                throw PEMFile.systemFailure("create the folder", step)
            }
        }
    }

    /// Waits until no other process changes the folder, then runs `body`.
    func withLock<Value>(_ body: () throws -> Value) throws -> Value {
        let path = self.file(".lock")
        let descriptor = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw PEMFile.systemFailure("write to", self.path) }
        defer { close(descriptor) }
        while flock(descriptor, LOCK_EX) != 0 {
            guard errno == EINTR else { throw PEMFile.systemFailure("lock", path) }
        }
        return try body()
    }

    private func file(_ name: String) -> String {
        (self.path.hasPrefix("-") ? "./" : "") + self.path + (self.path.hasSuffix("/") ? "" : "/") + name
    }
}
