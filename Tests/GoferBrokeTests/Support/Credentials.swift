// SPDX-License-Identifier: Apache-2.0
// Keys and certificates for tests. The certificates come from the openssl program.

import Foundation
import GoferBroke
import Testing

/// A new shared key.
func randomKey() -> String {
    Data((0..<32).map { _ in UInt8.random(in: .min ... .max) }).base64EncodedString()
}

/// A CA in a temporary folder.
final class TestAuthority {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent(Unique.name("goferbroke-ca"))
    private static let newKey = ["req", "-x509", "-config", "/dev/null", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc"]

    init() throws {
        try FileManager.default.createDirectory(at: self.folder, withIntermediateDirectories: true)
        try self.create("ca", ["-subj", "/CN=Test CA", "-days", "100", "-addext", "basicConstraints=critical,CA:TRUE"])
    }

    deinit {
        try? FileManager.default.removeItem(at: self.folder)
    }

    func path(_ name: String) -> String {
        self.folder.appendingPathComponent(name).path
    }

    /// Issues a certificate for 10 days. With a role, it is a client's.
    func issue(_ name: String, role: String? = nil) throws -> SecurityOptions {
        let subject = "/CN=\(name)" + (role.map { "/OU=\($0)" } ?? "")
        let extensions = ["subjectAltName=DNS:\(name).test", "extendedKeyUsage=clientAuth\(role == nil ? ",serverAuth" : "")"]
        let signer = ["-CA", self.path("ca.crt"), "-CAkey", self.path("ca.key")]
        try self.create(name, ["-subj", subject, "-days", "10"] + signer + extensions.flatMap { ["-addext", $0] })
        return SecurityOptions(
            ca: .file(self.path("ca.crt")),
            certificate: .file(self.path("\(name).crt")),
            key: .file(self.path("\(name).key"))
        )
    }

    private func create(_ name: String, _ arguments: [String]) throws {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = ["openssl"] + Self.newKey + ["-keyout", self.path("\(name).key"), "-out", self.path("\(name).crt")] + arguments
        let errors = Pipe()
        process.standardError = errors
        try process.run()
        let text = String(decoding: errors.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        try #require(process.terminationStatus == 0, "openssl failed: \(text)")
    }
}
