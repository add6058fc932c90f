// SPDX-License-Identifier: Apache-2.0
// Decides which members to probe, and what the results mean. +Rounds runs the probes.

extension PhiAccrualDetector {
    /// The first repeated probe comes before a majority can have decided, so that its reporter can still retract.
    static let shortestBackoff: Microseconds = 1_000_000
    /// A suspect that has recovered is found within this time, even if it has no link.
    private static let longestBackoff: Microseconds = 10_000_000
    /// In a mesh the engine dials a peer back at once. This dial follows if that one has timed out.
    private static let firstVerificationPause: Microseconds = 500_000
    /// On rings the engine delays its own dial back, which usually makes this one unnecessary.
    private static let firstVerificationPauseOnRings: Microseconds = 4_000_000
    /// A peer behind NAT never answers, so the attempts become rare.
    private static let longestVerificationPause: Microseconds = 300_000_000

    // MARK: - When to probe

    /// Silence or a lost link may be the fault of one path. So this node reports a member only after a probe round has failed. The
    /// first reporter also asks helpers, and those that confirm its report only dial.
    mutating func probeBeforeReporting(_ slot: Slot, _ cause: ProbeCause) {
        if !self.reportedByUs.contains(slot) {
            self.requestRound(slot, cause)
        }
    }

    mutating func probeAfterLostLink(_ slot: Slot, hasHungUp: Bool) {
        guard self.table[slot].isLive else { return }
        self.table[detail: slot].hasHungUp = hasHungUp
        // A timeout adds nothing to dials that are under way, or to a report. After a hang-up, only new dials can show a crash.
        let isDialling = (self.rounds[slot]?.running?.dialsPending ?? 0) > 0
        guard hasHungUp || !(isDialling || self.reportedByUs.contains(slot)) else { return }
        self.rounds[slot] = nil
        self.requestRound(slot, .linkLost)
    }

    mutating func confirmDoubts() {
        for slot in self.component.doubted {
            self.confirmDoubt(slot)
        }
    }

    /// An observer does not repeat the reports of others. It probes each member that is in doubt, and reports it only if that fails too.
    mutating func confirmDoubt(_ slot: Slot) {
        guard self.isBackoffOver(slot), let cause = self.doubt(about: slot) else { return }
        self.probeBeforeReporting(slot, cause)
    }

    private func doubt(about slot: Slot) -> ProbeCause? {
        let record = self.table[slot]
        let isLinked = self.links.contains(slot)
        switch record.state {
        case .alive:
            // Its usual observers are out of reach too, so their reports would never arrive.
            return self.isInComponent(slot) ? nil : .outsideComponent
        case .suspect:
            return isLinked && self.linkShowsLife(slot) ? nil : .reportedByOthers
        case .dead:
            // The first reporters may leave, and nodes that join later need reports from live observers.
            return isLinked ? nil : .unconfirmedDeath
        case .left, .forgotten:
            return nil
        }
    }

    /// Bytes that have just arrived say as much as an answer would. If the member cannot be dialled, a failed dial would say nothing, so
    /// its link decides.
    private func linkShowsLife(_ slot: Slot) -> Bool {
        let record = self.table[slot]
        let wasJustHeard = self.now.micros(since: record.silentSince) <= self.timing.probeTimeout
        return wasJustHeard || (!record.isDiallable && self.phi(slot, at: self.now) < self.settings.phiThreshold)
    }

    /// A suspect may recover without having a link to this node. So a reporter keeps probing it, also through the observers that do not
    /// report it. A majority that is cut off from the member then retracts. The engine redials the dead.
    mutating func reprobeReported() {
        for slot in self.reportedByUs.items where self.table[slot].status == .suspect && self.isBackoffOver(slot) {
            self.requestRound(slot, .recovery)
        }
    }

    /// A refused dial shows a crash only at an address that has answered before. So a neighbour that has dialled this node is dialled
    /// back, until it answers once.
    mutating func verifyAddress(_ slot: Slot) {
        guard let verification = self.links[slot]?.verification, self.now >= verification.until else { return }
        guard !self.isOverloaded, self.roundQueue.takeRoutineToken() else { return }
        let pause = min(4 * verification.pause, Self.longestVerificationPause)
        self.links[slot]?.verification = Backoff(pause: pause, until: self.now.advanced(by: pause))
        self.dial(slot, timeout: self.dialTimeout(slot, isPatient: false))
    }

