// SPDX-License-Identifier: Apache-2.0
// Component, judges, and the one place that declares a node dead.

extension PhiAccrualDetector {
    // MARK: - Component

    func isInComponent(_ slot: Int32) -> Bool {
        if self.isEverybodyInComponent {
            return self.records[Int(slot)].isLive
        }
        return Int(slot) < self.inComponent.count && self.inComponent[Int(slot)]
    }

    /// Self, and every live member that somebody in the component watches without accusing it.
    ///
    /// Watching is: over a ring edge among the live; for self also over a link; and whoever reached it by a probe lately.
    mutating func computeComponent() {
        self.isComponentStale = false
        self.opinions.removeAll(keepingCapacity: true)
        // Accusations that count make a live member suspect; those of the dead cut nobody off.
        self.isEverybodyInComponent = self.suspects.isEmpty
        if self.isEverybodyInComponent {
            self.componentEpoch += 1
            self.inComponent = []
            self.componentRings = RingSet()
            self.ringEdges = []
        } else {
            self.spreadComponent()
        }
        self.collectOpinions()
    }

    private mutating func spreadComponent() {
        let areRingsAsBefore = !self.ringEdges.isEmpty
        if !areRingsAsBefore, self.liveRings.count > RingPlacement.meshLimit {
            self.ringEdges = self.liveRings.edges(slotCount: self.records.count)
        }
        let members = self.membersOfComponent()
        // Most accusations cut nobody off: then everybody has the judges that it had.
        guard !areRingsAsBefore || members != self.inComponent else { return }
        self.componentEpoch += 1
        self.inComponent = members
        let isWhole = self.liveRings.rings[0].allSatisfy { members[Int($0.slot)] }
        self.componentRings = isWhole ? self.liveRings : self.liveRings.filtered { members[Int($0)] }
    }

    /// What the search for the component needs of a member, in a byte: it visits all of them, in no order that a cache would like.
    private struct Mark: OptionSet {
        let rawValue: UInt8
        /// Live, and not found yet.
        static let open = Mark(rawValue: 1)
        static let accused = Mark(rawValue: 2)
        /// Who has no detector watches nobody.
        static let watches = Mark(rawValue: 4)
        static let watchesOffRings = Mark(rawValue: 8)
    }

    /// By slot. A search from self, breadth first.
    private func membersOfComponent() -> [Bool] {
        let offRings = self.edgesOffRings()
        var marks = self.records.map { ($0.isLive ? Mark.open : Mark()).union($0.hasDetector ? .watches : Mark()) }
        for slot in self.accused.items { marks[Int(slot)].formUnion(.accused) }
        for watcher in offRings.keys { marks[Int(watcher)].formUnion(.watchesOffRings) }
        var found = [self.selfSlot]
        found.reserveCapacity(marks.count)
        marks[Int(self.selfSlot)].subtract(.open)

        @inline(__always)
        func admit(_ slot: Int32, watchedBy watcher: Int32) {
            guard slot >= 0, marks[Int(slot)].contains(.open) else { return }
            if marks[Int(slot)].contains(.accused), self.isAccused(slot, where: { $0.accuser == watcher }) { return }
            marks[Int(slot)].subtract(.open)
            found.append(slot)
        }

        let isMesh = self.liveRings.count <= RingPlacement.meshLimit
        let edges = isMesh ? self.liveRings.rings[0].map(\.slot) : self.ringEdges
        let width = 2 * RingPlacement.ringCount
        var next = 0
        while next < found.count {
            let watcher = found[next]
            next += 1
            guard marks[Int(watcher)].contains(.watches) else { continue }
            for edge in isMesh ? edges.indices : Int(watcher) * width..<(Int(watcher) + 1) * width {
                admit(edges[edge], watchedBy: watcher)
            }
            guard marks[Int(watcher)].contains(.watchesOffRings) else { continue }
            for slot in offRings[watcher] ?? [] {
                admit(slot, watchedBy: watcher)
            }
        }
        var members = Array(repeating: false, count: marks.count)
        for slot in found { members[Int(slot)] = true }
        return members
    }

