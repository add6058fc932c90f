// SPDX-License-Identifier: Apache-2.0
// A node's network status, network types and network problems.

import CGoferBroke
import GoferBrokeConfiguration
import GoferBrokeMembership
import Testing

@testable import GoferBroke

@Suite struct NetworkStatusTests {
    private let log = LogRecorder()

    /// The node is not started, so nobody dials its advertised address.
    private func node(_ type: ClusterNetworkType, advertising host: String, isStrict: Bool = false) throws(GoferBrokeError) -> GossipNode {
        var configuration = GossipNode.Configuration(cluster: Unique.name("network"), name: "n1")
        configuration.cluster.configuration.networkType = type
        configuration.cluster.configuration.isNetworkTypeStrict = isStrict
        configuration.node.advertiseAddresses = [Endpoint(host: host, port: 1)]
        return try GossipNode(configuration: configuration, logger: self.log.logger())
    }

    @Test func theCoreFlagsGiveTheReachabilityAndTheLink() {
        var member = Member(name: "b", generation: 1, address: Endpoint(host: "192.0.2.1", port: 1))
        member.readNetwork(flags: 0x10 | 0x20 | 0x08 | 0x80)
        #expect(member.reachability == .behindNAT && member.link == .relayed)
    }

    @Test func aStrictNodeRefusesItsOwnMismatch() async throws {
        let error = #expect(throws: GoferBrokeError.self) { try self.node(.public, advertising: "10.0.0.1", isStrict: true) }
        #expect(error?.code == .configuration && error?.reason.contains("private address 10.0.0.1:1") == true)
        let node = try self.node(.public, advertising: "10.0.0.1")
        #expect(node.problems.contains { $0.code == .networkTypeMismatch })
        await node.shutdown()
    }

    @Test func theNodesOwnTypeReplacesTheClusters() async throws {
        var configuration = GossipNode.Configuration(cluster: Unique.name("network"), name: "n1")
        configuration.cluster.configuration.networkType = .dynamic
        configuration.node.networkType = .public
        configuration.node.advertiseAddresses = [Endpoint(host: "10.0.0.1", port: 1)]
        let node = try GossipNode(configuration: configuration, logger: self.log.logger())
        #expect(node.problems.map(\.code) == [.networkTypeMismatch] && node.problems.first?.summary.contains("PUBLIC") == true)
        await node.shutdown()
    }

    @Test(arguments: ["0.0.0.0", "::"])
    func anAdvertisedWildcardIsAProblemAtOnce(host: String) async throws {
        let node = try self.node(.dynamic, advertising: host)
        #expect(node.problems.map(\.code) == [.advertisedAddressUnreachable])
        #expect(node.problems.first?.summary.contains("wildcard") == true)
        await node.shutdown()
    }

    @Test func aLoopbackClusterHasDirectLinks() async throws {
        try await withCluster(of: 2) { cluster in
            let node = cluster.nodes[0]
            try await eventually("they are linked") { node.members.map(\.link) == [nil, .direct] }
            #expect(node.network.advertised.map(\.endpoint) == [Endpoint(host: "127.0.0.1", port: node.port)])
            #expect(node.network.bound.addressClass == .loopback && node.network.reachability == .private)
        }
    }

    @Test func theSettingsReachTheCoreAndTheDetector() throws {
        let cluster = try ClusterConfiguration().setting(key: "Cluster.FastCrashDetection", to: "off")
        #expect(!DetectorSettings(cluster).clamped().isFastCrashDetectionOn)
        var (node, strict) = (NodeConfiguration(), cluster)
        node.isRelayOn = false
        (strict.networkType, strict.isNetworkTypeStrict) = (.public, true)
        #expect(NetworkOptions(node: node, cluster: cluster).c.strict_scope == 0)
        let options = NetworkOptions(node: node, cluster: strict).c
        #expect(options.flags == 2 && options.strict_scope == 3)
        #expect(LinkCloseCause(cause: 11) == .timedOut)
    }
}
