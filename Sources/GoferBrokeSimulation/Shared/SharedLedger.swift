// SPDX-License-Identifier: Apache-2.0
// The ground truth of shared values: every write, and what each process has had.

internal import GoferBroke

/// One set or deletion. A value begins with the write's number.
final class SharedWriteFacts: CustomStringConvertible {
    let number: Int
    let key: DeltaLabel
    /// Its place in the checker's `keys`.
    let keyIndex: Int
    let rank: SharedRank
    let isDeletion: Bool
    /// The earliest time at which it may expire, by the simulation's clock; nil if it has no time to live.
    var earliestEnd: UInt64?
    /// The same, by the wall clock of any node that has read it from a directory.
    var earliestStoredEnd: UInt64?
    /// The write that it replaced in its writer's table.
    var replaced: SharedWriteFacts?
    /// By the simulation's clock.
    var madeAt: UInt64 = 0
    /// The number in its first id.
    var idNumber: UInt64 = 0
    /// It was published again with the id of another process, so its order among the writes with its stamp and writer is not known.
    var hasChangedID = false
    /// Its process went back in time, and may publish it again with a greater stamp.
    var mayGetGreaterStamp = false
    /// The write that this one repeats with a greater stamp. Both have the value of the original.
    var original: SharedWriteFacts?

    init(number: Int, key: DeltaLabel, keyIndex: Int, rank: SharedRank, isDeletion: Bool) {
        self.number = number
        self.key = key
        self.keyIndex = keyIndex
        self.rank = rank
        self.isDeletion = isDeletion
    }

    /// Whether a reader that has this write may find the key not set.
    func mayBeGone(at time: UInt64) -> Bool {
        self.isDeletion || self.earliestEnd.map { $0 <= time } == true
    }

    func beats(_ other: SharedWriteFacts?) -> Bool {
        guard let other else { return true }
        let isTie = self.rank.stamp == other.rank.stamp && self.rank.writer == other.rank.writer
        if isTie, self.hasChangedID || other.hasChangedID { return false }
        return other !== self && self.rank > other.rank
    }

    /// Whether a table can have it as a tombstone although no node has dropped it.
    var canEnd: Bool { self.isDeletion || self.earliestEnd != nil }

    var description: String {
        let kind = self.isDeletion ? "deletion" : "write"
        let repetition = self.original.map { ", repeating \($0.number)" } ?? ""
        return "\(kind) \(self.number) of \(self.key) by \(self.rank.writer) (stamp \(self.rank.stamp)\(repetition))"
    }
}

/// What has happened to one key.
struct SharedKeyFacts {
    var writes: [SharedWriteFacts] = []
    /// The greatest write that every running process confirmed.
    var confirmed: SharedWriteFacts?
}

/// One key, as one process has it.
struct SharedKeyView {
    /// A watcher's copy.
    var shown: SharedWriteFacts?
    /// The write that was last seen in its table, as a value or a tombstone.
    var entry: SharedWriteFacts?
    /// It has had this write, or a greater one.
    var floor: SharedWriteFacts?
    /// The greatest write of the members that left while this process stayed.
    var handedOver: SharedWriteFacts?
}

/// One process of a node that keeps shared values. Sets of writes hold their numbers.
final class SharedProcess {
    let place: NodePlace
    let life: UInt32
    var generations: [UInt64]
    private(set) var keys: [SharedKeyView] = []
    private(set) var shownCount = 0
    /// The writes that it has had, and that then lost, expired or were dropped.
    var lost: Set<Int> = []
    /// The writes that were replaced with a receipt from all members, as far as that was passed on to this process without a fault.
    var overruled: Set<Int> = []
    /// The values with a time to live that it has had from a running member, so that no wall clock decides their end.
    var timed: Set<Int> = []
    /// Whether its watcher has listed the values.
    var isWatching = false
    /// The events of the present turn.
    var changes: [SharedChange] = []
    /// After its last turn.
    var statistics = SharedStatistics()
    /// What it must have when it is synced.
    var sources: [SharedSource] = []
    /// Nil unless it has resumed from a snapshot.
    var timelines: SharedTimelines?

    init(_ place: NodePlace) {
        self.place = place
        self.life = place.life
        self.generations = [place.generation]
    }

    /// Copies the state of `other` for the process that now runs in the same place.
    convenience init(copying other: SharedProcess) {
        self.init(other.place)
        self.generations = other.generations
        self.keys = other.keys
        self.shownCount = other.shownCount
        self.lost = other.lost
        self.overruled = other.overruled
        self.timed = other.timed
        self.isWatching = other.isWatching
        self.statistics = other.statistics
        self.sources = other.sources
    }

    var isRunning: Bool { self.place.isRunning && self.place.life == self.life }

    subscript(keyIndex: Int) -> SharedKeyView {
        get { keyIndex < self.keys.count ? self.keys[keyIndex] : SharedKeyView() }
        set {
            self.keys += repeatElement(SharedKeyView(), count: max(keyIndex + 1 - self.keys.count, 0))
            self.shownCount += (newValue.shown == nil ? 0 : 1) - (self.keys[keyIndex].shown == nil ? 0 : 1)
            self.keys[keyIndex] = newValue
        }
    }

    /// Notes that the write is in its table.
    func hold(_ write: SharedWriteFacts) {
        let former = self[write.keyIndex].entry
        guard former !== write else { return }
        if let former { self.lost.insert(former.number) }
        self[write.keyIndex].entry = write
        self.raiseFloor(to: write)
    }

    /// Does nothing unless the process has resumed from a snapshot.
    func allowGreaterStamp(for write: SharedWriteFacts) {
        guard self.timelines != nil else { return }
        write.mayGetGreaterStamp = true
        self.timelines?.repeatable[write.keyIndex] = write
    }

    func raiseFloor(to write: SharedWriteFacts) {
        if write.beats(self[write.keyIndex].floor) { self[write.keyIndex].floor = write }
    }

    func handOver(_ write: SharedWriteFacts) {
        if write.beats(self[write.keyIndex].handedOver) { self[write.keyIndex].handedOver = write }
    }
}
