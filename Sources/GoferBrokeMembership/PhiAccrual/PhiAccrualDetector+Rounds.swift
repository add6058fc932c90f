// SPDX-License-Identifier: Apache-2.0
// Runs probe rounds: queues them, chooses their timeouts, and collects their failures.

extension PhiAccrualDetector {
    /// With the default `ProbeTimeout`, a patient dial outlasts the retransmission of a lost SYN after one second.
    private static let patientDialFactor: Int64 = 4
    /// One slow answer must not delay the next detection by more than this.
    private static let longestAdaptedTimeout: Microseconds = 2_000_000
    /// A node in the worst health must still come to a result.
    private static let mostRepeats = 3

    // MARK: - Starting

    /// Queues a round unless the member has one. An urgent cause takes the place of a routine one that still waits.
    mutating func requestRound(_ slot: Slot, _ cause: ProbeCause) {
        switch self.rounds[slot] {
        case .running, .postponed:
            return
        case .queued(let waiting) where waiting.isUrgent || !cause.isUrgent:
            return
        case .queued, nil:
            self.rounds[slot] = .queued(cause)
            self.roundQueue.append(slot, isUrgent: cause.isUrgent)
        }
    }

    mutating func startQueuedRounds() {
        while let slot = self.roundQueue.next() {
            guard case .queued(let cause) = self.rounds[slot] else { continue }
            self.roundQueue.takeToken()
            // The worse this node's health, the likelier a failure is its own.
            self.startRound(slot, cause, repeatsLeft: min(self.localHealth, Self.mostRepeats))
        }
    }

    mutating func startRound(_ slot: Slot, _ cause: ProbeCause, repeatsLeft: Int) {
        let helpers = self.chooseHelpers(for: slot, cause)
        let timeout = self.dialTimeout(slot, isPatient: cause.isPatient)
        let dials = self.settings.parallelProbes
        // A helper needs one timeout for its own dial, and its result may take another.
        let deadline = self.now.advanced(by: 2 * self.stretchedByLocalHealth(timeout))
        self.rounds[slot] = .running(
            ProbeRound(cause: cause, dialsPending: dials, helpersPending: helpers, deadline: deadline, repeatsLeft: repeatsLeft)
        )
        self.statistics.checks += 1
        self.statistics.probesThroughOthers += UInt64(helpers.count)
        let helperNames = helpers.map(self.table.name)
        self.record(.checkStarted(why: cause.explanation, dials: dials, helpers: helperNames), of: slot)
        for _ in 0..<dials {
            self.dial(slot, timeout: timeout)
        }
        for helper in helperNames {
            self.actions.append(.probeThrough(helper: helper, target: self.table.name(of: slot), generation: self.table[slot].generation))
        }
    }

    mutating func dial(_ slot: Slot, timeout: Microseconds) {
        let unusualTimeout: Duration? = timeout == self.timing.probeTimeout ? nil : .microseconds(timeout)
        self.statistics.probes += 1
        self.actions.append(.probe(target: self.table.name(of: slot), generation: self.table[slot].generation, timeout: unusualTimeout))
    }

    /// A dial may take twice as long as the member's last answer, if that is more than `ProbeTimeout`. Otherwise distant members would
    /// report each other for ever.
    func dialTimeout(_ slot: Slot, isPatient: Bool) -> Microseconds {
        let least = self.timing.probeTimeout * (isPatient ? Self.patientDialFactor : 1)
        return max(least, min(2 * self.table[detail: slot].answerTime, Self.longestAdaptedTimeout))
    }

    static func boundedAnswerTime(_ duration: Duration) -> Microseconds {
        min(max(duration.wholeMicroseconds, 0), Self.longestAdaptedTimeout)
    }

    // MARK: - Failures

    mutating func noteFailedDial(_ slot: Slot) {
        guard var round = self.rounds[slot]?.running else { return }
        round.dialsPending = max(round.dialsPending - 1, 0)
        round.hasFailedDial = true
        self.continueRound(slot, round)
    }

    mutating func noteFailedHelper(_ slot: Slot, helper: Slot) {
        guard var round = self.rounds[slot]?.running else { return }
        round.helpersPending.removeAll { $0 == helper }
        self.continueRound(slot, round)
    }

    private mutating func continueRound(_ slot: Slot, _ round: ProbeRound) {
        if round.dialsPending == 0, round.helpersPending.isEmpty {
            self.noteFailedRound(slot, round)
        } else {
            self.rounds[slot] = .running(round)
        }
    }

    mutating func endOverdueRounds() {
        for slot in self.rounds.slots {
            if let round = self.rounds[slot]?.running, self.now >= round.deadline {
                self.noteFailedRound(slot, round)
            }
        }
    }

    // MARK: - Postponing

    /// The failure may be this node's own. Once it has recovered, it probes again, with helpers.
    mutating func postponeRound(_ slot: Slot, _ cause: ProbeCause) {
        self.record(.judgementHeld, of: slot)
        self.rounds[slot] = .postponed(cause == .overdue ? .overdue : .linkLost)
    }

    mutating func resumePostponedRounds() {
        guard !self.isRecoveringFromPause else { return }
        for slot in self.rounds.slots {
            guard case .postponed(let cause) = self.rounds[slot], !self.isTooBusyToReport(slot) else { continue }
            self.rounds[slot] = nil
            if self.table[slot].isLive {
                self.probeBeforeReporting(slot, self.links.contains(slot) ? .silence : cause)
            }
        }
    }

    mutating func forgetProbes(ofAndThrough member: Slot) {
        self.rounds[member] = nil
        self.answers[member] = nil
        self.roundQueue.remove(member)
        self.detours.removeAll { $0.member == member || $0.helper == member }
        for slot in self.rounds.slots {
            guard var round = self.rounds[slot]?.running else { continue }
            round.helpersPending.removeAll { $0 == member }
            self.rounds[slot] = .running(round)
        }
        for slot in self.answers.slots {
            guard var answers = self.answers[slot], answers.toHelper?.helper == member else { continue }
            answers.toHelper = nil
            self.answers[slot] = answers.isEmpty ? nil : answers
        }
    }
}
