// SPDX-License-Identifier: Apache-2.0
// Checks every read, event, write and receipt of shared values against the ground truth.

internal import GoferBroke

/// The guarantees of shared values. docs/CHECKS.md states them and their exemptions.
enum SharedCheck: String, Sendable, CaseIterable {
    /// All nodes end with the same table.
    case convergence
    /// A write that a surviving node or directory had, or that a member handed over, is lost only to a later one.
    case loss
    /// A member that confirms a write has it.
    case receipt
    /// A deleted or expired value does not return.
    case undeletion
    /// No get or watch shows an older value, or no value without a cause.
    case order
    /// A watcher's copy equals what a get returns.
    case watch
    /// A write beats every write of its key that its node has had.
    case causality
    /// Each entry ends with two copies, in two zones if there are two.
    case copies
    /// Deletions beyond the limit are purged.
    case purge
    /// Once the cluster has settled, no node keeps the copies of a departed member.
    case cost
    /// A wrong clock does not reach the stamps of other keys.
    case clock

    static let prefix = "shared "

    var kind: Violation.Kind {
        switch self {
        case .convergence, .copies, .purge, .cost: return .disagreement
        case .loss, .receipt, .watch, .causality, .clock: return .write
        case .undeletion: return .resurrection
        case .order: return .monotony
        }
    }
}

final class SharedChecker {
    static let group: DeltaLabel = "swarm"

    unowned let simulation: Simulation
    /// The limit in the cluster's configuration file.
    var tombstoneLimit: Int
    /// Write n is at n - 1.
    private(set) var writes: [SharedWriteFacts] = []
    /// By name, oldest first. Processes that play a released version are not among them.
    var processes: [String: [SharedProcess]] = [:]
    private var byOrigin: [SharedRecord.Origin: SharedWriteFacts] = [:]
    /// By the key of its record: what the purging member knew.
    private var purges: [DeltaLabel: SharedKnowledge] = [:]
    private var seedCounts: Set<String> = []
    private var totals: [String: Int] = [:]
    /// By exemption, the writes that it was made for.
    private var exempted: [String: Set<Int>] = [:]

    init(_ simulation: Simulation) {
        self.simulation = simulation
        self.tombstoneLimit = simulation.options.cluster.maxSharedTombstones
    }

    func process(at place: NodePlace) -> SharedProcess? {
        self.processes[place.name]?.last.flatMap { $0.life == place.life ? $0 : nil }
    }

    var running: [SharedProcess] { self.simulation.running.compactMap(self.process) }

    // MARK: Results

    func report(_ check: SharedCheck, at process: SharedProcess, _ text: String) {
        guard self.simulation.violations.isEmpty else { return }
        self.simulation.violate(check.kind, at: process.place, "\(SharedCheck.prefix)\(check.rawValue): \(text)")
    }

    /// Notes that something has happened in this run.
    func note(_ name: String) {
        self.seedCounts.insert(name)
    }

    func count(_ name: String) {
        self.totals["shared_\(name)", default: 0] += 1
    }

    func exempt(_ write: SharedWriteFacts, as name: String) {
        guard self.exempted[name, default: []].insert(write.number).inserted else { return }
        self.simulation.tell { "exempt as \(name): \(write)" }
    }

    /// The names that begin with `seeds_with_` count once for each run.
    var counts: [String: Int] {
        var counts = self.totals
        for name in self.seedCounts {
            counts["seeds_with_\(name)"] = 1
        }
        for (name, writes) in self.exempted {
            counts["exempt_\(name)"] = writes.count
        }
        return counts
    }

    // MARK: Writes

