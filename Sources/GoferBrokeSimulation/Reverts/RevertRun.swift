// SPDX-License-Identifier: Apache-2.0
// Carries out one revert of a scenario, and checks the own values of the reverted node.

internal import GoferBroke
internal import GoferBrokeMembership

/// A part of a scenario that keeps records about processes. Its records must go back in time with a process.
protocol RevertibleWorkload: AnyObject {
    /// Saves the records of the place's process. The result puts them back, once that process has resumed.
    func saveRecords(of place: NodePlace) -> () -> Void
    /// Makes so many writes or calls at once, through a process that can write.
    func makeBurst(of count: Int, at place: NodePlace)
}

final class RevertRun {
    /// Violations begin with this.
    static let checkPrefix = "revert "

    private enum Stage {
        case planned
        case saved(MachineSnapshot, restores: [() -> Void])
        case resumed(life: UInt32)
        /// The node was down, had moved, or was started by other means.
        case skipped
    }

    /// Another member at the end of the former timeline.
    private struct Witness {
        let place: NodePlace
        let life: UInt32
        /// By key: the value that it had of the reverted node.
        let values: [UInt64?]
    }

    private static let group: DeltaLabel = "revert"
    private static let keyCount = 8
    /// The first values are written this long before the snapshot, so that they do not count as later writes.
    private static let leadTime = Duration.seconds(4)
    /// Silent connections hide the revert for so long.
    private static let reconnectTime = Duration.seconds(20)

    private unowned let simulation: Simulation
    private let revert: Revert
    private let place: NodePlace
    private let workloads: [any RevertibleWorkload]
    /// Without other faults, the node must find the former timeline's values on the first member that it reaches.
    private let isOnlyFault: Bool
    /// The former timeline's tombstones may be purged before the node finds them.
    private let mayMissDeletions: Bool
    /// A change waits for a round, and a deletion cancels a waiting value without a tombstone.
    private let isPaperMode: Bool
    private var random: SimulationRandom
    private var stage = Stage.planned
    private var lastValue: UInt64 = 0
    /// By key: its value in the snapshot, and each value in the former timeline. Nil means not set.
    private var timelines: [[UInt64?]] = []
    /// By key: the last change since the process has resumed.
    private var laterChanges: [Int: Wish] = [:]
    private var witnesses: [Witness] = []
    /// The names of what has happened.
    private(set) var notes: Set<String> = []

    /// Call it before any node starts.
    init(_ revert: Revert, in simulation: Simulation, scenario: FaultScenario, workloads: [any RevertibleWorkload]) {
        self.simulation = simulation
        self.revert = revert
        self.place = simulation.places[revert.node]
        self.workloads = workloads
        self.isOnlyFault = scenario.steps.isEmpty && !scenario.isHarsh
        self.mayMissDeletions = revert.runTime + revert.downTime + Self.reconnectTime > scenario.tombstoneGrace
        self.isPaperMode = scenario.isPaperMode
        self.random = SimulationRandom(seed: scenario.seed ^ 0x0b4c_1d71_0b4c_1d71 ^ UInt64(revert.node))
        self.place.canBeReverted = true
        simulation.schedule(after: revert.snapshotAt - Self.leadTime) { _ in self.changeOwnValues(count: Self.keyCount) }
        simulation.schedule(after: revert.snapshotAt) { _ in self.takeSnapshot() }
        simulation.schedule(after: revert.snapshotAt + revert.runTime / 2) { _ in self.makeLostWrites() }
        simulation.schedule(after: revert.snapshotAt + revert.runTime) { _ in self.switchOff() }
    }

    // MARK: Stages

    private func takeSnapshot() {
        guard let snapshot = self.simulation.takeSnapshot(of: self.place) else { return self.stage = .skipped }
        self.stage = .saved(snapshot, restores: self.workloads.map { $0.saveRecords(of: self.place) })
        self.timelines = self.values(at: self.place).map { [$0] }
    }

    private func makeLostWrites() {
        if case .saved = self.stage { self.makeBurst(of: self.revert.lostWrites) }
    }

    private func switchOff() {
        guard case .saved(let snapshot, _) = self.stage, self.place.isRunning, self.place.host == snapshot.host else {
            return self.stage = .skipped
        }
        if self.place.life == snapshot.life {
            let others = self.simulation.running.filter { $0 !== self.place }
            self.witnesses = others.map { Witness(place: $0, life: $0.life, values: self.values(at: $0)) }
        } else {
            self.notes.insert("a_revert_across_a_restart")
            // The restart may have been one without data.
            self.timelines = self.timelines.map { $0 + [nil] }
        }
        self.simulation.switchOff(self.place, leavingConnectionsSilent: self.revert.circumstances.contains(.silent))
        self.simulation.schedule(after: self.revert.downTime) { [life = self.place.life] _ in
            if self.place.life == life { self.resume() } else { self.stage = .skipped }
        }
    }

    private func resume() {
        guard case .saved(let snapshot, let restores) = self.stage else { return }
        for other in self.simulation.running where self.revert.circumstances.contains(.forgotten) && !other.isFrozen && !other.isLeaving {
            self.simulation.forgetDepartedMembers(at: other)
        }
        self.notes.insert("a_revert")
        for other in self.simulation.running {
            if other.engine?.member(self.place.name)?.status == .dead { self.notes.insert("a_revert_of_a_dead_member") }
            if other.forgotten[self.place.name] != nil { self.notes.insert("a_revert_of_a_forgotten_member") }
        }
        self.simulation.resume(self.place, from: snapshot, circumstances: self.revert.circumstances)
        self.stage = .resumed(life: self.place.life)
        for restore in restores {
            restore()
        }
        self.makeBurst(of: self.revert.blindWrites)
        self.simulation.settle(self.place)
    }

