// SPDX-License-Identifier: Apache-2.0
// The service catalog on a simulated node.

public import GoferBroke

extension SimulatedNode {
    /// The service instances of the cluster, as on a `GossipNode`. Changes throw `busy` while the node is frozen.
    public var catalog: ServiceCatalog { ServiceCatalog(self) }
}

extension SimulatedNode: CatalogBackend {
    package func changeServices(_ change: ServiceChange) async throws(GoferBrokeError) {
        try self.write(change.operation) { engine, _, now throws(GoferBrokeError) in try engine.apply(change, now: now) }
    }

    package func listInstances(of service: String?) throws(GoferBrokeError) -> [ServiceInstance] {
        try self.read("list service instances", life: nil) { engine, _ throws(GoferBrokeError) in try engine.instances(of: service) }
    }

    package func pickInstance(of service: String, tag: String?, fallback: Duration, allowTimedOut: Bool) throws(GoferBrokeError)
        -> ServiceInstance
    {
        let random = self.runtime?.random() ?? 0
        return try self.read("pick an instance", life: nil) { engine, now throws(GoferBrokeError) in
            try engine.pickInstance(of: service, tag: tag, fallback: fallback, allowTimedOut: allowTimedOut, random: random, now: now)
        }
    }

    package var serviceWatches: ServiceWatches { self.core.withHost { $0.nodes[Int(self.slot)].serviceWatches } }
}
