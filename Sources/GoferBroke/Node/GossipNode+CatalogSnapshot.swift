// SPDX-License-Identifier: Apache-2.0
// Carries the other members' instances over an announced restart.

extension GossipNode {
    /// It is empty unless this node has announced a restart.
    package func catalogSnapshot() async throws(GoferBrokeError) -> [UInt8] {
        try await self.handle.onLoop("save the catalog") { [handle] () throws(GoferBrokeError) in try handle.catalogSnapshot() }
    }

    /// Lists the instances of a snapshot until their members are back. Call it before the node joins.
    package func inheritCatalog(_ snapshot: [UInt8]) async throws(GoferBrokeError) {
        try await self.handle.onLoop("restore the catalog") { [handle] () throws(GoferBrokeError) in try handle.inheritCatalog(snapshot) }
    }
}
