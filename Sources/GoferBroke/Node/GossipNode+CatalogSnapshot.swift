// SPDX-License-Identifier: Apache-2.0
// Carries the other members' instances over an announced restart. These calls wait for the loop.

extension GossipNode {
    /// It is empty unless this node has announced a restart.
    package func catalogSnapshot() throws(GoferBrokeError) -> [UInt8] {
        try self.handle.catalogSnapshot()
    }

    /// Lists the instances of a snapshot until their members are back. Call it before the node joins.
    package func inheritCatalog(_ snapshot: [UInt8]) throws(GoferBrokeError) {
        try self.handle.inheritCatalog(snapshot)
    }
}
