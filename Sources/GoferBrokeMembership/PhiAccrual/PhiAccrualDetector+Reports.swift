// SPDX-License-Identifier: Apache-2.0
// Keeps the suspicion reports, this node's and those of other members, and says which of them count.

extension PhiAccrualDetector {
    /// Bounds the memory for reports that name unknown members. A joining node gets those records within one exchange.
    static let earlyReportLimit = 1_024

    // MARK: - Which reports count

    /// A report counts while its reporter is live, and neither the reporter nor the member has restarted, and the member has not
    /// refuted it. It may name an incarnation that has not arrived here yet.
    private func counts(_ report: Report, against slot: Slot) -> Bool {
        let target = self.table[slot]
        let reporter = self.table[report.reporter]
        return report.generation == target.generation
            && report.incarnation >= target.incarnation
            && report.reporterGeneration == reporter.generation
            && reporter.isLive
    }

    func isReported(_ slot: Slot, where isMeant: (Report) -> Bool = { _ in true }) -> Bool {
        self.reports[slot]?.contains { isMeant($0) && self.counts($0, against: slot) } ?? false
    }

    func countingReports(of slot: Slot) -> [Report] {
        self.reports[slot]?.filter { self.counts($0, against: slot) } ?? []
    }

    /// A vote is a report that counts and comes from one of the member's observers.
    private func isVote(_ report: Report, on slot: Slot, observers: [Slot]) -> Bool {
        observers.contains(report.reporter) && self.counts(report, against: slot)
    }

    func countVotes(on slot: Slot, observers: [Slot]) -> Int {
        self.reports[slot]?.count { self.isVote($0, on: slot, observers: observers) } ?? 0
    }

    /// Notes which reports have begun or ceased to be votes.
    mutating func updateVotes(on slot: Slot, observers: [Slot]) {
        for (place, report) in (self.reports[slot] ?? []).enumerated() {
            let isVote = self.isVote(report, on: slot, observers: observers)
            if isVote != (report.voteSince != nil) {
                self.reports[slot]?[place].voteSince = isVote ? self.now : nil
            }
        }
    }

    // MARK: - This node's reports

    /// Publishes a report. One that exists already changes only to a crash report, which says more.
    mutating func report(_ slot: Slot, reason: AccusationReason) {
        let record = self.table[slot]
        assert(record.status != .left)
        if let place = self.placeOfReport(of: slot, by: .own) {
            guard reason == .crashed, self.reports[slot]?[place].reason != .crashed else { return }
            self.reports[slot]?[place].reason = .crashed
        } else {
            let report = Report(
                reporter: .own,
                reporterGeneration: self.table[.own].generation,
                generation: record.generation,
                incarnation: record.incarnation,
                reason: reason,
                hasVerdict: false,
                arrivedAt: self.now
            )
            self.add(report, of: slot)
            self.reportedByUs.insert(slot)
            self.forgetDetour(to: slot)
        }
        self.publishOwnReport(of: slot)
        self.component.isStale = true
        self.record(.accusedByUs(reason), of: slot)
        self.review(slot)
    }

    mutating func retractOwnReport(of slot: Slot) {
        self.removeReports(of: slot) { $0.reporter == .own }
    }

    /// A new generation of this node starts without deltas.
    mutating func republishOwnReports() {
        for slot in self.reportedByUs.items {
            guard let place = self.placeOfReport(of: slot, by: .own) else { continue }
            self.reports[slot]?[place].reporterGeneration = self.table[.own].generation
            self.publishOwnReport(of: slot)
        }
    }

    private mutating func publishOwnReport(of slot: Slot) {
        guard let report = self.reports[slot]?.first(where: { $0.reporter == .own }) else { return }
        self.statistics.accusations += 1
        self.actions.append(
            .accuse(
                target: self.table.name(of: slot),
                generation: report.generation,
                incarnation: report.incarnation,
                reason: report.reason
            )
        )
    }

    // MARK: - Other members' reports

    mutating func noteReport(_ accusation: Accusation) {
        guard let slot = self.table.slot(of: accusation.target), let reporter = self.table.slot(of: accusation.accuser) else {
            self.keepEarlyReport(accusation)
            return
        }
        guard reporter != .own else {
            // A detector that this one has replaced published it.
            if !self.reportedByUs.contains(slot) {
                self.actions.append(.retract(target: accusation.target))
            }
            return
        }
        let report = Report(accusation, reporter: reporter, arrivedAt: self.now)
        let previous = self.reports[slot]?.first { $0.reporter == reporter }
        let newestGeneration = max(self.table[reporter].generation, previous?.reporterGeneration ?? 0)
        guard slot != .own, report.reporterGeneration >= newestGeneration, !report.isOutdated(for: self.table[slot]) else { return }

        self.store(report, of: slot)
        let isNew = previous?.saysTheSame(as: report) != true
        if isNew {
            self.record(.accused(by: accusation.accuser, reason: report.reason), of: slot)
            self.doubtDetours(through: reporter)
        }
        if report.hasVerdict, isNew || previous?.hasVerdict == false {
            self.record(.verdict(by: accusation.accuser), of: slot)
        }
        self.review(slot)
        if isNew, self.table[slot].status == .suspect, self.liveNeighbours(of: slot).contains(.own) {
            // Confirming it now, and not at the next tick, shortens every detection.
            self.shortenBackoff(slot)
            self.confirmDoubt(slot)
        }
    }