    /// Whom each watches beside its neighbours: bystanders, whom it reached by a probe, and self whom it has a link to.
    private func edgesOffRings() -> [Int32: [Int32]] {
        var edges = [self.selfSlot: self.linked.items]
        for slot in self.bystanders.items {
            for watcher in self.liveRings.neighbors(of: slot, names: self.names) {
                edges[watcher, default: []].append(slot)
            }
        }
        for slot in self.reached.items {
            guard let detail = self.detail(slot) else { continue }
            if self.details[detail].ownFactAt != nil {
                edges[self.selfSlot, default: []].append(slot)
            }
            if let fact = self.details[detail].helperFact {
                edges[fact.helper, default: []].append(slot)
            }
        }
        return edges
    }

    /// The neighbours of a member in the rings of our component and itself; of one that the others have forgotten, we alone.
    func computeJudges(of slot: Int32) -> [Int32] {
        if let detail = self.detail(slot), self.details[detail].isBuriedElsewhere {
            return [self.selfSlot]
        }
        let rings = self.isEverybodyInComponent ? self.liveRings : self.componentRings
        return rings.neighbors(of: slot, names: self.names)
    }

    mutating func judges(of slot: Int32) -> [Int32] {
        let detail = self.ensureDetail(slot)
        if self.details[detail].judgesEpoch != self.componentEpoch {
            self.details[detail].judges = self.computeJudges(of: slot)
            self.details[detail].judgesEpoch = self.componentEpoch
        }
        return self.details[detail].judges
    }

    func isOursToWatch(_ slot: Int32) -> Bool {
        self.liveRings.neighbors(of: slot, names: self.names).contains(self.selfSlot)
    }

    // MARK: - Opinions we owe

    /// Who is ours to judge: outsiders before they are judged, suspects that others accuse, dead whose accusers may go away.
    private mutating func collectOpinions() {
        self.opinionRound += 1
        if !self.isEverybodyInComponent {
            for slot in self.records.indices where self.records[slot].status == .alive && self.records[slot].isUsed {
                if !self.inComponent[slot] {
                    self.addOpinion(Int32(slot))
                }
            }
        }
        for slot in self.suspects.items {
            self.addOpinion(slot)
        }
        for slot in self.deceased.items {
            self.addOpinion(slot)
        }
    }

    private mutating func addOpinion(_ slot: Int32) {
        guard !self.accusedByUs.contains(slot), self.judges(of: slot).contains(self.selfSlot) else { return }
        self.opinions.append(slot)
        let detail = self.ensureDetail(slot)
        if self.details[detail].opinionRound + 1 != self.opinionRound {
            // Newly ours: dialled at once, however long ago the last check was to be repeated.
            self.hastenCheck(detail)
        }
        self.details[detail].opinionRound = self.opinionRound
    }

    mutating func formOpinions(now: DetectorTime) {
        for slot in self.opinions {
            self.considerOpinion(slot, now: now)
        }
    }

    /// Dials a member that is ours to judge, unless we know already or asked a moment ago.
    mutating func considerOpinion(_ slot: Int32, now: DetectorTime) {
        guard !self.accusedByUs.contains(slot), !self.held.contains(slot) else { return }
        let record = self.records[Int(slot)]
        let detail = self.ensureDetail(slot)
        guard self.details[detail].check == nil, now >= self.details[detail].nextCheckAt else { return }
        switch record.status {
        case .alive:
            if !self.isInComponent(slot) {
                self.requestCheck(slot, .outsider)
            }
        case .suspect:
            // Of a node that can't be dialled its link alone tells: a failed dial would say nothing.
            if self.details[detail].isLinked, !record.isDiallable, self.phi(slot, at: now) < self.settings.phiThreshold {
                return
            }
            if now.micros(since: record.lastLife) > self.timing.probeTimeout || !self.details[detail].isLinked {
                self.requestCheck(slot, .judging)
            }
        case .dead:
            if !self.details[detail].isLinked {
                self.requestCheck(slot, .unconfirmed)
            }
        case .left:
            return
        }
    }

