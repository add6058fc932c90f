// SPDX-License-Identifier: Apache-2.0
// gofer node --dns

package import GoferBroke
package import GoferBrokeConfiguration
internal import ServiceLifecycle

/// The DNS server as a member of the node's service group.
package struct NodeDNS: Sendable {
    let server: DNSServer

    package var addresses: [Endpoint] { self.server.addresses }

    /// Why this machine cannot serve DNS at any address.
    package static var obstacle: String? { ldnsFailure.map { "cannot load ldns (\($0)); install the package libldns3" } }

    /// Starts the server if it is configured. Shuts the node down if that fails.
    package static func start(on node: GossipNode) async throws(GoferBrokeError) -> NodeDNS? {
        let dns = node.nodeConfiguration.dns
        guard !dns.endpoints.isEmpty else { return nil }
        // Names whose lookups hang must not keep the other members out of the answers.
        let resolver = HostResolver(lookupCountMax: 64)
        do {
            return NodeDNS(server: try await DNSServer(node: node, settings: dns) { await resolver.address(of: $0) })
        } catch {
            var explained = error
            if error.code != .notSupported { explained.reason += "; choose another address with --dns" }
            await node.shutdown()
            throw explained
        }
    }

    package func run() async {
        await cancelWhenGracefulShutdown { await self.server.run() }
    }
}
