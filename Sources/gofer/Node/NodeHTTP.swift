// SPDX-License-Identifier: Apache-2.0
// gofer node --http and --consul-api

internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration
internal import GoferBrokeHTTP
internal import Logging

enum NodeHTTP {
    /// The keys that a value of `--http` sets.
    static func settings(of text: String?) throws(CommandFailure) -> [(flag: String, key: String, value: String?)] {
        try self.settings(of: text, flag: "--http", keyPrefix: "HTTP", loopback: "localhost")
    }

    /// The keys that a flag of the form `[HOST:]PORT` sets: `keyPrefix` followed by `Host` and by `Port`.
    static func settings(
        of text: String?,
        flag: String,
        keyPrefix: String,
        loopback: String
    ) throws(CommandFailure) -> [(flag: String, key: String, value: String?)] {
        guard let text else { return [] }
        if text == "off" { return [(flag, keyPrefix + "Port", text)] }
        let colon = text.lastIndex(of: ":")
        let port = colon.map { String(text[text.index(after: $0)...]) } ?? text
        var host = colon.map { String(text[..<$0]) } ?? ""
        let isBracketed = host.hasPrefix("[") && host.hasSuffix("]")
        guard UInt16(port) != nil, isBracketed ? host.count > 2 : !host.contains(":") else {
            throw .usage("\(flag): expected HOST:PORT, [IPV6]:PORT, a port from 0 to 65535 or off, found \(text.quoted)")
        }
        if isBracketed { host = String(host.dropFirst().dropLast()) }
        return [(flag, keyPrefix + "Host", host.isEmpty ? loopback : host), (flag, keyPrefix + "Port", port)]
    }

    private static func allowedHosts(_ configuration: NodeConfiguration) -> [String] {
        configuration.http.allowedHosts.split { $0 == "," || $0.isWhitespace }.map(String.init)
    }

    /// Nil if the server is off.
    static func options(_ configuration: NodeConfiguration) -> HTTPServer.Options? {
        let http = configuration.http
        let names = self.allowedHosts(configuration)
        var options = http.port.map { HTTPServer.Options(host: http.host, port: $0, allowedHosts: names) }
        options?.usesTLS = http.usesTLS
        return options
    }

    /// Starts the server if it is configured. Shuts the node down if that fails.
    static func start(on node: GossipNode) async throws(CommandFailure) -> HTTPServer? {
        guard let options = self.options(node.nodeConfiguration) else {
            if node.nodeConfiguration.http.usesTLS { node.logger.warning("--http-tls has no effect without --http") }
            return nil
        }
        let server = HTTPServer(node: node, options: options)
        return try await self.start(server, on: node, flag: "--http", tlsFlag: options.usesTLS ? "--http-tls" : nil)
    }

    /// As ``start(on:)``.
    static func startConsulAPI(on node: GossipNode, services: NodeServices) async throws(CommandFailure) -> HTTPServer? {
        guard let server = ConsulAPI.server(for: services, allowedHosts: self.allowedHosts(node.nodeConfiguration)) else { return nil }
        return try await self.start(
            server,
            on: node,
            flag: "--consul-api",
            tlsFlag: node.nodeConfiguration.consul.usesTLS ? "--consul-tls" : nil
        )
    }

    private static func start(_ server: HTTPServer, on node: GossipNode, flag: String, tlsFlag: String?) async throws(CommandFailure)
        -> HTTPServer
    {
        do {
            try await server.start()
            return server
        } catch {
            var explained = error
            let lacksCertificate = tlsFlag != nil && node.security.certificate == nil
            if lacksCertificate { explained.code = .configuration }
            explained.reason +=
                lacksCertificate
                ? "; give it one with --tls-ca, --tls-cert and --tls-key (see `gofer cert`), or omit \(tlsFlag ?? "")"
                : "; choose another address with \(flag)"
            await node.shutdown()
            throw CommandFailure(explained)
        }
    }
}
