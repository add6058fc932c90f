// SPDX-License-Identifier: Apache-2.0
// Followed values and services in virtual time.

import GoferBroke
import GoferBrokeSimulation
import Testing

@Suite struct FollowingTests {
    @Test func aSimulatedNodeFollowsAFlagAndAServiceUntilItIsKilled() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let (a, b, key) = (try cluster.add("a"), try cluster.add("b"), SharedKey<Bool>("flags", "checkout"))
        try await a.shared.set(key, to: true)
        try await a.catalog.announce(ServiceDefinition("web", port: 1, id: "light"))
        try await a.catalog.announce(ServiceDefinition("web", port: 2, id: "heavy", weight: 9))
        let (flag, web) = try await cluster.run { (try await b.follow(key, default: false), try await b.follow(service: "web")) }
        #expect(flag.value && flag.age == .zero)
        #expect((850...950).contains(try (0..<1_000).count { _ in try web.pick().id == "heavy" }))
        try await a.shared.delete(key)
        #expect(try await cluster.run { await flag.changes.contains(false) })
        cluster.kill(b)
        try await cluster.run(for: .seconds(10))
        #expect(web.instances.map(\.id) == ["heavy", "light"])
        #expect((Duration.seconds(9)...(.seconds(11))).contains(web.age))
    }
}
