// SPDX-License-Identifier: Apache-2.0
// A balancer that selects by service.

import GoferBroke
import GoferBrokeConfiguration
import GoferBrokeKit
import GoferBrokeSimulation
import Testing

@Suite struct BalancingServiceTests {
    @Test func onlyHealthyInstancesAreChosen() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let client = try cluster.add("client", tags: ["service.db": "5432"])
        let servers = try (0..<3).map { try cluster.add("s\($0)", tags: ["service.api": "1", "service.web": "800\($0)"]) }
        try #require(await cluster.run(until: { cluster.isAgreed }, within: .seconds(30)))
        let balancer = try LoadBalancer(on: client, among: .service("Web"))

        func ports() async throws -> Set<UInt16> {
            try await cluster.run {
                var ports: Set<UInt16> = []
                for _ in 0..<60 {
                    let instance = try await balancer.withInstance { $0 }
                    #expect(instance.host != nil && instance.host == client.member(named: instance.node)?.address?.host)
                    ports.insert(instance.port)
                }
                return ports
            }
        }
        /// Returns a millisecond after the client's node has seen the health.
        func wait(for health: ServiceInstance.Health, on server: SimulatedNode) async throws {
            let name = server.name
            let isSeen: @Sendable () -> Bool = { client.services(named: "web").contains { $0.node == name && $0.health == health } }
            try #require(await cluster.run(until: isSeen, within: .seconds(60)))
            try await cluster.run(for: .milliseconds(1))
        }
        func replace(_ old: String, with new: String, _ value: String, on server: SimulatedNode) async throws {
            try await cluster.run {
                try await server.deleteTag(old)
                try await server.setTag(new, to: value)
            }
        }

        #expect(try await ports() == [8000, 8001, 8002])
        try await replace("service.web", with: "offline.web", "8000 draining", on: servers[0])
        try await wait(for: .draining, on: servers[0])
        #expect(try await ports() == [8001, 8002])
        try await replace("service.web", with: "offline.web", "8001 failing refused", on: servers[1])
        try await wait(for: .failing, on: servers[1])
        #expect(try await ports() == [8002])
        cluster.kill(servers[2])
        try await wait(for: .dead, on: servers[2])
        let error = await #expect(throws: GoferBrokeError.self) { try await ports() }
        #expect(error?.code == .unknownNode && error?.reason.contains("healthy instance") == true)
        try await replace("offline.web", with: "service.web", "9000", on: servers[0])
        try await wait(for: .healthy, on: servers[0])
        #expect(try await ports() == [9000])
    }

    @Test func anInstanceNeedsAFilterWithAService() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let balancer = try LoadBalancer(on: try cluster.add("a", tags: ["service.web": "80"]), among: .live)
        let error = await #expect(throws: GoferBrokeError.self) { try await cluster.run { try await balancer.withInstance { $0 } } }
        #expect(error?.code == .invalidArgument)
    }
}
