// SPDX-License-Identifier: Apache-2.0
// A rate limit for the whole cluster. Each node counts its own requests, and adds the counts that the others have gossiped.

import GoferBroke

/// Allows each user a number of requests in each window of time, over all nodes together.
public struct RateLimiter: Sendable {
    /// The answer to one request.
    public enum Decision: Sendable, Equatable {
        case allowed(remaining: Int)
        case refused(retryAfter: Duration)
    }

    private let node: any ClusterNode
    private let limit: Int
    private let window: Duration
    private let now: @Sendable () -> Duration

    /// `window` must be positive. `now` is the time since a moment that all nodes agree on, such as 1970.
    public init(on node: any ClusterNode, limit: Int, per window: Duration, now: @escaping @Sendable () -> Duration) {
        self.node = node
        self.limit = limit
        self.window = window
        self.now = now
    }

    /// Counts a request. It never waits for another node.
    public func admit(_ user: String) async throws -> Decision {
        let now = self.now()
        let number = Int(now / self.window)
        let refusal = Decision.refused(retryAfter: self.window * (number + 1) - now)
        let key = DeltaKey<Int>("rate", "\(number)/\(user)")

        // This includes dead members, whose requests were served too.
        let others = self.node.values(of: key).filter { $0.participant != self.node.name }.reduce(0) { $0 + $1.value }
        // A user who is over the limit causes no more gossip.
        guard others + (self.node.value(of: key) ?? 0) < self.limit else { return refusal }

        // The second window is for nodes whose clocks are behind.
        let own = try await self.node.update(key, expiresAfter: self.window * 2) { ($0 ?? 0) + 1 }
        return others + own <= self.limit ? .allowed(remaining: self.limit - others - own) : refusal
    }
}