    var firstVerification: Backoff {
        let isMesh = self.table.slots.count <= RingPlacement.meshLimit
        let wait = isMesh ? Self.firstVerificationPause : Self.firstVerificationPauseOnRings
        return Backoff(pause: Self.firstVerificationPause, until: self.now.advanced(by: wait))
    }

    /// The cluster map says that others have forgotten this member. See `isSoleObserver`.
    mutating func noteForgottenElsewhere(_ slot: Slot, incarnation: UInt64, by source: String) {
        let record = self.table[slot]
        guard record.isLive, record.incarnation <= incarnation, !self.links.contains(slot) else { return }
        if !self.isSoleObserver(of: slot) {
            self.setForgottenElsewhere(slot, true)
            self.record(.buriedElsewhere(by: source), of: slot)
        }
        if self.reportedByUs.contains(slot) {
            self.review(slot)
        } else if self.isBackoffOver(slot) {
            self.requestRound(slot, .forgottenByOthers)
        }
    }

    // MARK: - What a result means

    mutating func noteProbeResult(_ slot: Slot, helper helperName: String?, outcome: ProbeOutcome, duration: Duration?) {
        if helperName == nil, let duration {
            self.table[detail: slot].answerTime = Self.boundedAnswerTime(duration)
        }
        guard self.table[slot].status != .left else { return }
        self.record(.probed(helper: helperName, outcome: outcome), of: slot)
        if outcome == .answered {
            self.statistics.probesAnswered += 1
        }
        guard let helperName else {
            self.noteDialResult(slot, outcome)
            return
        }
        if let helper = self.table.peer(helperName) {
            self.noteHelperResult(slot, helper: helper, outcome)
        }
    }

    private mutating func noteDialResult(_ slot: Slot, _ outcome: ProbeOutcome) {
        switch outcome {
        case .answered:
            self.health.succeeded(now: self.now)
            self.table[slot].isDiallable = true
            self.noteAnswer(from: slot, helper: nil)
        case .newerGeneration(let generation):
            guard self.isSuperseded(slot, by: generation) else { return }
            self.endRunningRound(slot)
            if self.table[slot].isLive {
                self.declareDead(slot, Death(reason: .superseded))
            }
        case .refused, .otherIdentity:
            guard self.refusalShowsCrash(slot) else {
                self.noteFailedDial(slot)
                return
            }
            self.endRound(slot)
            self.report(slot, reason: .crashed)
        case .unreachable:
            self.noteFailedDial(slot)
        }
    }

    /// Two generations of one name do not run at one address. This holds only for this node's own dials, or one faulty helper could kill
    /// any member.
    private func isSuperseded(_ slot: Slot, by generation: UInt64) -> Bool {
        generation > self.table[slot].generation
    }

    /// When a process ends, its host closes its links and refuses connections at its address. Helpers could add nothing to that.
    ///
    /// An observer that replaces a dead one has no link to lose, so it confirms another observer's crash report. Otherwise a member that
    /// dies together with half of its observers could never have a majority of crash reports.
    private func refusalShowsCrash(_ slot: Slot) -> Bool {
        let record = self.table[slot]
        guard self.settings.isFastCrashDetectionOn, record.isLive, !self.links.contains(slot) else { return false }
        guard !self.isReported(slot, where: { $0.reporter == .own && $0.reason == .crashed }) else { return false }
        if self.table[detail: slot].hasHungUp, record.isDiallable {
            return true
        }
        let observers = self.liveNeighbours(of: slot)
        let hasCrashReport = self.isReported(slot) { $0.reason == .crashed && observers.contains($0.reporter) }
        return hasCrashReport && observers.contains(.own)
    }

