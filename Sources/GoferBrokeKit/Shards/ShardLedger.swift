// SPDX-License-Identifier: Apache-2.0
// What this node should own, may own and has announced to the application, for each shard.

/// The local state of all shards. Changes are computed from it instead of being queued, so they are bounded and none is dropped.
struct ShardLedger {
    /// An acquisition in progress.
    struct Wait {
        /// Only answers from later rounds count, because only those were given after the claim was visible.
        let round: UInt64
        let since: Duration
        /// Members that left while they still claimed the shard.
        var abandonedBy: [String] = []
    }

    struct Entry {
        /// What the table assigns to this node.
        var wanted = ShardLevel.unowned
        /// What the handoff permits. It is at most `wanted`.
        var granted = ShardLevel.unowned
        /// What the application was last given.
        var announced = ShardLevel.unowned
        /// What the application may still use. It is above `announced` until a loss is released.
        var held = ShardLevel.unowned
        /// Another member owned the shard meanwhile, so the application must lose it even if the table still assigns it here.
        var isRevoked = false
        var isForced = false
        /// The round of the last grant.
        var grantRound: UInt64 = 0
        var wait: Wait?
    }

    private(set) var entries: [Entry]
    /// The number of the latest round of requests.
    var round: UInt64 = 0

    init(count: Int) {
        self.entries = Array(repeating: Entry(), count: count)
    }

    /// What other members must respect: everything that this node holds or is acquiring.
    var claims: [ShardLevel] { self.entries.map { max($0.wanted, $0.held) } }
    var waiting: [Int] { self.entries.indices.filter { self.entries[$0].wait != nil } }
    var holdsNothing: Bool { self.entries.allSatisfy { $0.held == .unowned } }

    mutating func want(_ level: ShardLevel, of shard: Int, now: Duration) {
        let entry = self.entries[shard]
        guard entry.wanted != level else { return }
        self.entries[shard].wanted = level
        // A loss that the application has not seen can be cancelled, because the claim never ended.
        self.entries[shard].granted = entry.isRevoked ? .unowned : min(level, max(entry.granted, entry.announced))
        self.restartWait(shard, now: now)
    }

    mutating func revoke(_ shard: Int, now: Duration) {
        self.entries[shard].granted = .unowned
        self.entries[shard].isRevoked = self.entries[shard].held != .unowned
        self.restartWait(shard, now: now)
    }

    mutating func grant(_ shard: Int, isForced: Bool) {
        self.entries[shard].granted = self.entries[shard].wanted
        self.entries[shard].isForced = isForced
        self.entries[shard].grantRound = self.round
        self.entries[shard].wait = nil
    }

    mutating func noteAbandoned(_ shard: Int, by name: String) {
        self.entries[shard].wait?.abandonedBy.append(name)
    }

    /// The application has finished with the last change. Returns whether that released anything.
    mutating func release(now: Duration) -> Bool {
        let shards = self.entries.indices.filter { self.entries[$0].held > self.entries[$0].announced }
        for shard in shards {
            self.entries[shard].held = self.entries[shard].announced
            if self.entries[shard].held == .unowned { self.entries[shard].isRevoked = false }
            self.restartWait(shard, now: now)
        }
        return !shards.isEmpty
    }

    /// The next change for the application. Losses come first and alone, so that slow gains do not delay their release.
    mutating func takeChange() -> ShardChange? {
        var shards = self.entries.indices.filter { self.entries[$0].granted < self.entries[$0].announced }
        if shards.isEmpty { shards = self.entries.indices.filter { self.entries[$0].granted > self.entries[$0].announced } }
        guard !shards.isEmpty else { return nil }
        var change = ShardChange()
        for shard in shards {
            let entry = self.entries[shard]
            if entry.announced == .unowned { change.gained.append(shard) }
            if entry.granted == .unowned { change.lost.append(shard) }
            if entry.granted == .primary { change.promoted.append(shard) }
            if entry.announced == .primary { change.demoted.append(shard) }
            if entry.isForced, entry.granted > entry.announced { change.timedOut.append(shard) }
            self.entries[shard].announced = entry.granted
            self.entries[shard].held = max(entry.held, entry.granted)
        }
        return change
    }

    private mutating func restartWait(_ shard: Int, now: Duration) {
        let entry = self.entries[shard]
        let isWaiting = entry.wanted > entry.granted && entry.held <= entry.granted
        self.entries[shard].wait = isWaiting ? Wait(round: self.round, since: now) : nil
    }
}
