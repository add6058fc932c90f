// SPDX-License-Identifier: Apache-2.0
// Decides from the observers' suspicion reports whether a member is alive, suspect or dead.

extension PhiAccrualDetector {
    /// Suspects whose time may have come; all of them after anything that judges depend on changed.
    mutating func judgeSuspects(now: DetectorTime, isChanged: Bool) {
        if isChanged {
            // An accusation begins to count when its accuser's new life becomes known.
            for slot in self.accused.items where self.records[Int(slot)].status == .alive {
                self.judge(slot, now: now)
            }
        }
        var hasDeclaredDeath = false
        for slot in self.suspects.items {
            let detail = self.ensureDetail(slot)
            let waited = now.micros(since: self.details[detail].suspectSince)
            // Before its time may have come, since a last look takes some of it.
            guard isChanged || waited >= self.timing.suspicionMinimum / 2 else { continue }
            let wasCurrent = !self.isComponentStale
            self.judge(slot, now: now)
            // One component serves the whole tick, or members that failed together would wait for a tick each.
            if wasCurrent, self.records[Int(slot)].status == .dead {
                hasDeclaredDeath = true
                self.isComponentStale = false
            }
        }
        self.isComponentStale = self.isComponentStale || hasDeclaredDeath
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
        if self.settings.isFastCrashDetectionOn, self.isProvedCrashed(slot, now: now) {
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
        if judges == [self.selfSlot], self.details[detail].backoff >= self.timing.suspicionMaximum {
            // Earlier checks raised the backoff to the whole suspicion time, so the only observer would decide without a recheck.
            self.hastenCheck(detail)
        }
        let accusing = self.details[detail].standing.filter { $0.judgesSince != nil }
        // Since when as many as make a majority of the present judges have counted: what one or two said alone, while the others were
        // out of reach, adds nothing to the word of those who are back.
        let majoritySince = accusing.compactMap(\.judgesSince).sorted()[judges.count / 2]
        let hasCrashReport = self.settings.isFastCrashDetectionOn && accusing.contains { $0.reason == .crashed }
        let isOthersWord = !self.accusedByUs.contains(slot) && !hasCrashReport
        // Those who are linked to it and were right have had no answer to a dial by now, and accuse it too.
        let isHeardHere = self.isHeard(slot)
        let needsLook =
            isOthersWord
            && (self.isSudden(accusing, judges, since: self.details[detail].suspectSince) || isHeardHere
                || self.isUnsettled(accusing, judges, now: now) || majoritySince < self.outdatedBefore)
        let hasAnswered = self.reprieve(of: slot, since: majoritySince, isLooking: needsLook) != nil
        // Who accuses looks again after a second, through others too, and may take its word back.
        let least = self.timing.suspicionMinimum * 3 / 4
        let standing = max(least, min(Self.refutationTrips * self.trips.slowest, self.timing.suspicionMaximum))
        // An observer that does not accuse probably reaches the member, and the refutation may have only that path.
        let isDisputed = accusing.count < judges.count && !hasCrashReport && self.isNetworkUnreliable(now: now)
        let needed = self.stretched(self.suspicionTime(accusing: isDisputed ? 1 : accusing.count, judges: judges.count))
        var due = max(self.details[detail].suspectSince.advanced(by: needed), majoritySince.advanced(by: standing))
        if hasAnswered {
            // Its refutation can be stuck behind lost packets, so each sign of life starts the longest timeout again.
            due = max(due, self.details[detail].heardAt.advanced(by: self.timing.suspicionMaximum))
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

    /// Whether a heartbeat was late, or a suspicion proved false, a short time ago.
    private func isNetworkUnreliable(now: DetectorTime) -> Bool {
        if now < self.lenientUntil { return true }
        guard let last = self.lastReprieve else { return false }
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
    func isAccused(_ slot: Int32, where isMeant: (StandingAccusation) -> Bool = { _ in true }) -> Bool {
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
}
