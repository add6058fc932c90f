// SPDX-License-Identifier: Apache-2.0
// Tracks which keys each watcher still has to receive.
//
// Watchers with the same filter share one table of key names. The names are needed because the core cannot name a key once its
// tombstone is purged or its owner is forgotten. A watcher is a cursor over that table, with two bits for each key. Values are read
// from the core when they are sent.

/// The progress of one watcher.
private struct Cursor: Sendable, Identifiable {
    /// A watcher with more pending keys than this gets them in slot order and not in the order of their changes.
    private static let queueMax = 8_192

    let id: UInt64
    /// Keys whose current state the watcher has not received.
    var pending = SlotSet()
    /// Keys for which the watcher holds a value.
    var delivered = SlotSet()
    /// Whether some pending keys are missing from the queue.
    private(set) var isSweeping = false
    private var queue: ArraySlice<Int32> = []
    private var position = 0

    init(id: UInt64) {
        self.id = id
    }

    /// A key that is already pending keeps its place, so frequent changes cannot starve it.
    mutating func mark(_ slot: Int) {
        guard !self.pending.contains(slot) else { return }
        self.isSweeping = (self.isSweeping && !self.pending.isEmpty) || self.queue.count >= Self.queueMax
        self.pending.insert(slot)
        if !self.isSweeping { self.queue.append(Int32(slot)) }
    }

    /// The caller removes the slot from `pending`.
    mutating func nextSlot() -> Int? {
        while let slot = self.queue.popFirst() {
            if self.pending.contains(Int(slot)) { return Int(slot) }
        }
        guard !self.pending.isEmpty, let slot = self.pending.first(from: self.position) ?? self.pending.first(from: 0) else { return nil }
        self.position = slot + 1
        return slot
    }
}

/// The keys that match one filter, and a cursor for each watcher. It has no lock and reads the core only through closures.
struct WatchTable: Sendable {
    /// Reads a value from the core. It throws if the node is closed.
    typealias Read = (OwnedKey) throws(GoferBrokeError) -> Delta?

    enum Step: Sendable {
        case change(DeltaChange)
        /// A pending key had nothing to send. Others may be pending.
        case skipped
        case caughtUp
    }

    private static let recentBytesMax = 256 << 10
    /// The approximate memory of a `Delta` beside its bytes.
    private static let deltaOverhead = 256

    private let lane: DeltaLane
    private(set) var keys = KeyTable()
    /// In the order of their ids.
    private var cursors: [Cursor] = []
    /// It grows with each change that watchers may have to receive.
    private(set) var changeCount = 0
    /// The values of the latest changes. The core may already hold a newer value, and a watcher that keeps up should see each one.
    private var recent: [Int: Delta] = [:]
    private var recentBytes = 0
    /// From the start of the newest watcher. The values that it covers are read from the core, because they may be overwritten.
    private var start: OwnProgress?

    init(lane: DeltaLane) {
        self.lane = lane
    }

    // MARK: Watchers

    /// Adds a watcher, for which all current keys are pending.
    mutating func addCursor(_ id: UInt64) {
        var cursor = Cursor(id: id)
        for slot in self.keys.slots where self.keys[slot].state.hasValue {
            cursor.mark(slot)
        }
        self.cursors.insert(cursor, at: self.cursors.place(of: id))
    }

    /// Call it before a new watcher takes its first change.
    mutating func begin(after progress: OwnProgress) {
        guard self.start.map({ ($0.generation, $0.version) < (progress.generation, progress.version) }) ?? true else { return }
        self.start = progress
        for (slot, delta) in self.recent where progress.covers(delta) {
            self.dropRecent(slot)
        }
    }

    mutating func removeCursor(_ id: UInt64) {
        guard let index = self.cursors.index(of: id) else { return }
        let pending = self.cursors.remove(at: index).pending
        var start = 0
        while let slot = pending.first(from: start) {
            self.releaseIfDone(slot)
            start = slot + 1
        }
    }

    func hasPending(_ id: UInt64) -> Bool {
        self.cursors.index(of: id).map { !self.cursors[$0].pending.isEmpty } ?? false
    }