    mutating func noteRetraction(by reporterName: String, of target: String) {
        self.dropEarlyReport(by: reporterName, of: target)
        guard let slot = self.table.slot(of: target), let reporter = self.table.peer(reporterName) else { return }
        guard self.placeOfReport(of: slot, by: reporter) != nil else { return }
        // A reporter retracts when it hears the member. A report that no longer counted may be deleted for other reasons.
        let isSignOfLife = self.isReported(slot) { $0.reporter == reporter }
        self.record(.retracted(by: reporterName), of: slot)
        self.removeReports(of: slot) { $0.reporter == reporter }
        if isSignOfLife {
            self.reviewAfterSignOfLife(slot)
        } else {
            self.review(slot)
        }
    }

    /// The engine refutes the report. For the detector, it is a sign that this node is slow or badly connected.
    mutating func noteReportAgainstSelf(by reporterName: String) {
        self.health.wasDoubted(now: self.now)
        if let reporter = self.table.slot(of: reporterName) {
            self.record(.accusedUs, of: reporter)
        }
    }

    // MARK: - Storage

    private func placeOfReport(of slot: Slot, by reporter: Slot) -> Int? {
        self.reports[slot]?.firstIndex { $0.reporter == reporter }
    }

    private mutating func add(_ report: Report, of slot: Slot) {
        if self.reports.contains(slot) {
            self.reports[slot]?.append(report)
        } else {
            self.reports[slot] = [report]
        }
    }

    /// Replaces the reporter's previous report, and keeps those of its times that still apply.
    private mutating func store(_ new: Report, of slot: Slot) {
        self.component.isStale = true
        guard let place = self.placeOfReport(of: slot, by: new.reporter), let previous = self.reports[slot]?[place] else {
            self.add(new, of: slot)
            return
        }
        var report = new
        if previous.saysTheSame(as: new) {
            report.arrivedAt = previous.arrivedAt
        }
        if previous.generation == new.generation {
            report.voteSince = previous.voteSince
        }
        self.reports[slot]?[place] = report
    }

    mutating func dropOutdatedReports(of slot: Slot) {
        let record = self.table[slot]
        self.removeReports(of: slot) { $0.isOutdated(for: record) }
    }

    mutating func dropOutdatedReports(by reporter: Slot) {
        let generation = self.table[reporter].generation
        for slot in self.reports.slots {
            self.removeReports(of: slot) { $0.reporter == reporter && $0.reporterGeneration < generation }
        }
    }

    mutating func forgetReports(ofAndBy member: Slot) {
        // This node does not retract its report. Nodes that still know the member would take that as a sign of life.
        self.reports[member] = nil
        self.reportedByUs.remove(member)
        for slot in self.reports.slots {
            self.removeReports(of: slot) { $0.reporter == member }
        }
        // If the member returns, no retraction will come for the reports that it has deleted meanwhile.
        let name = NameKey(self.table.name(of: member))
        self.earlyReports.removeAll { NameKey($0.accuser) == name }
    }

    /// Retracts this node's report if it is among them. The caller reviews the member afterwards.
    private mutating func removeReports(of slot: Slot, where isRemoved: (Report) -> Bool) {
        guard let before = self.reports[slot], before.contains(where: isRemoved) else { return }
        let remaining = before.filter { !isRemoved($0) }
        self.reports[slot] = remaining.isEmpty ? nil : remaining
        self.component.isStale = true
        if self.reportedByUs.contains(slot), self.placeOfReport(of: slot, by: .own) == nil {
            self.reportedByUs.remove(slot)
            self.statistics.retractions += 1
            self.actions.append(.retract(target: self.table.name(of: slot)))
        }
    }

    // MARK: - Reports that name unknown members

    private mutating func keepEarlyReport(_ accusation: Accusation) {
        self.dropEarlyReport(by: accusation.accuser, of: accusation.target)
        if self.earlyReports.count >= Self.earlyReportLimit {
            self.earlyReports.removeFirst()
        }
        self.earlyReports.append(accusation)
    }

    private mutating func dropEarlyReport(by reporter: String, of target: String) {
        self.earlyReports.removeAll { NameKey($0.accuser) == NameKey(reporter) && NameKey($0.target) == NameKey(target) }
    }

    mutating func adoptEarlyReports() {
        var ready: [Accusation] = []
        var waiting: [Accusation] = []
        for accusation in self.earlyReports {
            if self.table.slot(of: accusation.target) != nil, self.table.slot(of: accusation.accuser) != nil {
                ready.append(accusation)
            } else {
                waiting.append(accusation)
            }
        }
        self.earlyReports = waiting
        for accusation in ready {
            self.noteReport(accusation)
        }
    }
}

extension Report {
    fileprivate init(_ accusation: Accusation, reporter: Slot, arrivedAt: DetectorTime) {
        self.init(
            reporter: reporter,
            reporterGeneration: accusation.accuserGeneration,
            generation: accusation.generation,
            incarnation: accusation.incarnation,
            reason: accusation.reason,
            hasVerdict: accusation.hasVerdict,
            arrivedAt: arrivedAt
        )
    }

    /// Whether the member has restarted or refuted since, so that the report can never count again.
    fileprivate func isOutdated(for target: MemberRecord) -> Bool {
        (self.generation, self.incarnation) < (target.generation, target.incarnation)
    }

    fileprivate func saysTheSame(as other: Report) -> Bool {
        self.generation == other.generation && self.incarnation == other.incarnation && self.reason == other.reason
    }
}
