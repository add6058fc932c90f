// SPDX-License-Identifier: Apache-2.0
// Shows the detector's state to its caller.

extension PhiAccrualDetector {
    /// How suspicious the silence of `name` is at `now`. It is 0 if the member is unknown or has no link.
    public func phi(of name: String, at now: DetectorTime) -> Double {
        self.table.peer(name).map { self.phi($0, at: now) } ?? 0
    }

    /// All known members except this node, ordered by the bytes of their names.
    public func members(at now: DetectorTime) -> [MemberReport] {
        self.sortedByName(self.peers).map { self.describe($0, at: now) }
    }

    /// One member, or nil if it is unknown or this node.
    public func member(_ name: String, at now: DetectorTime) -> MemberReport? {
        self.table.peer(name).map { self.describe($0, at: now) }
    }

    /// A member's status, or nil if it is unknown or this node.
    public func status(of name: String) -> MemberStatus? {
        self.table.peer(name).map { self.table[$0].status }
    }

    /// The history of a member, oldest first. It is empty if the member is unknown.
    public func story(of name: String) -> [StoryEntry] {
        self.table.slot(of: name).map { self.table[detail: $0].history.entries } ?? []
    }

    /// The recently answered probes, ordered by the bytes of their targets' names.
    public var reachability: [ReachabilityFact] {
        var facts: [ReachabilityFact] = []
        for slot in self.sortedByName(self.answers.slots) {
            let target = self.table.name(of: slot)
            let generation = self.table[slot].generation
            if let time = self.answers[slot]?.toThisNode {
                facts.append(ReachabilityFact(observer: nil, target: target, generation: generation, time: time))
            }
            if let (helper, time) = self.answers[slot]?.toHelper {
                facts.append(ReachabilityFact(observer: self.table.name(of: helper), target: target, generation: generation, time: time))
            }
        }
        return facts
    }

    /// The names of all known members except this node, ordered by their bytes.
    public var memberNames: [String] {
        self.sortedNames(self.peers)
    }

    /// All suspicion reports of other members, including those that do not count now, in no particular order.
    public var accusationsOfOthers: [Accusation] {
        var found = self.earlyReports
        for slot in self.reports.slots {
            for report in self.reports[slot] ?? [] where report.reporter != .own {
                found.append(
                    Accusation(
                        accuser: self.table.name(of: report.reporter),
                        accuserGeneration: report.reporterGeneration,
                        target: self.table.name(of: slot),
                        generation: report.generation,
                        incarnation: report.incarnation,
                        reason: report.reason,
                        hasVerdict: report.hasVerdict
                    )
                )
            }
        }
        return found
    }

    private var peers: [Slot] {
        self.table.slots.filter { $0 != .own && self.table.isUsed($0) }
    }

    private func describe(_ slot: Slot, at now: DetectorTime) -> MemberReport {
        let record = self.table[slot]
        let reports = self.countingReports(of: slot)
        let neighbours = self.liveNeighbours(of: slot)
        let neighbourNames = self.sortedNames(neighbours)
        let observers = self.computeObservers(of: slot)
        return MemberReport(
            name: self.table.name(of: slot),
            generation: record.generation,
            incarnation: record.incarnation,
            status: record.status,
            phi: self.phi(slot, at: now),
            roundTrip: self.links[slot]?.roundTrip,
            isLinked: self.links.contains(slot),
            hasDetector: record.hasDetector,
            isDiallable: record.isDiallable,
            accusers: self.sortedNames(reports.map(\.reporter)),
            reasons: AccusationReason.allCases.filter { reason in reports.contains { $0.reason == reason } },
            monitors: neighbourNames,
            judges: observers == neighbours ? neighbourNames : self.sortedNames(observers)
        )
    }

    private func sortedByName(_ slots: [Slot]) -> [Slot] {
        slots.sorted { self.table.name(of: $0).precedesByBytes(self.table.name(of: $1)) }
    }

    private func sortedNames(_ slots: [Slot]) -> [String] {
        slots.map(self.table.name).sorted { $0.precedesByBytes($1) }
    }
}
