// SPDX-License-Identifier: Apache-2.0
// Shared values of a process that goes back in time.

internal import GoferBroke

/// What the checker knows about the two timelines of a process that has resumed from a snapshot.
struct SharedTimelines {
    /// The writes with a greater number were made after the snapshot.
    let lastSavedNumber: Int
    /// The numbers of the node's writes in its former timeline.
    let former: Set<Int>
    /// The generation that it resumed with, if no member had a copy of its lanes then.
    var forgottenGeneration: UInt64?
    /// By the index of the key: the last write that the process may publish again with a greater stamp.
    var repeatable: [Int: SharedWriteFacts] = [:]
    /// The engine's change number when its lane was last searched for such writes.
    var changeNumber: UInt64 = 0
}

extension SharedWorkload: RevertibleWorkload {
    /// The process cannot know whether a write in this last time before its snapshot was made before or after it.
    private static let unconfirmedTime: UInt64 = 2_000_000
    /// The same for a write that has reached no other member, so that none could confirm it.
    private static let unsentTime: UInt64 = 31_000_000

    func saveRecords(of place: NodePlace) -> () -> Void {
        guard let saved = self.checker.process(at: place).map({ SharedProcess(copying: $0) }) else { return {} }
        let backups = self.backups[place.name]
        let lastNumber = self.checker.writes.count
        let writer = DeltaLabel(place.name)
        let others = self.checker.running.filter { $0.place !== place }
        let unconfirmed = self.checker.writes.filter { write in
            guard write.rank.writer == writer else { return false }
            let isUnsent = others.allSatisfy { write.beats($0[write.keyIndex].floor) }
            return self.simulation.now - write.madeAt <= (isUnsent ? Self.unsentTime : Self.unconfirmedTime)
        }
        return {
            let process = SharedProcess(copying: saved)
            let former = self.checker.writes[lastNumber...].filter { $0.rank.writer == writer }
            process.timelines = SharedTimelines(lastSavedNumber: lastNumber, former: Set(former.map(\.number)))
            // Members forget the node as it resumes, which takes them a moment.
            self.simulation.schedule(after: .microseconds(1_500)) { _ in
                let members = self.checker.running.filter { $0.place !== place }.compactMap(\.place.engine)
                guard members.allSatisfy({ ($0.deltas(of: place.name, lane: .system) ?? []).isEmpty }) else { return }
                process.timelines?.forgottenGeneration = saved.generations.last
            }
            for write in unconfirmed {
                process.allowGreaterStamp(for: write)
            }
            self.backups[place.name] = backups
            self.checker.processes[place.name, default: []].append(process)
            place.engine?.onSharedChange = { [unowned process] in process.changes.append($0) }
        }
    }

    /// Both timelines rewrite one key often, so that their reports name ids which the other timeline gave to other keys.
    func makeBurst(of count: Int, at place: NodePlace) {
        for _ in 0..<count {
            guard let process = self.checker.process(at: place), self.canWrite(process) else { return }
            let key = DeltaLabel("r\(self.random.below(30))")
            switch self.random.below(10) {
            case 0..<3: self.write("r0", size: 16, at: process)
            case 3..<8: self.write(key, size: 16, at: process)
            case 8: self.write(key, size: nil, at: process)
            default: self.writeRandomly(at: process)
            }
        }
    }
}

extension SharedChecker {
    /// Enters the writes that the process has published again into the ledger, before any member can have them.
    func findRepeatedWrites(of process: SharedProcess, _ engine: EngineHandle) {
        guard let timelines = process.timelines, timelines.changeNumber != engine.changeNumber else { return }
        process.timelines?.changeNumber = engine.changeNumber
        for (index, write) in timelines.repeatable.sorted(by: { $0.key < $1.key }) {
            let count = self.writes.count
            guard let record = engine.sharedCopy(of: write.key, from: process.place.name), let found = self.write(of: record, at: process),
                found.number > count, let rival = process[index].floor, rival.rank.writer != write.rank.writer
            else { continue }
            let isNeeded = self.keys[index].writes.contains { timelines.former.contains($0.number) && $0.beats(rival) }
            if rival.beats(found.original), found.beats(rival), !isNeeded {
                self.report(.revert, at: process, "publishes \(found) above \(rival), which had beaten both of its timelines")
            }
        }
    }

    /// Whether the process was forgotten, has noticed nothing, and has used all ids of its former timeline, so that no summary shows it.
    private func isRevertUnseen(by process: SharedProcess, making write: SharedWriteFacts) -> Bool {
        guard let timelines = process.timelines, timelines.forgottenGeneration == process.generations.last else { return false }
        let own = self.writes.filter { $0.rank.process == write.rank.process }
        let lastUsed = own.filter { !timelines.former.contains($0.number) }.map(\.idNumber).max() ?? 0
        // A report may have followed the last write.
        return own.allSatisfy { $0.idNumber <= lastUsed + 1 }
    }

    /// A write since the revert that has not taken effect, although only the process's former timeline has a greater one.
    func ineffectiveWrite(of process: SharedProcess) -> String? {
        guard let timelines = process.timelines else { return nil }
        for (index, write) in timelines.repeatable.sorted(by: { $0.key < $1.key }) {
            guard write.number > timelines.lastSavedNumber, write.earliestEnd == nil else { continue }
            let hasRival = self.keys[index].writes.contains {
                $0.beats(write) && ($0.rank.writer != write.rank.writer || $0.number <= timelines.lastSavedNumber)
            }
            guard !hasRival else { continue }
            let shown = process[index].shown
            // Like any deletion, it cannot remove a lower value that arrives after its purge.
            if write.isDeletion, write.beats(shown), self.shortfall(from: write, at: process) == nil { continue }
            if !write.isDeletion, shown == nil, self.mayBePurged(write, at: process), self.isRevertUnseen(by: process, making: write) {
                self.exempt(write, as: .unseenRevert)
                continue
            }
            let showsFormer = shown.map { timelines.former.contains($0.number) } == true
            if write.isDeletion ? showsFormer : (shown?.original ?? shown) !== write {
                return "all show \(shown?.description ?? "nothing") instead of \(write), which was made after the revert"
            }
            self.note("checked_later_writes")
        }
        return nil
    }
}
