// SPDX-License-Identifier: Apache-2.0
// What must hold for shared values once the faults, the operations and the writes are over.

internal import GoferBroke

extension SharedChecker {
    private typealias Failure = (check: SharedCheck, process: SharedProcess, text: String)

    /// Call it once all nodes agree on the members. It lets time pass.
    func checkCalm() {
        // A node that has not joined publishes nothing, so there is no cluster to check.
        guard self.simulation.running.contains(where: \.isJoined), !self.running.isEmpty else { return self.note("no_keeper_left") }
        _ = self.simulation.run(within: FaultScenario.calmBound, step: .milliseconds(500)) { self.unsettled() == nil }
        if self.unsettled() != nil, self.running.contains(where: self.waitsForDeadMember) {
            self.note("purge_waited_for_a_dead_member")
            for process in self.running {
                self.simulation.forgetDepartedMembers(at: process.place)
            }
            _ = self.simulation.run(within: FaultScenario.calmBound, step: .milliseconds(500)) { self.unsettled() == nil }
        }
        if let failure = self.unsettled() { return self.report(failure.check, at: failure.process, failure.text) }
        self.checkSurvival()
    }

    /// Whether the node keeps an outdated value, because a dead member may have its replacement.
    private func waitsForDeadMember(_ process: SharedProcess) -> Bool {
        process.place.engine?.members.contains { $0.status == .dead } == true
            && process.shown.values.contains { shown in self.writes.contains { $0.key == shown.key && $0.rank > shown.rank } }
    }

    /// Every node must show the greatest write that any running node has had, in this process or through its directory.
    private func checkSurvival() {
        var (had, handedOver, all) = (SharedFloors(), SharedFloors(), SharedFloors())
        for process in self.running {
            had.raise(to: process.knowledge.floors)
            handedOver.raise(to: process.handedOver)
        }
        for process in self.running {
            for write in had.all {
                self.require(write, at: process, .loss, "must have, because a running node had it")
            }
            for write in handedOver.all {
                self.require(write, at: process, .loss, "must have, because a member left with it while others stayed")
            }
        }
        for write in self.writes {
            all.raise(to: write)
        }
        for write in all.all {
            self.count("checked_final_keys")
            guard !self.running.contains(where: { $0.knowledge.held.contains(write.number) || $0.knowledge.purged[write.number] != nil })
            else { continue }
            self.exempt(write, as: write.hasReceipt ? "every_holder_gone_after_a_receipt" : "every_holder_gone")
        }
    }

    /// The first thing that has yet to settle.
    private func unsettled() -> Failure? {
        let running = self.running
        guard let first = running.first else { return nil }
        for process in running {
            process.changeNumber = nil
            if let engine = process.place.engine { self.observe(process, engine) }
        }
        let (table, soon) = (Set(first.table), self.simulation.now + FaultScenario.calmBound.positiveMicros)
        for process in running {
            if let record = table.symmetricDifference(process.table).min(by: { $0.key < $1.key }) {
                return (.convergence, process, "differs from \(first.place.name) in \(record.key)")
            }
            if let key = Set(first.shown.keys).symmetricDifference(process.shown.keys).min() {
                return (.convergence, process, "differs from \(first.place.name) in whether \(key) has expired")
            }
            let values = (Array(process.shown.values) + (process.watched ?? [:]).values).filter { $0.mayBeGone(at: soon) }
            if let write = values.min(by: { $0.number < $1.number }) { return (.convergence, process, "\(write) does not expire") }
        }
        // A cluster that a node without the file has founded has the default limit.
        let hasLimit = first.place.engine?.configuration.entries["Cluster.MaxSharedTombstones"] != nil
        if running.count > 1, hasLimit, case let count = table.count(where: { $0.kind == .deletion }), count > self.tombstoneLimit {
            return (.purge, first, "has \(count) deletions, but the limit is \(self.tombstoneLimit)")
        }
        return self.wrongCopies(of: table, among: running) ?? running.lazy.compactMap(self.wrongCost).first
    }

    /// With the checks of copies and purges, this bounds a node's memory by the table.
    private func wrongCost(at process: SharedProcess) -> Failure? {
        guard let engine = process.place.engine, !self.isCutOff(process) else { return nil }
        for member in engine.members where member.status >= .dead {
            let count = engine.sharedCopies(of: member.name).count
            if count > 0 { return (.cost, process, "keeps \(count) copies of \(member.name), which is \(member.status)") }
        }
        return nil
    }

    /// Such a node lets the dead members' copies stand in for its own.
    private func isCutOff(_ process: SharedProcess) -> Bool {
        self.running.count == 1 && process.place.engine?.members.contains { $0.status == .dead } == true
    }

    private func wrongCopies(of table: Set<SharedRecord>, among running: [SharedProcess]) -> Failure? {
        var holders: [SharedRecord: [SharedProcess]] = [:]
        for process in running {
            for copy in process.place.engine?.sharedCopies(of: process.place.name) ?? [] {
                guard table.contains(copy) else { return (.copies, process, "still publishes an obsolete \(copy.kind) of \(copy.key)") }
                holders[copy, default: []].append(process)
            }
        }
        if let process = running.first, self.isCutOff(process), let engine = process.place.engine {
            for copy in engine.members.flatMap({ engine.sharedCopies(of: $0.name) }) {
                holders[copy] = [process]
            }
        }
        func zoneCount(_ processes: [SharedProcess]) -> Int { Set(processes.compactMap { $0.place.configuredTags["zone"] }).count }
        let hasZones = zoneCount(running) > 1
        if hasZones { self.note("two_zones") }
        for record in table.sorted(by: { $0.key < $1.key }) {
            let found = holders[record] ?? []
            guard found.count != min(2, running.count) || (hasZones && zoneCount(found) != 2) else { continue }
            let names = found.map { "\($0.place.name) in \($0.place.configuredTags["zone"] ?? "no zone")" }
            return (.copies, running[0], "\(record.key) is published by \(names), among \(running.count) members that keep shared values")
        }
        return nil
    }
}