    /// Makes a write through a running process, and enters it into the ledger. The caller settles the place.
    func write(_ key: DeltaLabel, size: Int?, timeToLive: Duration? = nil, at process: SharedProcess) -> SharedWriteFacts? {
        guard let engine = process.place.engine else { return nil }
        let (number, now) = (self.writes.count + 1, process.place.clock(self.simulation.now))
        let value = size.map { (DeltaValueType.bytes, [UInt8](number: UInt64(number), size: $0)) }
        let replaced = engine.sharedTable(now: now).first { $0.key == key }
        do {
            try engine.writeShared(SharedWrite(SharedName(group: Self.group, key: key), value: value, timeToLive: timeToLive), now: now)
        } catch {
            self.report(.loss, at: process, "a write within the limits was refused: \(error)")
            return nil
        }
        guard let record = engine.sharedTable(now: now).first(where: { $0.key == key && self.byOrigin[$0.origin] == nil }) else {
            self.report(.causality, at: process, "does not have its own write \(number) of \(key)")
            return nil
        }
        let earlier = process.knowledge.held.map { self.writes[$0 - 1] }.filter { $0.key == key }
        // Each hop may round the time that is left by a millisecond.
        let end = timeToLive.map { self.simulation.now + $0.positiveMicros - min($0.positiveMicros, 20_000) }
        let predecessors = earlier.reduce(into: Set(earlier.map(\.number))) { $0.formUnion($1.predecessors) }
        let write = SharedWriteFacts(
            number: number,
            key: key,
            rank: record.rank,
            isDeletion: size == nil,
            predecessors: predecessors,
            earliestEnd: end
        )
        write.purgedUntil = (try? engine.sharedStatistics())?.purgedUntil ?? 0
        self.writes.append(write)
        self.byOrigin[record.origin] = write
        self.simulation.tell { "\(process.place.name) makes \(write)\(timeToLive.map { ", for \($0.text)" } ?? "")" }
        self.count(write.isDeletion ? "deletions" : timeToLive == nil ? "sets" : "sets_with_ttl")
        if let floor = process.knowledge.floors[key], write.rank <= floor.rank {
            if replaced?.rank != floor.rank, self.followsPurge(write, of: floor) {
                process.knowledge.floors[key] = write
            } else {
                self.report(.causality, at: process, "\(write) does not beat \(floor), which it had")
            }
        }
        if write.rank.stamp > max(self.simulation.wallClock(of: process.place) + 300_000_000, replaced?.rank.stamp ?? 0) + 1 {
            self.report(.clock, at: process, "\(write) is more than five minutes ahead of its writer's clock")
        }
        return write
    }

    /// A monotonic clock that jumps ahead on any node can end a value early for all.
    func noteClockJump(by time: Duration) {
        for write in self.writes {
            write.earliestEnd = write.earliestEnd.map { $0 - min($0, time.positiveMicros) }
        }
    }

    // MARK: Turns

    /// Reads a process as an application can between any two turns.
    func observe(_ process: SharedProcess, _ engine: EngineHandle) {
        // A purge record that has waited changes the table, but not the map.
        let statistics = try? engine.sharedStatistics()
        guard engine.changeNumber != process.changeNumber || statistics != process.statistics || !process.changes.isEmpty else { return }
        (process.changeNumber, process.statistics) = (engine.changeNumber, statistics)
        let now = process.place.clock(self.simulation.now)
        let table = engine.sharedTable(now: now)
        guard table != process.table || !process.changes.isEmpty || process.watched == nil else { return }
        let before = process.knowledge
        self.learn(table, at: process, engine)
        process.shown = [:]
        for entry in engine.listShared(group: nil, now: now).entries {
            process.shown[entry.key] = self.write(of: entry, at: process)
        }
        let shown = Set(process.shown.values.map(\.number))
        process.kept = before.purges == process.knowledge.purges ? process.kept.intersection(shown) : shown
        self.checkEvents(at: process, since: before)
        for floor in process.knowledge.floors.all {
            self.checkGet(of: floor.key, at: process, engine)
            self.require(floor, at: process, .order, "had")
        }
    }

    private func learn(_ table: [SharedRecord], at process: SharedProcess, _ engine: EngineHandle) {
        var knowledge = process.knowledge
        var present: Set<Int> = []
        let estimates = engine.sharedEstimates(now: process.place.clock(self.simulation.now))
        process.estimated = []
        for record in table where record.isWrite {
            guard let write = self.byOrigin[record.origin], write.rank == record.rank, write.key == record.key else {
                return self.report(.order, at: process, "has a write of \(record.key) that no node made")
            }
            present.insert(write.number)
            if estimates.contains(write.key) { process.estimated.insert(write.number) } else { process.timed.insert(write.number) }
            if knowledge.held.insert(write.number).inserted { self.simulation.tell { "\(process.place.name) has \(write)" } }
            knowledge.floors.raise(to: write)
            guard record.kind == .deletion, !write.isDeletion else { continue }
            knowledge.expired.insert(write.number)
            if !write.mayBeGone(at: self.simulation.now) { self.report(.loss, at: process, "\(write) has expired early") }
        }
        let removed = knowledge.floors.all.filter { !present.contains($0.number) && $0.mayBeGone(at: self.simulation.now) }
        let new = table.filter { $0.kind == .purge && !knowledge.purges.contains($0.key) }.map(\.key).sorted()
        // Of several purges in one turn, the one that names a deletion has removed it.
        let named = Set(new.compactMap { self.purges[$0] }.flatMap(\.purged.keys))
        for key in new {
            let purge = self.purges[key] ?? self.notePurge(key, by: process, knowing: knowledge, removing: removed, engine)
            self.simulation.tell { "\(process.place.name) has \(key)" }
            knowledge.purges.insert(key)
            knowledge.floorsOfPurgers.raise(to: purge.floorsOfPurgers)
            for write in removed where knowledge.purged[write.number] == nil && purge.purged[write.number] == nil {
                guard !named.contains(write.number) else { continue }
                knowledge.purged[write.number] = purge.held
            }
            for (number, seen) in purge.purged {
                if knowledge.purged[number] == nil { knowledge.floors.raise(to: self.writes[number - 1]) }
                knowledge.purged[number, default: []].formUnion(seen)
            }
        }
        (process.knowledge, process.table) = (knowledge, table)
    }

