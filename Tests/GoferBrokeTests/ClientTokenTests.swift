// SPDX-License-Identifier: Apache-2.0
// The tokens that a node lists by their fingerprints.

import Testing

@testable import GoferBroke

@Suite struct ClientTokenTests {
    @Test func theListFollowsReloadsAndOutlastsTheNode() async throws {
        let token = "0123456789abcdef"
        var configuration = GossipNode.Configuration(cluster: "tokens", name: "n1")
        configuration.security = SecurityOptions(clientTokens: .text("\(token) read-only\n\(token) read-only"))
        let node = try GossipNode(configuration: configuration, logger: quietLogger())
        let stored = "fa8f9e0fa943c6e1"
        #expect(node.fingerprint(ofToken: token) == stored)
        #expect(node.clientTokens == [ClientToken(fingerprint: stored, access: .readOnly)])

        let hasReloaded = Mutex(false)
        node.onTokensReloaded { hasReloaded.withLock { $0 = true } }
        try node.setSecurity(SecurityOptions(clientTokens: .text("\(token) write:service:Cart.API")))
        try await eventually("the observer is called") { hasReloaded.withLock { $0 } }
        await node.shutdown()
        #expect(node.clientTokens == [ClientToken(fingerprint: stored, access: .scoped(ClientScope("write:service:cart-api")))])
    }
}
