// SPDX-License-Identifier: Apache-2.0
// The ground truth of shared values: every write, and what each process and directory has held.

internal import GoferBroke

/// One set or deletion. A value begins with the write's number.
final class SharedWriteFacts: CustomStringConvertible {
    let number: Int
    let key: DeltaLabel
    let rank: SharedRank
    let isDeletion: Bool
    /// The writes of the key that came before this one by cause: those that its writer had held, and their predecessors.
    let predecessors: Set<Int>
    /// The earliest time at which it may expire, by the simulation's clock; nil if it has no time to live.
    var earliestEnd: UInt64?
    /// The stamp of the latest purged deletion that its writer knew.
    var purgedUntil: UInt64 = 0
    var hasReceipt = false

    init(number: Int, key: DeltaLabel, rank: SharedRank, isDeletion: Bool, predecessors: Set<Int>, earliestEnd: UInt64?) {
        self.number = number
        self.key = key
        self.rank = rank
        self.isDeletion = isDeletion
        self.predecessors = predecessors
        self.earliestEnd = earliestEnd
    }

    /// Whether a reader that has this write may find the key not set.
    func mayBeGone(at time: UInt64) -> Bool {
        self.isDeletion || self.earliestEnd.map { $0 <= time } == true
    }

    var description: String {
        "\(self.isDeletion ? "deletion" : "write") \(self.number) of \(self.key) by \(self.rank.writer) (stamp \(self.rank.stamp))"
    }
}

/// The greatest write of each key.
struct SharedFloors {
    private var writes: [DeltaLabel: SharedWriteFacts] = [:]

    subscript(key: DeltaLabel) -> SharedWriteFacts? {
        get { self.writes[key] }
        set { self.writes[key] = newValue }
    }

    /// In the order of their numbers.
    var all: [SharedWriteFacts] { self.writes.values.sorted { $0.number < $1.number } }

    mutating func raise(to write: SharedWriteFacts) {
        if self.writes[write.key].map({ $0.rank < write.rank }) ?? true { self.writes[write.key] = write }
    }

    mutating func raise(to other: SharedFloors) {
        for write in other.writes.values {
            self.raise(to: write)
        }
    }
}

/// What a process knows, which a data directory passes on to the next one.
struct SharedKnowledge {
    /// Whether it began with a part of a table, which may have had a deletion without its marks.
    var wasIncomplete = false
    /// No read may return less.
    var floors = SharedFloors()
    /// The writes that have been in its table.
    var held: Set<Int> = []
    /// The values that it has seen expire.
    var expired: Set<Int> = []
    /// The keys of the purge records that it has held.
    var purges: Set<DeltaLabel> = []
    /// For each deletion or expiry that those purges removed: the writes that the purging members had seen.
    var purged: [Int: Set<Int>] = [:]
    /// The greatest writes that the purging members had held.
    var floorsOfPurgers = SharedFloors()
}

/// One process of a node that keeps shared values.
final class SharedProcess {
    let place: NodePlace
    let life: UInt32
    var generations: [UInt64]
    var knowledge: SharedKnowledge
    /// Its table after the last turn.
    var table: [SharedRecord] = []
    /// What a get returned after the last turn, by key.
    var shown: [DeltaLabel: SharedWriteFacts] = [:]
    /// The values in its table whose expiry rests on a stored time.
    var estimated: Set<Int> = []
    /// The writes that it has had without that.
    var timed: Set<Int> = []
    /// The values that it showed when a purge record arrived, and has shown since.
    var kept: Set<Int> = []
    /// A watcher's copy; nil until it has listed the values.
    var watched: [DeltaLabel: SharedWriteFacts]?
    /// The events of the present turn.
    var changes: [SharedChange] = []
    var changeNumber: UInt64?
    var statistics: SharedStatistics?
    /// The writes of members that left while this process stayed.
    var handedOver = SharedFloors()

    init(_ place: NodePlace, knowledge: SharedKnowledge) {
        self.place = place
        self.life = place.life
        self.generations = [place.generation]
        self.knowledge = knowledge
    }

    var isRunning: Bool { self.place.isRunning && self.place.life == self.life }
}
