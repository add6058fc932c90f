// SPDX-License-Identifier: Apache-2.0
// Shared values on a real node.

extension GossipNode {
    /// The values that belong to the cluster and outlive every node.
    public var shared: SharedValues { SharedValues(self) }
}

extension GossipNode: SharedBackend {
    package func writeShared(_ write: SharedWrite) async throws(GoferBrokeError) {
        try self.logic.limits.check(write)
        try await self.whenNotFull(write.operation) { () throws(GoferBrokeError) in try self.handle.writeShared(write) }
    }

    package func readShared(_ name: SharedName) throws(GoferBrokeError) -> SharedEntry? {
        try self.handle.readShared(name)
    }

    package func listShared(group: DeltaLabel?) throws(GoferBrokeError) -> SharedListing {
        try self.handle.listShared(group: group)
    }

    package func sharedStatistics() throws(GoferBrokeError) -> SharedStatistics {
        try self.handle.sharedStatistics()
    }

    package func syncShared() async throws(GoferBrokeError) {
        try await self.handle.syncShared()
    }

    package func subscribeShared(_ watch: SharedWatch) -> SharedFeed {
        let subscription = Subscription(self.hub.subscribe(watch), of: self.hub)
        return SharedFeed(
            names: { group in withExtendedLifetime(subscription) { self.handle.sharedNames(group: group) } },
            read: { name throws(GoferBrokeError) in try self.handle.readShared(name) }
        )
    }
}