    private mutating func noteHelperResult(_ slot: Slot, helper: Slot, _ outcome: ProbeOutcome) {
        guard outcome == .answered else {
            self.table[detail: helper].doubtedAt = self.now
            self.noteFailedHelper(slot, helper: helper)
            return
        }
        self.noteDetour(to: slot, through: helper)
        let hasFailedToReach = self.rounds[slot]?.running?.hasFailedDial ?? self.reportedByUs.contains(slot)
        if hasFailedToReach {
            self.health.wasDoubted(now: self.now)
        }
        if self.rounds.contains(slot) {
            self.growPatience(slot)
        }
        self.noteAnswer(from: slot, helper: helper)
    }

    private mutating func noteAnswer(from slot: Slot, helper: Slot?) {
        var answers = self.answers[slot] ?? RecentAnswers()
        if let helper {
            answers.toHelper = (helper, self.now)
        } else {
            answers.toThisNode = self.now
        }
        self.answers[slot] = answers
        if !self.isInComponent(slot) {
            self.component.isStale = true
        }
        self.endRunningRound(slot)
        self.acceptSignOfLife(slot)
    }

    /// No probe of the round was answered.
    mutating func noteFailedRound(_ slot: Slot, _ round: ProbeRound) {
        self.rounds[slot] = nil
        // If the report that caused a round of recovery is gone, the member has refuted it, which is newer than these dials.
        if self.reportedByUs.contains(slot) || round.cause == .recovery {
            self.endRound(slot)
        } else if round.repeatsLeft > 0 {
            self.startRound(slot, round.cause, repeatsLeft: round.repeatsLeft - 1)
        } else if round.cause == .finalProbe, self.isRecoveringFromPause {
            // The pause may have caused the failure. The decision asks for another final probe.
            return
        } else if round.cause == .finalProbe, !self.observers(of: slot).contains(.own) {
            self.noteFailedFinalProbe(slot)
        } else if self.isRecoveringFromPause || self.isTooBusyToReport(slot) {
            self.postponeRound(slot, round.cause)
        } else {
            self.endRound(slot)
            if round.cause == .linkLost, self.table[detail: slot].hasHungUp {
                // A dying process closes its links before its listener, so the next dial may show the crash.
                self.table[detail: slot].backoff.until = self.now
            }
            self.report(slot, reason: round.cause.reason)
        }
    }

    /// A node that is no observer publishes no report, because it would not be a vote.
    private mutating func noteFailedFinalProbe(_ slot: Slot) {
        if case .suspect(var suspicion) = self.table[slot].state {
            suspicion.finalProbe = .failed(at: self.now)
            self.table[slot].state = .suspect(suspicion)
        }
        self.review(slot)
    }

    mutating func expireAnswers() {
        let lifetime = self.timing.reachabilityLifetime
        for slot in self.answers.slots {
            guard var answers = self.answers[slot] else { continue }
            if let time = answers.toThisNode, self.now.micros(since: time) > lifetime {
                answers.toThisNode = nil
                self.component.isStale = true
            }
            if let time = answers.toHelper?.at, self.now.micros(since: time) > lifetime {
                answers.toHelper = nil
                self.component.isStale = true
            }
            self.answers[slot] = answers.isEmpty ? nil : answers
        }
    }

    // MARK: - The pause between rounds

    private func isBackoffOver(_ slot: Slot) -> Bool {
        self.now >= self.table[detail: slot].backoff.until
    }

    /// Each round doubles the pause before the next one. A silent or lost link does not wait for it.
    private mutating func endRound(_ slot: Slot) {
        self.rounds[slot] = nil
        let pause = min(max(2 * self.table[detail: slot].backoff.pause, Self.shortestBackoff), Self.longestBackoff)
        self.table[detail: slot].backoff = Backoff(pause: pause, until: self.now.advanced(by: pause))
    }

    /// Each dial and each helper may answer, but only the first answer lengthens the pause.
    private mutating func endRunningRound(_ slot: Slot) {
        if self.rounds.contains(slot) {
            self.endRound(slot)
        }
    }

    /// There is a new reason for doubt, so the next round comes no later than the shortest pause after the last one.
    mutating func shortenBackoff(_ slot: Slot) {
        let backoff = self.table[detail: slot].backoff
        let surplus = backoff.pause - Self.shortestBackoff
        guard surplus > 0 else { return }
        self.table[detail: slot].backoff = Backoff(pause: Self.shortestBackoff, until: backoff.until.advanced(by: -surplus))
    }
}
