// SPDX-License-Identifier: Apache-2.0
// A node's network status, network types and network problems.

import CGoferBroke
import GoferBrokeConfiguration
import GoferBrokeMembership
import Testing

@testable import GoferBroke

@Suite struct NetworkStatusTests {
    private let log = LogRecorder()

    private func status(_ type: ClusterNetworkType, _ hosts: String...) -> NetworkStatus {
        let addresses = hosts.map {
            NetworkStatus.Address(endpoint: Endpoint(host: $0, port: 1), resolved: $0, addressClass: AddressClass(host: $0))
        }
        var status = NetworkStatus(bound: addresses[0], advertised: addresses)
        status.type = type
        return status
    }

    /// The node is not started, so nobody dials its advertised address.
    private func node(_ type: ClusterNetworkType, advertising host: String, isStrict: Bool = false) throws(GoferBrokeError) -> GossipNode {
        var configuration = GossipNode.Configuration(cluster: Unique.name("network"), name: "n1")
        configuration.cluster.configuration.networkType = type
        configuration.cluster.configuration.isNetworkTypeStrict = isStrict
        configuration.node.advertiseAddresses = [Endpoint(host: host, port: 1)]
        return try GossipNode(configuration: configuration, logger: self.log.logger())
    }

    @Test func theWidestAdvertisedAddressMustFitTheType() {
        #expect(self.status(.private, "10.0.0.1", "169.254.0.1", "100.64.0.1", "fd00::1").mismatch == nil)
        #expect(self.status(.public, "10.0.0.1", "192.0.2.1").mismatch == nil)
        #expect(self.status(.dynamic, "10.0.0.1", "192.0.2.1").mismatch == nil)
        #expect(self.status(.public, "unresolved").mismatch == nil)
        #expect(self.status(.private, "10.0.0.1", "192.0.2.1").mismatch?.hasSuffix("public address 192.0.2.1:1") == true)
        #expect(self.status(.public, "100.64.0.1").mismatch?.hasSuffix("private address 100.64.0.1:1") == true)
        #expect(self.status(.local, "10.0.0.1").mismatch != nil)
    }

    @Test func liveMembersWithNumericAddressesAreJudged() {
        var member = Member(name: "b", generation: 1, address: Endpoint(host: "192.0.2.1", port: 1))
        member.readNetwork(flags: 0x10 | 0x20 | 0x08 | 0x80)
        #expect(member.reachability == .behindNAT && member.link == .relayed)
        #expect(ClusterNetworkType.private.mismatch(among: [member])?.contains("member b at 192.0.2.1:1 advertises a public") == true)
        #expect(ClusterNetworkType.public.mismatch(among: [member]) == nil)
        #expect(ClusterNetworkType.dynamic.mismatch(among: [member]) == nil)
        var (named, dead) = (member, member)
        named.address?.host = "b.example"
        dead.status = .dead
        #expect(ClusterNetworkType.private.mismatch(among: [named, dead]) == nil)
    }

    @Test func aStrictNodeRefusesItsOwnMismatch() async throws {
        let error = #expect(throws: GoferBrokeError.self) { try self.node(.public, advertising: "10.0.0.1", isStrict: true) }
        #expect(error?.code == .configuration && error?.reason.contains("private address 10.0.0.1:1") == true)
        let node = try self.node(.public, advertising: "10.0.0.1")
        node.checkNetwork(node.network, at: .now)
        #expect(node.problems.contains { $0.code == .networkTypeMismatch })
        await node.shutdown()
    }

    @Test(arguments: [ClusterNetworkType.private, .dynamic])
    func natIsAProblemAfter15SecondsUnlessTheClusterIsDynamic(type: ClusterNetworkType) async throws {
        let node = try self.node(type, advertising: "10.0.0.1")
        var status = node.network
        status.observedAddress = "192.0.2.1:1"
        node.checkNetwork(status, at: .now)
        #expect(node.problems.isEmpty)
        node.checkNetwork(status, at: .now + .seconds(15))
        #expect(node.problems.map(\.code) == (type == .private ? [.advertisedAddressUnreachable] : []))
        await node.shutdown()
    }

    @Test(arguments: ["0.0.0.0", "::"])
    func anAdvertisedWildcardIsAProblemAtOnce(host: String) async throws {
        let node = try self.node(.dynamic, advertising: host)
        node.checkNetwork(node.network, at: .now)
        #expect(node.problems.map(\.code) == [.advertisedAddressUnreachable])
        #expect(node.problems.first?.summary.contains("wildcard") == true)
        await node.shutdown()
    }

    @Test func loopbackLostAndStallingAreReported() async throws {
        let node = try self.node(.private, advertising: "10.0.0.1")
        var status = self.status(.private, "127.0.1.1")
        status.bound.isLost = true
        node.checkNetwork(status, at: .now)
        node.handle(.linkStalled(member: "b", count: 2))
        #expect(node.problems.map(\.code) == [.advertisedAddressLoopback, .advertisedAddressLost, .linkStalls])
        node.checkNetwork(node.network, at: .now)
        #expect(node.problems.map(\.code) == [.linkStalls])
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