    /// Where others have forgotten a life that lives here, we have missed its end (or they are wrong, and it refutes that as soon as it
    /// hears of it). Nobody else would ever judge it: it is dialled, and our own word decides after the full suspicion time.
    mutating func noteBuried(_ target: String, generation: UInt64, incarnation: UInt64, by teller: String, now: DetectorTime) {
        guard let slot = self.slot(of: target, generation: generation), !self.linked.contains(slot) else { return }
        let record = self.records[Int(slot)]
        guard record.isLive, record.incarnation <= incarnation else { return }
        let detail = self.ensureDetail(slot)
        if !self.details[detail].isBuriedElsewhere {
            self.setBuriedElsewhere(slot, true)
            self.tell(slot, .buriedElsewhere(by: teller), now: now)
        }
        if self.accusedByUs.contains(slot) {
            self.judge(slot, now: now)
        } else if now >= self.details[detail].nextCheckAt, !self.held.contains(slot) {
            self.requestCheck(slot, .forgotten)
        }
    }

    mutating func setBuriedElsewhere(_ slot: Int32, _ isBuried: Bool) {
        guard let detail = self.detail(slot), self.details[detail].isBuriedElsewhere != isBuried else { return }
        self.details[detail].isBuriedElsewhere = isBuried
        // Its judges are others now.
        self.details[detail].judgesEpoch = 0
    }

    // MARK: - Judgement

    /// Suspects whose time may have come; all of them after anything that judges depend on changed.
    mutating func judgeSuspects(now: DetectorTime, isChanged: Bool) {
        if isChanged {
            // An accusation begins to count when its accuser's new life becomes known.
            for slot in self.accused.items where self.records[Int(slot)].status == .alive {
                self.judge(slot, now: now)
            }
        }
        var hasBuriedOutsider = false
        for slot in self.suspects.items {
            let detail = self.ensureDetail(slot)
            let waited = now.micros(since: self.details[detail].suspectSince)
            // Before its time may have come, since a last look takes some of it.
            guard isChanged || waited >= self.timing.suspicionMinimum / 2 else { continue }
            let isOutsider = !self.isComponentStale && !self.isInComponent(slot)
            self.judge(slot, now: now)
            // An outsider was nobody's judge: the rest of the other side of a split need not wait for a tick each.
            if isOutsider, self.records[Int(slot)].status == .dead {
                hasBuriedOutsider = true
                self.isComponentStale = false
            }
        }
        self.isComponentStale = self.isComponentStale || hasBuriedOutsider
    }

