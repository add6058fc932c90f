// SPDX-License-Identifier: Apache-2.0
// The service catalog on a real node.

extension GossipNode {
    /// The service instances of the cluster.
    public var catalog: ServiceCatalog { ServiceCatalog(self) }

    /// Whether this process has announced a restart. It reads the fact `GB_CATALOG_RESTART`.
    package var hasAnnouncedRestart: Bool {
        self.handle.value(lane: .membership, group: "catalog", key: "restart", type: .string, from: self.name) != nil
    }

    /// Blocks until the loop has made the change.
    package func apply(_ change: ServiceChange) throws(GoferBrokeError) {
        try self.clientDoor.announcements.overrule(with: change, on: self)
    }

    func whenSynced(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        let (runtime, owner) = (self.processRuntime, WeakNode(self))
        return runtime.spawn {
            while await runtime.poll(until: { owner.node?.catalog.isSynced == true }) {
                // That flag is set in the middle of the loop's turn. This call ends after the turn has published the members.
                if (try? await owner.node?.waitUntilSynced()) != nil { return await body() }
                guard (try? await runtime.sleep(for: .milliseconds(50))) != nil else { return }
            }
        }
    }

    /// One member's instances. It is much cheaper than filtering a list.
    package func instances(on member: String, of service: String? = nil, id: String? = nil) throws(GoferBrokeError) -> [ServiceInstance] {
        try self.handle.instances(on: member, of: service, id: id)
    }

    /// The rules that give a new process the same drains, in the order in which to apply them. Waits for the loop.
    package func serviceDrains() throws(GoferBrokeError) -> [ServiceDrain] {
        try self.handle.serviceDrains()
    }

    /// Differs after each change of a service, or of any. It takes one lookup, so a cache can check it on each read.
    package func revision(ofService service: String?) -> UInt64 {
        self.handle.revision(ofService: service)
    }
}

extension GossipNode: CatalogBackend {
    package func changeServices(_ change: ServiceChange) async throws(GoferBrokeError) {
        try await self.whenNotFull(change.operation) { () throws(GoferBrokeError) in try self.apply(change) }
    }

    package func listInstances(of service: String?) throws(GoferBrokeError) -> [ServiceInstance] {
        try self.handle.instances(of: service)
    }

    package func pickInstance(of service: String) throws(GoferBrokeError) -> ServiceInstance {
        try self.handle.pickInstance(of: service)
    }
}
