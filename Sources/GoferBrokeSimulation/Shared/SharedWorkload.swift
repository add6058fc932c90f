// SPDX-License-Identifier: Apache-2.0
// Writes shared values on all nodes of a scenario, sets their clocks, releases and directories, and feeds the checker.

internal import GoferBroke
internal import GoferBrokeMembership

/// It adds itself to the simulation's `onStart`, `onEvent` and `onTurn`, and takes over `onSharedSave`.
final class SharedWorkload {
    private typealias Backup = (directory: SharedDirectory, knowledge: SharedKnowledge)

    let checker: SharedChecker
    var isWriting = true
    private unowned let simulation: Simulation
    private let profile: SharedProfile
    /// Without faults, a member that leaves must pass on all that it has.
    private let isHandoverCertain: Bool
    private let hasSickNodes: Bool
    private var random: SimulationRandom
    /// By name: each state that the directory has had, oldest first.
    private var backups: [String: [Backup]] = [:]
    /// By name: the generations that played a released version.
    private var releasedGenerations: [String: Set<UInt64>] = [:]

    /// Call it after the places were added and the operator was made, and before any node starts.
    init(_ simulation: Simulation, scenario: FaultScenario, profile: SharedProfile) {
        self.simulation = simulation
        self.profile = profile
        self.checker = SharedChecker(simulation)
        self.hasSickNodes = scenario.operations.operations.contains { $0.kind == .sick }
        self.isHandoverCertain = scenario.steps.isEmpty && !scenario.isHarsh && !self.hasSickNodes
        self.random = SimulationRandom(seed: scenario.seed ^ 0x5a2e_d10a_d5a2_ed10)
        let half = profile.clockSpread.micros / 2_000
        for place in simulation.places {
            place.timeOfDayAhead = [half, -half, Int64(self.random.below(UInt64(2 * half + 1))) - half][Int(place.slot) % 3]
        }
        if profile.clockSpread >= .seconds(3_600) { self.checker.note("clocks_an_hour_apart") }
        if !scenario.steps.isEmpty { self.checker.note("faults") }
        simulation.onStart = { [next = simulation.onStart] place, engine, start in
            next?(place, engine, start)
            self.prepare(place, engine, start)
        }
        simulation.onEvent = { [next = simulation.onEvent] place, event in
            next?(place, event)
            self.handle(event, at: place)
        }
        simulation.onTurn = { [next = simulation.onTurn] place, engine in
            next?(place, engine)
            if let process = self.checker.process(at: place) { self.checker.observe(process, engine) }
        }
        simulation.onSharedSave = { self.noteSave(at: $0) }
        self.writeLater()
    }

    /// Call it before each fault.
    func note(_ fault: Fault) {
        if case .jump(_, let ahead, _) = fault { self.checker.noteClockJump(by: max(ahead, .zero)) }
    }

    /// One for each thing that has happened, including the operator's operations, and the checker's totals.
    func counts(adding operations: [String: Int]) -> [String: Int] {
        for name in operations.keys where name.hasPrefix("operation_") {
            self.checker.note(name)
        }
        return self.checker.counts
    }

    // MARK: Processes

    private func prepare(_ place: NodePlace, _ engine: EngineHandle, _ start: Simulation.Start) {
        if !start.keepsData { self.backups[place.name] = nil }
        let node = Int(place.slot)
        guard !self.profile.released.contains(node), place.life > 1 || !self.profile.upgraded.contains(node) else {
            place.shared.isKept = false
            self.releasedGenerations[place.name, default: []].insert(place.generation)
            return self.checker.note("released_nodes")
        }
        for sickness in place.shared.sicknesses {
            self.checker.note("sick_" + sickness.rawValue.split(separator: "-").joined(separator: "_"))
        }
        guard !place.shared.sicknesses.contains(.foreign) else { return place.shared.directory = .foreign() }
        var backups = self.backups[place.name] ?? []
        // A node without seeds starts first after a full stop.
        let (share, isOld) = (self.profile.backupShare, place.shared.sicknesses.contains(.old))
        if backups.count > 1, isOld || (share > 0 && (start.seeds.isEmpty || self.random.chance(share))) {
            backups.removeLast(1 + self.random.below(backups.count - 1))
            self.backups[place.name] = backups
            self.simulation.tell { "\(place.name) gets an earlier state of its directory" }
        }
        if let damaged = self.damagedDirectory(of: place, from: backups.last?.directory ?? SharedDirectory()) {
            backups.append((damaged, SharedKnowledge(wasIncomplete: true)))
            self.backups[place.name] = backups
        }
        place.shared.directory = backups.last?.directory ?? SharedDirectory()
        let process = SharedProcess(place, knowledge: backups.last?.knowledge ?? SharedKnowledge())
        self.noteAge(of: process, isFirst: start.seeds.isEmpty)
        self.checker.processes[place.name, default: []].append(process)
        engine.onSharedChange = { [unowned process] in process.changes.append($0) }
        place.shared.isWatched = true
        place.watch()
    }

    /// Nil if the directory stays whole.
    private func damagedDirectory(of place: NodePlace, from whole: SharedDirectory) -> SharedDirectory? {
        var directory = whole
        if place.shared.sicknesses.contains(.cutShort) {
            // The store notices the cut, and the node then leaves out marks and purge records.
            directory.records = whole.records.prefix(self.random.below(whole.records.count + 1)).filter {
                $0.group != SharedRecord.groupPrefix
            }
        } else if place.shared.sicknesses.contains(.halfDownloaded), let source = self.random.pick(self.checker.running) {
            directory = source.place.shared.directory
            directory.records.removeAll { _ in self.random.chance(0.5) }
        } else {
            return nil
        }
        return directory
    }