    /// The first process that has a purge record has written it in this turn.
    private func notePurge(
        _ key: DeltaLabel,
        by process: SharedProcess,
        knowing knowledge: SharedKnowledge,
        removing removed: [SharedWriteFacts],
        _ engine: EngineHandle
    ) -> SharedKnowledge {
        var purge = knowledge
        // It has also seen the writes in its map that lost at once.
        for record in engine.members.flatMap({ engine.sharedCopies(of: $0.name) }) where record.isWrite {
            if let write = self.byOrigin[record.origin] { purge.held.insert(write.number) }
        }
        for write in removed where purge.purged[write.number] == nil {
            purge.purged[write.number] = purge.held
        }
        purge.floorsOfPurgers.raise(to: knowledge.floors)
        self.purges[key] = purge
        self.note("purges")
        if !process.place.shared.sicknesses.isEmpty { self.note("purges_by_a_sick_node") }
        self.count("purges")
        self.simulation.tell { "\(process.place.name) purges; the deletions \(removed.map(\.number)) are gone" }
        return purge
    }

    private func write(of entry: SharedEntry, at process: SharedProcess) -> SharedWriteFacts? {
        let number = Int(clamping: entry.bytes.leadingNumber)
        guard self.writes.indices.contains(number - 1), case let write = self.writes[number - 1], write.key == entry.key,
            write.rank.stamp == entry.stamp, write.rank.writer == DeltaLabel(entry.writer)
        else {
            self.report(.order, at: process, "shows a value of \(entry.key) that no node wrote")
            return nil
        }
        return write
    }

    private func checkGet(of key: DeltaLabel, at process: SharedProcess, _ engine: EngineHandle) {
        let entry = try? engine.readShared(SharedName(group: Self.group, key: key), now: process.place.clock(self.simulation.now))
        let (got, watched) = (entry.flatMap { self.write(of: $0, at: process) }, process.watched?[key])
        if got !== process.shown[key] { self.report(.order, at: process, "a get and a list of \(key) differ") }
        if let got, process.knowledge.expired.contains(got.number) {
            self.report(.undeletion, at: process, "shows \(got), which had expired")
        }
        // A get hides an expired value before the engine's timer reports it.
        if got !== watched, got != nil || watched.map({ $0.mayBeGone(at: self.simulation.now) || self.isHidden($0, at: process) }) != true {
            self.report(
                .watch,
                at: process,
                "a get of \(key) has \(got?.description ?? "nothing"), but a watcher \(watched?.description ?? "nothing")"
            )
        }
    }

    /// The events of one turn can show values that are gone at its end.
    private func checkEvents(at process: SharedProcess, since before: SharedKnowledge) {
        defer { process.changes = [] }
        guard process.watched != nil else { return process.watched = process.shown }
        var floors = before.floors
        for change in process.changes {
            let (old, new) = (process.watched?[change.key], change.entry.flatMap { self.write(of: $0, at: process) })
            process.watched?[change.key] = new
            self.count("checked_events")
            guard let new else {
                guard let old, !self.mayBeDeleted(old), !self.isHidden(process.knowledge.floors[old.key] ?? old, at: process) else {
                    continue
                }
                return self.report(.order, at: process, "a watcher is told that \(old) is deleted, but no node deleted it")
            }
            if before.expired.contains(new.number) { self.report(.undeletion, at: process, "a watcher gets \(new), which had expired") }
            if let floor = floors[change.key], new.rank < floor.rank, !self.isUndecidable(new, below: floor, at: process) {
                self.report(floor.isDeletion ? .undeletion : .order, at: process, "a watcher gets \(new) after \(floor)")
            }
            floors[change.key] = new
        }
    }