    // MARK: Writes

    private var canWrite: Bool {
        self.place.isRunning && !self.place.isFrozen && !self.place.isLeaving
    }

    private func makeBurst(of count: Int) {
        self.changeOwnValues(count: (count + 3) / 4)
        for workload in self.workloads where self.canWrite {
            workload.makeBurst(of: count, at: self.place)
        }
    }

    private static func label(of key: Int) -> DeltaLabel {
        DeltaLabel("o\(key)")
    }

    /// By key, what a member has of the reverted node.
    private func values(at member: NodePlace) -> [UInt64?] {
        (0..<Self.keyCount).map { key in
            member.engine?.delta(lane: .user, group: Self.group, key: Self.label(of: key), from: self.place.name)?.bytes.leadingNumber
        }
    }

    private func changeOwnValues(count: Int) {
        for _ in 0..<count where self.canWrite {
            let key = self.random.below(Self.keyCount)
            self.lastValue += 1
            let value = self.random.chance(0.25) ? nil : self.lastValue
            guard self.change(key, to: value) else { continue }
            switch self.stage {
            case .saved: self.timelines[key].append(value)
            case .resumed: self.laterChanges[key] = Wish(value: value)
            case .planned, .skipped: break
            }
        }
    }

    /// Returns whether the node took the change.
    private func change(_ key: Int, to value: UInt64?) -> Bool {
        let label = Self.label(of: key)
        do throws(GoferBrokeError) {
            if let value {
                try self.simulation.set(self.place, group: Self.group, key: label, bytes: [UInt8](number: value, size: 8))
            } else {
                try self.simulation.delete(self.place, group: Self.group, key: label)
            }
        } catch {
            if error.code != .notFound { self.simulation.violate(.write, at: self.place, "\(error)") }
            return false
        }
        self.simulation.tell { "\(self.place.name) changes its own \(label) to \(Self.text(value))" }
        return true
    }

    // MARK: Checks

    /// Call it once all nodes agree. Equal versions do not show that the values are equal, so it lets time pass until they are.
    func checkCalm() {
        guard case .resumed(let life) = self.stage, self.simulation.violations.isEmpty else { return }
        var failure: Violation?
        _ = self.simulation.run(within: FaultScenario.calmBound, step: .seconds(1)) {
            failure = self.differentCopy() ?? (self.place.life == life ? self.wrongOwnValue() : nil)
            return failure == nil
        }
        if let failure, self.simulation.violations.isEmpty { self.simulation.violate(failure) }
    }

    private static func text(_ value: UInt64?) -> String {
        value.map { "value \($0)" } ?? "nothing"
    }

    /// It compares the values of all workloads, except those that expire.
    private func differentCopy() -> Violation? {
        func values(at member: NodePlace) -> [String: [UInt8]] {
            let deltas = member.engine?.deltas(of: self.place.name, lane: .user) ?? []
            return Dictionary(deltas.filter { $0.timeToLive == nil }.map { ("\($0.group):\($0.key)", $0.bytes) }) { first, _ in first }
        }
        guard self.place.isRunning else { return nil }
        let own = values(at: self.place)
        for member in self.simulation.running {
            let copy = values(at: member)
            guard let key = Set(own.keys).union(copy.keys).filter({ own[$0] != copy[$0] }).min() else { continue }
            let found = Self.text(copy[key]?.leadingNumber)
            let text = "has \(found) for \(key) of \(self.place.name), which itself has \(Self.text(own[key]?.leadingNumber))"
            return Violation(kind: .disagreement, observer: member.name, text: "\(Self.checkPrefix)copy: \(text)")
        }
        return nil
    }

    private func wrongOwnValue() -> Violation? {
        guard self.place.isRunning else { return nil }
        for (key, value) in self.values(at: self.place).enumerated() {
            let allowed = self.allowedValues(of: key)
            guard !allowed.contains(value) else { continue }
            let check = self.laterChanges[key] == nil ? "former" : "later"
            let text = "has \(Self.text(value)) for \(Self.label(of: key)) instead of \(allowed.map(Self.text).joined(separator: " or "))"
            return Violation(kind: .write, observer: self.place.name, text: "\(Self.checkPrefix)\(check): \(text)")
        }
        return nil
    }

    private func allowedValues(of key: Int) -> [UInt64?] {
        let timeline = self.timelines[key]
        if let change = self.laterChanges[key] {
            let mayBeCancelled = self.isPaperMode && change.value == nil && timeline[0] == nil
            return mayBeCancelled ? timeline : [change.value]
        }
        let areWitnessesIntact = self.witnesses.allSatisfy {
            $0.place.isRunning && $0.place.life == $0.life && $0.place.forgotten[self.place.name] == nil
        }
        guard self.isOnlyFault, areWitnessesIntact,
            let oldest = self.witnesses.map({ timeline.firstIndex(of: $0.values[key]) ?? 0 }).min()
        else { return timeline }
        if oldest > 0 { self.notes.insert("checked_former_values") }
        let newer = Array(timeline[oldest...])
        return self.mayMissDeletions && newer.contains(nil) ? newer + [timeline[0]] : newer
    }
}

extension Application: RevertibleWorkload {
    /// Only the operator's records: a scenario with a revert has none of the application's checks.
    func saveRecords(of place: NodePlace) -> () -> Void {
        let wasSynced = self.process(at: place)?.isSynced ?? false
        return { self.noteResumption(of: place, isSynced: wasSynced) }
    }

    func makeBurst(of count: Int, at place: NodePlace) {}
}