    /// A directory is old if it has a value whose deletion has been purged. The node shows that value until it meets the cluster.
    private func noteAge(of process: SharedProcess, isFirst: Bool) {
        var purged = SharedFloors()
        for other in self.checker.processes.values.compactMap(\.last) {
            for number in other.knowledge.purged.keys {
                purged.raise(to: self.checker.writes[number - 1])
            }
        }
        for write in process.knowledge.floors.all where !write.mayBeGone(at: self.simulation.now) {
            guard let deletion = purged[write.key], deletion.rank > write.rank else { continue }
            self.checker.note(isFirst ? "old_directory_first" : "old_directory_late")
            self.checker.exempt(write, as: "shown_by_an_old_directory")
        }
    }

    private func noteSave(at place: NodePlace) {
        guard let process = self.checker.process(at: place), let engine = place.engine else { return }
        // A leave ends the process before its last turn is over.
        process.changeNumber = nil
        self.checker.observe(process, engine)
        self.backups[place.name, default: []].append((place.shared.directory, process.knowledge))
    }

    private func noteLeave(of process: SharedProcess) {
        guard self.isHandoverCertain else { return }
        for other in self.checker.running where other.place.isJoined && !other.place.isLeaving {
            guard other.place.engine?.member(process.place.name)?.generation == process.generations.last else { continue }
            other.handedOver.raise(to: process.knowledge.floors)
            other.handedOver.raise(to: process.handedOver)
            self.checker.note("checked_handovers")
        }
    }

    // MARK: Writes and receipts

    private func writeLater() {
        guard self.profile.writeInterval > .zero else { return }
        self.simulation.schedule(after: self.random.time(in: .zero...(self.profile.writeInterval * 2))) { _ in
            guard self.isWriting else { return }
            self.writeLater()
            guard let process = self.random.pick(self.checker.running.filter { !$0.place.isFrozen && !$0.place.isLeaving }) else { return }
            self.writeRandomly(at: process)
            // The same key at the same moment elsewhere.
            if self.random.chance(0.1), let key = self.checker.writes.last?.key, let other = self.random.pick(self.checker.running),
                !other.place.isFrozen, !other.place.isLeaving
            {
                self.writeRandomly(key, at: other)
            }
        }
    }

    /// A few keys are written all the time. The others are written so rarely that their deletions last until a purge.
    private func writeRandomly(_ given: DeltaLabel? = nil, at process: SharedProcess) {
        var key = DeltaLabel("k\(self.random.below(self.random.chance(0.3) ? 3 : 40))")
        var size: Int? = self.random.chance(0.03) ? 20_000 : 16
        var timeToLive: Duration?
        switch self.random.below(20) {
        case 0..<5: (key, size) = (self.random.pick(process.shown.keys.sorted()) ?? key, nil)
        case 5: size = nil
        case 6..<9: timeToLive = .milliseconds(50 + self.random.below(10_000))
        case 9..<12 where self.hasSickNodes: timeToLive = .seconds(3_000)
        default: break
        }
        guard let write = self.checker.write(given ?? key, size: size, timeToLive: timeToLive, at: process) else { return }
        if self.random.chance(0.5) { self.askForReceipt(of: write, at: process) }
        self.simulation.settle(process.place)
    }

    /// The id of the call is the number of the write.
    func askForReceipt(of write: SharedWriteFacts, at process: SharedProcess) {
        let call = Call(.sharedReceipt, timeout: .seconds(5), group: SharedChecker.group, key: write.key)
        do {
            try process.place.engine?.call(call, id: UInt64(write.number), now: process.place.clock(self.simulation.now))
        } catch {
            self.checker.report(.receipt, at: process, "the receipt of \(write) was refused: \(error)")
        }
    }

    private func handle(_ event: NodeEvent, at place: NodePlace) {
        guard let process = self.checker.process(at: place) else {
            if case .generation(let generation) = event { self.releasedGenerations[place.name]?.insert(generation) }
            return
        }
        switch event {
        case .generation(let generation): process.generations.append(generation)
        case .left: self.noteLeave(of: process)
        case .call(.answer(let outcome)) where (1..<UInt64(self.checker.writes.count) + 1).contains(outcome.id):
            self.note(outcome, for: self.checker.writes[Int(outcome.id) - 1], at: process)
        default: break
        }
    }

    private func note(_ outcome: CallOutcome, for write: SharedWriteFacts, at writer: SharedProcess) {
        let member = self.checker.processes[outcome.member]?.last { $0.generations.contains(outcome.generation) }
        switch outcome.result {
        case .success:
            guard let member else {
                return self.checker.report(.receipt, at: writer, "\(outcome.member) confirmed \(write), but keeps no shared values")
            }
            write.hasReceipt = true
            self.checker.count("checked_receipts")
            self.checker.require(write, at: member, .receipt, "confirmed")
        case .failure(let error):
            guard error.code == .peerTooOld, self.releasedGenerations[outcome.member]?.contains(outcome.generation) != true else { return }
            self.checker.report(.receipt, at: writer, "reports \(outcome.member)@\(outcome.generation) as too old, which it is not")
        }
    }
}
