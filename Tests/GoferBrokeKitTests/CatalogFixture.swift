// SPDX-License-Identifier: Apache-2.0
// A simulated cluster for the tests of the service catalog and its readers.

import GoferBroke
import GoferBrokeSimulation
import Testing

/// `a` has two instances of `web` on ports 1 and 2, and `b` one on port 3. All have their own addresses, so no tag shows them.
struct CatalogFixture: Sendable {
    let cluster: SimulatedCluster
    let client: SimulatedNode
    let a: SimulatedNode
    let b: SimulatedNode

    init() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let (client, a, b) = (try cluster.add("client"), try cluster.add("a"), try cluster.add("b"))
        (self.cluster, self.client, self.a, self.b) = (cluster, client, a, b)
        try #require(await cluster.run(until: { cluster.isAgreed }, within: .seconds(30)))
        try await self.change {
            try await a.catalog.announce(Self.web(1))
            try await a.catalog.announce(Self.web(2))
            try await b.catalog.announce(Self.web(3))
        }
    }

    static func web(_ port: UInt16, weight: UInt16 = 1) -> ServiceDefinition {
        ServiceDefinition("web", port: port, id: "w\(port)", address: "192.0.2.\(port)", weight: weight)
    }

    /// Makes a change and lets it spread.
    func change(_ body: @escaping @Sendable () async throws -> Void) async throws {
        try await self.cluster.run(body)
        try await self.cluster.run(for: .seconds(3))
    }

    /// The client's view.
    func healths() throws -> [ServiceInstance.Health] {
        try self.client.catalog.instances(of: "web").map(\.health)
    }
}
