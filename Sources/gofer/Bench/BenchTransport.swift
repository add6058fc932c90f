// SPDX-License-Identifier: Apache-2.0
// Plain TCP or mutual TLS for the nodes of a benchmark.

internal import ArgumentParser
internal import GoferBroke
internal import GoferBrokeAgent

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// How the nodes of a benchmark are linked. With TLS, each node requires it and has its own certificate.
struct BenchTransport: Sendable {
    /// The cluster in the certificates. The C part of the benchmarks uses the same name.
    static let cluster = "bench"
    static let help: ArgumentHelp = "Link the nodes with mutual TLS, using certificates from a temporary CA."

    /// The CA's folder; nil for plain TCP.
    let authority: AuthorityFolder?

    init(authority path: String? = nil) {
        self.authority = path.map(AuthorityFolder.init(path:))
    }

    /// As the report shows it.
    var name: String { self.authority == nil ? "tcp" : "mtls" }

    /// The options that pass this transport to another process of the benchmark.
    var childOptions: [String] { self.authority.map { ["--authority", $0.path] } ?? [] }

    /// The paths of a node's credentials, or nil for plain TCP. The certificate is issued on first use.
    func credentials(for name: String) throws -> (ca: String, certificate: String, key: String)? {
        guard let authority = self.authority else { return nil }
        let files = try authority.files(of: name)
        if !PEMFile.exists(files.certificate) {
            let uri = CertificateNames.goferURI(of: name, under: CertificateNames.goferURI(cluster: Self.cluster))
            try CertificateAuthority.open(authority).issue(name, kind: .member, names: [uri], days: TemporaryTransport.days)
        }
        return (authority.certificate, files.certificate, files.key)
    }
}

/// Owns the temporary CA of a benchmark, if it has one.
struct TemporaryTransport {
    fileprivate static let days = 30
    private static let prefix = "/tmp/gofer-bench-ca-"

    let transport: BenchTransport
    /// Removes the folder if this process is killed.
    private let cleaner: BenchProcess?

    init(usesTLS: Bool) throws {
        let path = usesTLS ? Self.prefix + (try OpenSSL.randomBytes(16).hex) : nil
        self.transport = BenchTransport(authority: path)
        self.cleaner = try path.map { try BenchProcess(["bench", "wait"], options: ["--authority", $0]) }
        guard let authority = self.transport.authority else { return }
        _ = try CertificateAuthority.create(in: authority, cluster: BenchTransport.cluster, days: Self.days)
    }

    /// Call it when the nodes have stopped.
    func close() {
        if let authority = self.transport.authority { Self.remove(authority.path) }
        withExtendedLifetime(self.cleaner) {}
    }

    /// Removes a temporary CA. Any other path is ignored.
    static func remove(_ path: String) {
        guard path.hasPrefix(self.prefix), path.dropFirst(self.prefix.count).allSatisfy(\.isHexDigit) else { return }
        try? FileManager.default.removeItem(atPath: path)
    }
}

/// `gofer bench wait`: keeps a `gofer bench child` running until its parent ends.
struct BenchWait: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "wait", shouldDisplay: false)

    func run() async throws {
        while true { try await Task.sleep(for: .seconds(3_600)) }
    }
}