    mutating func take(_ id: UInt64, read: Read) throws(GoferBrokeError) -> Step {
        guard let index = self.cursors.index(of: id), let slot = self.cursors[index].nextSlot() else {
            return .caughtUp
        }
        let key = self.keys.key(at: slot)
        var delta = self.recent[slot]
        // `== nil` would copy the value, because Delta is Equatable.
        if case nil = delta, self.keys[slot].state.hasValue {
            delta = try read(key)
            if let delta, delta.version > 0, delta.generation > self.keys[slot].generation {
                (self.keys[slot].generation, self.keys[slot].version, self.keys[slot].state) = (delta.generation, delta.version, .renewed)
            } else if delta == nil || self.keys[slot].state == .set || delta?.version != self.keys[slot].version {
                self.reconcile(key, with: delta)
            }
        }
        guard self.cursors[index].pending.contains(slot) else { return .skipped }
        let generation = delta?.generation ?? self.keys[slot].generation
        self.cursors[index].pending.remove(slot)
        defer { self.releaseIfDone(slot) }
        // An own change that waits for its version produces an event when it gets one.
        guard delta?.version != 0 else { return .skipped }
        if case nil = delta {
            self.cursors[index].delivered.remove(slot)
        } else {
            self.cursors[index].delivered.insert(slot)
        }
        return .change(
            DeltaChange(participant: key.owner, generation: generation, lane: self.lane, group: key.group, key: key.key, delta: delta)
        )
    }

    // MARK: Changes

    /// Applies an event. It may be older than what was read from the core, and is then ignored.
    mutating func apply(_ news: DeltaNews) {
        let key = OwnedKey(owner: news.participant, group: news.group, key: news.key)
        if let delta = news.delta {
            if let slot = self.set(key, delta), self.start?.covers(delta) != true { self.remember(delta, at: slot) }
        } else if let slot = self.keys.slot(of: key),
            (self.keys[slot].generation, self.keys[slot].version) <= (news.generation, news.version)
        {
            self.delete(slot)
        }
    }

    /// Applies the state of a key in the core. No event may be applied between that read and this call.
    mutating func reconcile(_ key: OwnedKey, with delta: Delta?) {
        if let delta {
            _ = self.set(key, delta)
        } else if let slot = self.keys.slot(of: key) {
            self.delete(slot)
        }
    }

    mutating func forget(owner: String) {
        for slot in self.keys.slots(ofOwner: owner) {
            self.delete(slot)
        }
    }

    /// Returns the slot if the value is newer than the known one.
    private mutating func set(_ key: OwnedKey, _ delta: Delta) -> Int? {
        guard delta.version > 0 else { return nil }
        let slot = self.keys.slot(of: key) ?? self.keys.insert(key)
        var entry = self.keys[slot]
        let isNewer = entry.state == .deleted || (entry.generation, entry.version) < (delta.generation, delta.version)
        guard isNewer || entry.state == .renewed else { return nil }
        if isNewer { (entry.generation, entry.version) = (delta.generation, delta.version) }
        entry.state = .set
        self.keys[slot] = entry
        self.dropRecent(slot)
        self.changeCount += 1
        for index in self.cursors.indices {
            self.cursors[index].mark(slot)
        }
        return isNewer ? slot : nil
    }

    private mutating func delete(_ slot: Int) {
        guard self.keys[slot].state.hasValue else { return }
        self.keys[slot].state = .deleted
        self.dropRecent(slot)
        self.changeCount += 1
        for index in self.cursors.indices {
            if self.cursors[index].delivered.contains(slot) {
                self.cursors[index].mark(slot)
            } else if self.cursors[index].isSweeping {
                // Otherwise short-lived keys would pile up behind a stalled watcher that never saw them.
                self.cursors[index].pending.remove(slot)
            }
        }
        self.releaseIfDone(slot)
    }

    private mutating func releaseIfDone(_ slot: Int) {
        guard !self.cursors.contains(where: { $0.pending.contains(slot) }) else { return }
        self.dropRecent(slot)
        if self.keys[slot].state == .deleted { self.keys.remove(slot) }
    }

    private mutating func remember(_ delta: Delta, at slot: Int) {
        // Values that only stalled watchers need must make room for new ones.
        if self.recentBytes + Self.size(delta) > Self.recentBytesMax {
            self.recent = [:]
            self.recentBytes = 0
        }
        self.recent[slot] = delta
        self.recentBytes += Self.size(delta)
    }

    private mutating func dropRecent(_ slot: Int) {
        if let delta = self.recent.removeValue(forKey: slot) { self.recentBytes -= Self.size(delta) }
    }

    private static func size(_ delta: Delta) -> Int {
        Self.deltaOverhead + delta.key.bytes.count + delta.bytes.count
    }
}

/// For arrays in the order of their ids. With a linear search, a change would cost the square of the number of watchers.
extension Array where Element: Identifiable<UInt64> {
    /// The index that an element with this id has, or would get.
    fileprivate func place(of id: UInt64) -> Int {
        var low = 0
        var high = self.count
        while low < high {
            let middle = (low + high) / 2
            if self[middle].id < id { low = middle + 1 } else { high = middle }
        }
        return low
    }

    func index(of id: UInt64) -> Int? {
        let place = self.place(of: id)
        return place < self.count && self[place].id == id ? place : nil
    }
}
