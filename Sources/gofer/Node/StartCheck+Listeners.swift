// SPDX-License-Identifier: Apache-2.0
// Tries the addresses that a node would listen on.

internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

extension StartCheck {
    private struct Listener {
        enum Server {
            case core, http, dns
        }

        let name: String
        let address: Endpoint
        let isInUse: Bool

        /// Nil if the listener is off.
        init?(_ name: String, _ server: Server, host: String, port: UInt16?) throws(GoferBrokeError) {
            guard let port else { return nil }
            let operation = "open the \(name) port"
            let isLoopback = host.isEmpty || (server == .http && host.lowercased() == "localhost")
            let wanted = Endpoint(host: isLoopback ? "127.0.0.1" : try ListenHost.choose(host, operation: operation), port: port)
            var trial: BindTrial
            do {
                trial = try BindTrial(wanted, operation: operation)
            } catch {
                // The HTTP server does the same on a machine without IPv6.
                guard server == .http, host == "::" else { throw error }
                trial = try BindTrial(Endpoint(host: "0.0.0.0", port: port), operation: operation)
            }
            if server == .dns, !trial.isInUse { trial = try BindTrial(wanted, isUDP: true, operation: operation) }
            self.name = name
            self.address = Endpoint(host: trial.host, port: port)
            self.isInUse = trial.isInUse
        }

        func blocks(_ other: Listener) -> Bool {
            // The DNS server merges those of its addresses that overlap.
            guard self.name != other.name, self.address.port != 0, self.address.port == other.address.port else { return false }
            #if os(Linux)
                if self.address.host == "::" { return true }
                if self.address.host == "0.0.0.0" { return !other.address.host.contains(":") }
            #endif
            return self.address.host == other.address.host
        }
    }

    static func checkListeners(_ node: NodeConfiguration, socketPath: String?) throws -> [String] {
        if !node.dns.endpoints.isEmpty, let obstacle = NodeDNS.obstacle { throw self.refusal(obstacle) }
        var listeners = try [
            Listener("gossip", .core, host: node.host, port: node.port),
            Listener("client", .core, host: node.host, port: node.clientPort),
            Listener("HTTP", .http, host: node.http.host, port: node.http.port),
            Listener("Consul API", .http, host: node.consul.host, port: node.consul.port),
        ].compactMap { $0 }
        listeners += try node.dns.endpoints.compactMap { try Listener("DNS", .dns, host: $0.host, port: $0.port) }
        for listener in listeners {
            guard let other = listeners.first(where: listener.blocks) else { continue }
            throw self.refusal("the \(listener.name) port and the \(other.name) port both use \(other.address); change one of them")
        }
        let taken = listeners.filter(\.isInUse)
        guard !taken.isEmpty else { return [] }
        switch RunningNode.find(socketPath: socketPath) {
        case .notFound:
            return taken.map { "the \($0.name) port \($0.address) is in use; the node can start only after that process has stopped" }
        case .opaque:
            return []
        case .holding(let ports):
            guard let foreign = taken.first(where: { !ports.contains($0.address.port) }) else { return [] }
            throw self.refusal("the \(foreign.name) port \(foreign.address) is in use by a process other than the running node")
        }
    }
}
