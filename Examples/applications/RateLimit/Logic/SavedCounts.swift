// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import Synchronization

/// Carries a node's counts over a restart. Its own values end with its process, but a shared value stays with the other members.
final class SavedCounts: Sendable {
    private struct Snapshot: CodableDeltaValue {
        var counts: [String: Int]
    }

    /// With the longest names, this many still fit into one value.
    private static let countLimit = 2_000

    private let node: any ClusterNode
    private let lifetime: Duration
    private let isRestored = Mutex(false)

    init(node: any ClusterNode, lifetime: Duration) {
        self.node = node
        self.lifetime = lifetime
    }

    private var key: SharedKey<Snapshot> { SharedKey("saved-rates", self.node.name) }

    /// Saves the highest counts. A node that has not restored them has served no request, and saves nothing.
    func save() async throws {
        guard self.isRestored.withLock({ $0 }) else { return }
        let group = await self.node.liveValues(group: "rate", as: Int.self).first { _ in true }
        let own = (group?.all ?? []).filter { $0.owner == self.node.name }
        guard !own.isEmpty else { return }
        let highest = own.sorted { $0.value > $1.value }.prefix(Self.countLimit)
        let snapshot = Snapshot(counts: Dictionary(highest.map { ($0.key, $0.value) }, uniquingKeysWith: max))
        do throws(GoferBrokeError) {
            try await self.node.shared.set(self.key, to: snapshot, expiresAfter: self.lifetime, visibleOn: .all, timeout: .seconds(2))
        } catch {
            // A member that is down must not fail the shutdown.
            guard error.code == .notVisible else { throw error }
        }
    }

    /// Call it when the node is synced.
    func restore() async throws {
        let saved = try self.node.shared.value(of: self.key)?.counts ?? [:]
        for (name, count) in saved.sorted(by: <) {
            // A node with a data directory has its counts already.
            try await self.node.update(DeltaKey<Int>("rate", name), expiresAfter: self.lifetime) { max($0 ?? 0, count) }
        }
        self.isRestored.withLock { $0 = true }
    }
}