    /// Brings the status of a live member in line with the accusations that count.
    mutating func judge(_ slot: Int32, now: DetectorTime) {
        guard self.records[Int(slot)].isLive, slot != self.selfSlot else { return }
        guard self.isAccused(slot) else {
            _ = self.noteAccusingJudges(of: slot, among: [], now: now)
            if self.records[Int(slot)].status == .suspect {
                self.declareAlive(slot, now: now)
            }
            return
        }
        if self.records[Int(slot)].status == .alive {
            let detail = self.ensureDetail(slot)
            self.details[detail].suspectSince = now
            self.declareSuspect(slot, now: now)
        }
        if self.isProvedCrashed(slot, now: now) {
            return
        }
        // Judges follow from the component; while that is out of date the next tick decides.
        guard !self.isComponentStale, !self.isHolding else { return }
        let judges = self.judges(of: slot)
        let accusingCount = self.noteAccusingJudges(of: slot, among: judges, now: now)
        if self.details[self.ensureDetail(slot)].toldJudges.isEmpty {
            self.nameJudges(slot, judges, now: now)
        }
        guard accusingCount * 2 > judges.count else { return }
        let detail = self.ensureDetail(slot)
        let accusing = self.details[detail].standing.filter { $0.judgesSince != nil }
        // Since when as many as make a majority of the present judges have counted: what one or two said alone, while the others were
        // out of reach, adds nothing to the word of those who are back.
        let majoritySince = accusing.compactMap(\.judgesSince).sorted()[judges.count / 2]
        let isOthersWord = !self.accusedByUs.contains(slot) && !accusing.contains { $0.reason == .crashed }
        // Those who are linked to it and were right have had no answer to a dial by now, and accuse it too.
        let isHeardHere = self.isHeard(slot)
        let needsLook =
            isOthersWord
            && (self.isSudden(accusing, judges, since: self.details[detail].suspectSince) || isHeardHere
                || self.isUnsettled(accusing, judges, now: now)
                // Whatever was said before a pause of ours may have been refuted during it.
                || self.lastPauseEnd.map { majoritySince <= $0 } ?? false)
        // It was told of its accusers when it first answered, and has the longest time from then on to refute them.
        let reprieve = self.reprieve(of: slot, since: majoritySince, isLooking: needsLook)
        // Who accuses looks again after a second, through others too, and may take its word back.
        let least = self.timing.suspicionMinimum * 3 / 4
        let standing = max(least, min(Self.refutationTrips * self.trips.slowest, self.timing.suspicionMaximum))
        let needed = self.stretched(self.suspicionTime(accusing: accusing.count, judges: judges.count))
        var due = max(self.details[detail].suspectSince.advanced(by: needed), majoritySince.advanced(by: standing))
        if let reprieve {
            due = max(due, reprieve.advanced(by: self.timing.suspicionMaximum))
        } else if needsLook, !self.hasLookedInVain(slot, since: majoritySince, due: due, now: now) {
            return
        }
        if now >= due {
            self.nameJudges(slot, judges, now: now)
            let reason: DeathReason = judges.count == 1 ? .soleJudge : .majority
            self.declareDead(slot, reason: reason, accusing: accusing.count, judges: judges.count, now: now)
        }
    }

    /// How many accusations of a member count and are made by its judges; it is noted since when each does.
    private mutating func noteAccusingJudges(of slot: Int32, among judges: [Int32], now: DetectorTime) -> Int {
        guard let detail = self.detail(slot) else { return 0 }
        var count = 0
        for place in self.details[detail].standing.indices {
            let accusation = self.details[detail].standing[place]
            let isOfJudge = judges.contains(accusation.accuser) && self.counts(accusation, against: slot)
            count += isOfJudge ? 1 : 0
            if isOfJudge != (accusation.judgesSince != nil) {
                self.details[detail].standing[place].judgesSince = isOfJudge ? now : nil
            }
        }
        return count
    }

    /// Whether a member came back from suspicion or death lately, or it is suspects who make the majority: parts of the cluster may
    /// just have parted or found each other, and what they say of third parties may be as old as their separation.
    private func isUnsettled(_ accusing: [StandingAccusation], _ judges: [Int32], now: DetectorTime) -> Bool {
        let trusted = accusing.count { self.records[Int($0.accuser)].status == .alive }
        guard trusted * 2 > judges.count, let last = self.lastReprieve else { return trusted * 2 <= judges.count }
        return now.micros(since: last) < self.timing.suspicionMaximum
    }

    /// When a member first answered a dial of ours while others' word against it was looked into; nil: not since `begin`.
    private mutating func reprieve(of slot: Int32, since begin: DetectorTime, isLooking: Bool) -> DetectorTime? {
        let detail = self.ensureDetail(slot)
        if let first = self.details[detail].reprievedAt, first >= begin {
            return first
        }
        guard isLooking, let last = self.details[detail].ownFactAt, last >= begin else { return nil }
        self.details[detail].reprievedAt = last
        return last
    }

