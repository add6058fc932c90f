// SPDX-License-Identifier: Apache-2.0
// The invalidations that a node remembers and passes on.

/// The invalidations that one process knows, whichever member made them.
///
/// An invalidation is identified by its origin, a random number that stands for the invalidating process, and a sequence number. Times
/// only decide when it may be forgotten. They travel as ages, so a delay in transit makes a node remember for longer, never for shorter.
struct InvalidationLog {
    static let originCountMax = 4096

    /// A sequence number for each origin.
    typealias Vector = [UInt64: UInt64]

    struct Mark: Sendable, Equatable {
        var sequence: UInt64
        /// On this node's clock.
        var time: Duration

        func merged(with other: Mark?) -> Mark {
            other.map { Mark(sequence: max(self.sequence, $0.sequence), time: max(self.time, $0.time)) } ?? self
        }
    }

    /// One origin's invalidations after `since`.
    struct Update: Sendable, Equatable {
        var origin: UInt64
        var since: UInt64
        var history: History
    }

    struct History: Sendable, Equatable {
        /// Every invalidation up to this number has been applied.
        var through: UInt64 = 0
        /// Stands for the invalidations up to its number whose keys are no longer known.
        var floor: Mark?
        /// The latest invalidation of each key, by the key's hash.
        var keys: [UInt64: Mark] = [:]

        mutating func summarise(upTo time: Duration) {
            for (hash, mark) in self.keys.filter({ $0.value.time <= time }) {
                self.floor = mark.merged(with: self.floor)
                self.keys[hash] = nil
            }
        }
    }

    /// What the cache must drop after an update.
    enum Effect: Equatable {
        case keys([UInt64])
        case everything
        /// The update was not applied, because earlier invalidations of its origin are missing.
        case gap
    }

    private let limit: Int
    private let retention: Duration
    private var origins: [UInt64: History] = [:]
    private var ownOrigin: UInt64
    private(set) var count = 0
    /// Set when a bound was exceeded. The cache resets it when it reports the problem.
    var hasOverflowed = false

    init(limit: Int, timeToLive: Duration, origin: UInt64) {
        self.limit = limit
        // The margin covers clocks that run at different rates.
        self.retention = timeToLive + timeToLive / 100 + .seconds(1)
        self.ownOrigin = origin
    }

    var vector: Vector { self.origins.mapValues(\.through) }

    /// Equal on two nodes that know the same invalidations, and 0 if there are none.
    var digest: UInt64 {
        self.origins.reduce(0) { sum, origin in
            let mixed = (origin.key ^ origin.value.through) &* 0x9e37_79b9_7f4a_7c15
            return sum &+ (mixed ^ (mixed >> 32)) &* 0xbf58_476d_1ce4_e5b9
        }
    }

    /// What another member must know before this node may use that member's value of a key.
    func requirements(for hash: UInt64, now: Duration) -> Vector {
        self.origins.compactMapValues { history in
            [history.floor, history.keys[hash]].compactMap { $0 }.filter { self.matters($0, now: now) }.map(\.sequence).max()
        }
    }

    func knows(_ vector: Vector) -> Bool {
        vector.allSatisfy { self.origins[$0.key]?.through ?? 0 >= $0.value }
    }

    /// Records an invalidation by this process, and returns the update for the other members.
    mutating func invalidate(_ hash: UInt64, now: Duration) -> Update {
        let mark = self.nextMark(now: now)
        self.remember(mark, for: hash, origin: self.ownOrigin)
        self.enforceLimit()
        return Update(origin: self.ownOrigin, since: mark.sequence - 1, history: History(through: mark.sequence, keys: [hash: mark]))
    }

    /// What a member that knows `vector` lacks. With `floorsOnly` the keys are left out, which makes that member empty its cache.
    func updates(after vector: Vector, floorsOnly: Bool, now: Duration) -> [Update] {
        self.origins.sorted { $0.key < $1.key }.compactMap { origin, history in
            let since = vector[origin] ?? 0
            guard history.through > since else { return nil }
            var missing = History(through: history.through, floor: history.floor, keys: history.keys.filter { $0.value.sequence > since })
            if floorsOnly { missing.summarise(upTo: now) }
            return Update(origin: origin, since: since, history: missing)
        }
    }

    mutating func apply(_ update: Update, now: Duration) -> Effect {
        let known = self.origins[update.origin]?.through ?? 0
        guard update.history.through > known, update.origin != self.ownOrigin else { return .keys([]) }
        guard known >= update.since else { return .gap }
        guard known > 0 || self.origins.count < Self.originCountMax else {
            // An invalidation of everything by this process replaces those that it has no room for.
            let mark = self.nextMark(now: now)
            self.origins[self.ownOrigin]?.floor = mark
            self.hasOverflowed = true
            return .everything
        }
        self.origins[update.origin, default: History()].through = update.history.through
        let keys = update.history.keys.filter { $0.value.sequence > known }
        for (hash, mark) in keys {
            self.remember(mark, for: hash, origin: update.origin)
        }
        self.enforceLimit()
        guard let floor = update.history.floor, floor.sequence > known else { return .keys(Array(keys.keys)) }
        let merged = floor.merged(with: self.origins[update.origin]?.floor)
        self.origins[update.origin]?.floor = merged
        return self.matters(floor, now: now) ? .everything : .keys(Array(keys.keys))
    }

    /// Forgets the invalidations that are older than any entry can be.
    mutating func expire(now: Duration, freshOrigin: () -> UInt64) {
        self.summarise(upTo: now - self.retention)
        for (origin, history) in self.origins where history.keys.isEmpty {
            if let floor = history.floor, self.matters(floor, now: now) { continue }
            self.origins[origin] = nil
            // The numbers start at 1 again, and other members may still remember the old ones.
            if origin == self.ownOrigin { self.ownOrigin = freshOrigin() }
        }
    }

    private func matters(_ mark: Mark, now: Duration) -> Bool {
        now - mark.time < self.retention
    }

    private mutating func nextMark(now: Duration) -> Mark {
        let sequence = (self.origins[self.ownOrigin]?.through ?? 0) + 1
        self.origins[self.ownOrigin, default: History()].through = sequence
        return Mark(sequence: sequence, time: now)
    }

    private mutating func remember(_ mark: Mark, for hash: UInt64, origin: UInt64) {
        if self.origins[origin]?.keys.updateValue(mark, forKey: hash) == nil { self.count += 1 }
    }

    /// Frees a quarter of the room at once, so that the sort is rare.
    private mutating func enforceLimit() {
        guard self.count > self.limit else { return }
        let times = self.origins.values.flatMap { $0.keys.values.map(\.time) }.sorted(by: >)
        self.summarise(upTo: times[self.limit - self.limit / 4])
        self.hasOverflowed = true
    }

    private mutating func summarise(upTo time: Duration) {
        for origin in Array(self.origins.keys) {
            self.origins[origin]?.summarise(upTo: time)
        }
        self.count = self.origins.values.reduce(0) { $0 + $1.keys.count }
    }
}
