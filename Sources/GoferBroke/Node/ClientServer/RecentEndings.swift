// SPDX-License-Identifier: Apache-2.0
// The withdrawals and leaves that a node knows of, for clients that remember more instances than it does.

/// Lets all watches share one search, because that runs on the event loop and visits every member.
final class RecentEndings: Sendable {
    /// An instance that was withdrawn or, without an id, a member that has left for good.
    private struct Ending: Hashable, Sendable {
        let node: DeltaLabel
        let id: String?
    }

    private struct State {
        var searchedAt: Duration?
        var endings: Set<Ending> = []
    }

    private let state = Mutex(State())

    /// Those of `keys` that have ended. It searches again unless a search has begun within `maxAge`.
    func ended(among keys: Set<InstanceKey>, on node: GossipNode, maxAge: Duration) async throws(ClientFailure) -> Set<
        InstanceKey
    > {
        let now = node.processRuntime.now
        let isDue = self.state.withLock { state -> Bool in
            if let last = state.searchedAt, max(now - last, .zero) < maxAge { return false }
            state.searchedAt = now
            return true
        }
        var endings = self.state.withLock { $0.endings }
        if isDue {
            do throws(GoferBrokeError) {
                let found = try await node.goneInstances()
                endings = Set(found.map { Ending(node: DeltaLabel($0.node), id: $0.id) })
            } catch {
                throw ClientFailure(error)
            }
            self.state.withLock { [endings] in $0.endings = endings }
        }
        return keys.filter { key in
            let member = DeltaLabel(key.node)
            return endings.contains(Ending(node: member, id: nil)) || endings.contains(Ending(node: member, id: key.id ?? key.service))
        }
    }
}