    /// Whether dials of ours failed shortly before the sentence; where none did, and the sentence is near, they are asked for.
    private mutating func hasLookedInVain(_ slot: Int32, since begin: DetectorTime, due: DetectorTime, now: DetectorTime) -> Bool {
        let detail = self.ensureDetail(slot)
        let lead = self.stretched(self.probeTimeout(slot, .lastLook) + self.timing.probeTimeout)
        let start = max(begin, due.advanced(by: -lead))
        if let at = self.details[detail].vainLookAt, at >= start {
            return true
        }
        if now >= start, !self.held.contains(slot) {
            self.requestCheck(slot, .lastLook)
        }
        return false
    }

    /// Round trips that a refutation has time for, of the slowest that were seen lately: where packets are lost, words take seconds.
    static var refutationTrips: Int64 { 8 }

    /// A majority that was there at one stroke: the alarms of several judges are apart from each other, and judges who dial on another's
    /// word take `ProbeTimeout` for that, but where a host refuses.
    ///
    /// After a split has healed, the other side's accusations arrive all at once, and old. However long they have stood there, the
    /// accused hears of them only now, and must have the time to refute: where it is others' word alone, a last look finds out.
    private func isSudden(_ accusing: [StandingAccusation], _ judges: [Int32], since begin: DetectorTime) -> Bool {
        let last = accusing.map(\.since).sorted()[judges.count / 2]
        return judges.count > 1 && last.micros(since: begin) < self.timing.probeTimeout / 15
    }

    /// Puts who decides into the story, unless it says so already.
    private mutating func nameJudges(_ slot: Int32, _ judges: [Int32], now: DetectorTime) {
        let detail = self.ensureDetail(slot)
        guard self.details[detail].toldJudges != judges else { return }
        self.details[detail].toldJudges = judges
        self.tell(slot, .judges(judges.map { self.names[Int($0)] }), now: now)
    }

    /// Reset and refused at a majority of all judges that are not dead: proof, whatever the component. Not to who hears it over a link:
    /// what stands between it and the others may have restarted, and not the node.
    private mutating func isProvedCrashed(_ slot: Int32, now: DetectorTime) -> Bool {
        guard self.isAccused(slot, where: { $0.reason == .crashed }), !self.isHeard(slot) else { return false }
        let judges = self.liveRings.neighbors(of: slot, names: self.names)
        let crashed = self.countingAccusations(of: slot).count { $0.reason == .crashed && judges.contains($0.accuser) }
        guard crashed * 2 > judges.count else { return false }
        self.declareDead(slot, reason: .crashed, accusing: crashed, judges: judges.count, now: now)
        return true
    }

    /// Whether there is a link to it that has not fallen silent.
    private func isHeard(_ slot: Int32) -> Bool {
        guard let detail = self.detail(slot) else { return false }
        return self.details[detail].isLinked && !self.details[detail].isInPhiAlarm
    }

    /// Evidence of life of a suspect or dead member: the dead come back unless the judges' majority still stands, which only
    /// their own refutation or retraction ends.
    mutating func reconsider(_ slot: Int32, now: DetectorTime) {
        guard self.records[Int(slot)].status == .dead else {
            self.judge(slot, now: now)
            return
        }
        if self.isComponentStale {
            // When a large split heals evidence comes by the thousand, and each takes all members to weigh.
            guard self.weighingsLeft > 0 else {
                self.toReconsider.insert(slot)
                return
            }
            self.weighingsLeft -= 1
            self.computeComponent()
        }
        self.weigh(slot, now: now)
    }

    /// Those for whom there was no time, with the component of this tick.
    mutating func reconsiderLate(now: DetectorTime) {
        for slot in self.toReconsider.items {
            self.toReconsider.remove(slot)
            if self.records[Int(slot)].status == .dead {
                self.weigh(slot, now: now)
            }
        }
    }

