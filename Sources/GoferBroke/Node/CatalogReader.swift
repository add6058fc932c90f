// SPDX-License-Identifier: Apache-2.0
// Reads the catalog for a follower that keeps its own copy.

/// Remembers how far a follower has read, so that a change costs the same however many instances its service has.
package struct CatalogReader: Sendable {
    /// The part of the follower's copy that a read replaces.
    package enum Scope: Sendable {
        case catalog
        case service(String)
        case instances([ChangedInstance], service: String)
    }

    /// The catalog's revision before all services were last listed.
    private var catalogRevision: UInt64 = 0
    /// Of the services that have been read since then and still exist.
    private var revisions: [String: UInt64] = [:]

    package init() {}

    /// Reads at least what has changed in a service, or in all. An instance in the scope without an entry has ended.
    package mutating func read(_ service: String?, on node: GossipNode) throws(GoferBrokeError) -> (scope: Scope, entries: [CatalogEntry]) {
        if let service, let changed = node.handle.changedInstances(of: service, since: self.revisions[service] ?? self.catalogRevision) {
            self.revisions[service] = changed.revision
            let entries = CatalogEntry.merging(changed.instances.compactMap(\.listed), with: changed.instances.compactMap(\.lost))
            return (.instances(changed.instances, service: service), entries)
        }
        // The revision is read first, so that a change during the listing is read again.
        let revision = node.revision(ofService: service)
        let entries = try node.catalogEntries(of: service)
        guard let service else {
            self.catalogRevision = revision
            self.revisions = [:]
            return (.catalog, entries)
        }
        self.revisions[service] = entries.isEmpty ? nil : revision
        return (.service(service), entries)
    }
}
