// SPDX-License-Identifier: Apache-2.0
// Finds what would stop a node, for `gofer config check`. It changes nothing, so it can run beside that node.

internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Each check throws what stops the node, and returns warnings.
enum StartCheck {
    /// For all settings of a node on this machine.
    static func run(_ settings: NodeSettings) throws -> [String] {
        let node = settings.node.configuration
        let security = try settings.configuration(folder: SocketFolder()).check()
        try self.checkPorts(node)
        try self.checkHTTPS(node, security: security)
        try self.checkDataDirectory(node.dataDirectory)
        if case .path(let path) = node.clientSocket { try self.checkSocket(path, dataDirectory: node.dataDirectory) }
        try ConfiguredServices(node).validateFiles()
        _ = try NodeServices.Start(node)
        return try SecurityOptions(node).tokenWarnings()
    }

    /// For one file. What options or another machine may still supply is only a warning.
    static func run(file node: NodeConfiguration) throws -> [String] {
        try self.checkPorts(node)
        var warnings = try self.checkServices(node)
        // The tokens come first, because another file that is missing would hide their faults.
        if access(node.clientTokenFile, R_OK) == 0 {
            let tokens = SecurityOptions(clientTokens: .file(node.clientTokenFile))
            _ = try tokens.check()
            warnings += try tokens.tokenWarnings()
        }
        var needsCredentials = true
        do throws(GoferBrokeError) {
            let options = try SecurityOptions(node)
            needsCredentials = !options.isFromFallbackKeys
            try self.checkHTTPS(node, security: options.check())
        } catch {
            let isUnavailable = [-ENOENT, -EACCES, -EAGAIN].contains(error.systemCode ?? 0)
            if error.code == .tls, needsCredentials, !isUnavailable { throw error }
            warnings.append("a node would not start with this file alone: \(error)")
        }
        return warnings
    }

    private static func checkServices(_ node: NodeConfiguration) throws -> [String] {
        let table = ConfiguredServices(node)
        var warnings: [String]
        do {
            warnings = try table.validate()
        } catch {
            guard table.instances.isEmpty else { throw error }
            warnings = [error.message]
        }
        do {
            try table.validateFiles()
        } catch {
            guard access(node.services.tlsCAFile, R_OK) != 0 else { throw error }
            warnings.append("a node would not start on this machine: \(error)")
        }
        return warnings
    }

    private static func checkPorts(_ node: NodeConfiguration) throws(GoferBrokeError) {
        let listeners: [(key: String, host: String, port: UInt16?)] = [
            ("Port", node.host, node.port),
            ("ClientPort", node.host, node.clientPort),
            ("HTTPPort", node.http.host, node.http.port),
            ("the Consul API", node.consul.host, node.consul.port),
        ]
        for (index, listener) in listeners.enumerated() {
            guard let port = listener.port, port != 0 else { continue }
            guard let other = listeners[..<index].first(where: { $0.host == listener.host && $0.port == port }) else { continue }
            throw self.refusal("\(other.key) and \(listener.key) both use port \(port); change one of them")
        }
    }

    private static func checkHTTPS(_ node: NodeConfiguration, security: SecurityStatus) throws(GoferBrokeError) {
        let servesHTTPS = (node.http.port != nil && node.http.usesTLS) || (node.consul.port != nil && node.consul.usesTLS)
        guard servesHTTPS, security.certificate == nil else { return }
        throw self.refusal("HTTPS needs a certificate; set TLS.CAFile, TLS.CertFile and TLS.KeyFile, or turn HTTPS off")
    }

    /// The node creates a directory that is missing.
    private static func checkDataDirectory(_ path: String) throws(GoferBrokeError) {
        guard !path.isEmpty, access(path + "/", R_OK | W_OK | X_OK) != 0 else { return }
        let code = errno
        guard code != ENOENT else { return }
        throw self.refusal("cannot use the data directory \(path.quoted): \(String(cString: strerror(code)).lowercased())")
    }

    private static func checkSocket(_ path: String, dataDirectory: String) throws(GoferBrokeError) {
        var status = stat()
        if lstat(path, &status) == 0, status.st_mode & S_IFMT != S_IFSOCK {
            throw self.refusal("the client socket \(path.quoted) exists, but is no socket")
        }
        let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
        guard folder != dataDirectory + "/", access(folder, W_OK | X_OK) != 0 else { return }
        let cause = String(cString: strerror(errno)).lowercased()
        throw self.refusal("cannot create the client socket in \(folder.quoted): \(cause)")
    }

    private static func refusal(_ reason: String) -> GoferBrokeError {
        GoferBrokeError(code: .configuration, operation: "start the node", reason: reason)
    }
}