    private mutating func weigh(_ slot: Int32, now: DetectorTime) {
        let accusers = self.countingAccusations(of: slot)
        let judges = self.judges(of: slot)
        let accusing = accusers.count { judges.contains($0.accuser) }
        if accusing * 2 > judges.count {
            return
        }
        if accusers.isEmpty {
            self.declareAlive(slot, now: now)
        } else {
            let detail = self.ensureDetail(slot)
            self.details[detail].suspectSince = now
            self.noteRevival(from: .dead)
            self.declareSuspect(slot, now: now)
        }
    }

    mutating func noteRevival(from before: MemberStatus) {
        self.statistics.deathsTakenBack += before == .dead ? 1 : 0
    }

    /// Whether an accusation counts against a member for which `isMeant` holds.
    private func isAccused(_ slot: Int32, where isMeant: (StandingAccusation) -> Bool = { _ in true }) -> Bool {
        guard let detail = self.detail(slot) else { return false }
        return self.details[detail].standing.contains { isMeant($0) && self.counts($0, against: slot) }
    }

    func countingAccusations(of slot: Int32) -> [StandingAccusation] {
        guard let detail = self.detail(slot) else { return [] }
        return self.details[detail].standing.filter { self.counts($0, against: slot) }
    }

    /// Lifeguard: from the maximum, when one judge accuses, to the minimum, shrinking with the logarithm of the confirmations. A
    /// single judge has nobody to confirm it and waits the maximum.
    func suspicionTime(accusing: Int, judges: Int) -> Int64 {
        let expected = min(self.settings.suspicionConfirmations, judges - 1)
        guard expected > 0 else { return self.timing.suspicionMaximum }
        let confirmations = min(max(accusing - 1, 0), expected)
        let share = Mathematics.ln(Double(confirmations + 1)) / Mathematics.ln(Double(expected + 1))
        let span = Double(self.timing.suspicionMaximum - self.timing.suspicionMinimum)
        return self.timing.suspicionMaximum - Int64(span * min(share, 1))
    }

    // MARK: - Declarations

    private mutating func declareSuspect(_ slot: Int32, now: DetectorTime) {
        self.setStatus(slot, .suspect)
        self.statistics.suspicions += 1
        self.details[self.ensureDetail(slot)].toldJudges = []
        self.tell(slot, .suspected, now: now)
        let record = self.records[Int(slot)]
        self.actions.append(
            .declareSuspect(target: self.names[Int(slot)], generation: record.generation, incarnation: record.incarnation)
        )
    }

    private mutating func declareAlive(_ slot: Int32, now: DetectorTime) {
        self.noteRevival(from: self.records[Int(slot)].status)
        self.setStatus(slot, .alive)
        let detail = self.ensureDetail(slot)
        self.details[detail].backoff = 0
        self.tell(slot, .declaredAlive, now: now)
        let record = self.records[Int(slot)]
        self.actions.append(
            .declareAlive(target: self.names[Int(slot)], generation: record.generation, incarnation: record.incarnation)
        )
    }

    /// The one place where a node is declared dead.
    mutating func declareDead(_ slot: Int32, reason: DeathReason, accusing: Int, judges: Int, now: DetectorTime) {
        let record = self.records[Int(slot)]
        guard record.isLive, slot != self.selfSlot else { return }
        self.cancelCheck(slot)
        self.forgetReachability(slot)
        self.setStatus(slot, .dead)
        self.statistics.deaths += 1
        let detail = self.ensureDetail(slot)
        if let place = self.ownAccusation(detail) {
            self.details[detail].standing[place].hasVerdict = true
        }
        self.tell(slot, .declaredDead(reason, accusing: accusing, judges: judges), now: now)
        self.actions.append(
            .declareDead(
                target: self.names[Int(slot)],
                generation: record.generation,
                incarnation: record.incarnation,
                reason: reason
            )
        )
    }
}