    private func mayBeDeleted(_ write: SharedWriteFacts) -> Bool {
        self.writes.contains { $0.key == write.key && $0.rank >= write.rank && $0.mayBeGone(at: self.simulation.now) }
    }

    // MARK: Rules

    /// Requires that a process shows `write` or what came after it. `cause` completes "which it …".
    func require(_ write: SharedWriteFacts, at process: SharedProcess, _ check: SharedCheck, _ cause: String) {
        let floor = process.knowledge.floors[write.key]
        guard let shown = process.shown[write.key] else {
            if write.mayBeGone(at: self.simulation.now) || floor.map({ $0.rank > write.rank }) == true { return }
            if self.isHidden(write, at: process) || self.isReplaced(write, at: process) { return }
            return self.report(check, at: process, "has no value instead of \(write), which it \(cause)")
        }
        guard shown.rank < write.rank else { return }
        if check == .order, process.kept.contains(shown.number), !process.knowledge.held.contains(write.number) {
            return self.exempt(shown, as: "shown_until_a_transfer_ends")
        }
        guard self.isUndecidable(shown, below: write, at: process) else {
            let isUndone = write.isDeletion && check != .receipt
            return self.report(isUndone ? .undeletion : check, at: process, "shows \(shown) instead of \(write), which it \(cause)")
        }
        // From now on this value counts as the later one.
        if floor === write { process.knowledge.floors[write.key] = shown }
    }

    /// Whether the wall clock may hide the value, because the process has never had a running member's copy of it.
    private func isHidden(_ write: SharedWriteFacts, at process: SharedProcess) -> Bool {
        guard process.estimated.contains(write.number), !process.timed.contains(write.number) else { return false }
        self.exempt(write, as: "hidden_by_a_stored_expiry")
        return true
    }

    /// Whether a purge has told the process that the write is obsolete, because the purging member had a later one.
    ///
    /// That excuses a missing value only if a deletion or an expiry can have followed the write.
    private func isReplaced(_ write: SharedWriteFacts, at process: SharedProcess) -> Bool {
        guard let later = process.knowledge.floorsOfPurgers[write.key], later.rank > write.rank else { return false }
        return self.mayBeDeleted(write)
    }

    /// Whether the write came later although its stamp is lower, because its node did not follow a purge that was dated far ahead.
    private func followsPurge(_ write: SharedWriteFacts, of earlier: SharedWriteFacts) -> Bool {
        guard earlier.number < write.number, earlier.rank.stamp <= write.purgedUntil, self.mayBeDeleted(earlier) else { return false }
        self.exempt(write, as: "stamped_below_a_purged_deletion")
        return true
    }

    /// An exemption from the order: every deletion that beats the value is purged, is concurrent with it, and was purged by
    /// members that had not seen the value. Nothing is left that could tell it from a later write.
    private func isUndecidable(_ value: SharedWriteFacts, below floor: SharedWriteFacts, at process: SharedProcess) -> Bool {
        if self.followsPurge(value, of: floor) { return true }
        let purged = process.knowledge.purged.map { (deletion: self.writes[$0.key - 1], seen: $0.value) }
        let later = purged.filter { $0.deletion.key == value.key && $0.deletion.rank > value.rank }
        guard later.contains(where: { $0.deletion.rank >= floor.rank }) else { return false }
        let isConcurrent = !later.contains { $0.deletion.predecessors.contains(value.number) }
        let seen = later.filter { $0.seen.contains(value.number) && !self.followsPurge(value, of: $0.deletion) }
        guard seen.isEmpty else {
            // The purging member could not tell whether the value's writer had known the deletion to be purged, so it kept the value.
            guard isConcurrent, seen.allSatisfy({ $0.deletion.rank.stamp <= value.purgedUntil }) else { return false }
            self.exempt(value, as: "concurrent_below_a_purge")
            return true
        }
        guard isConcurrent || process.knowledge.wasIncomplete else { return false }
        self.exempt(value, as: isConcurrent ? "concurrent_with_a_purged_deletion" : "shown_again_by_an_incomplete_node")
        return true
    }
}
