// SPDX-License-Identifier: Apache-2.0
// Decides whether a member is alive, suspect or dead.
//
// Every node decides for itself, from the suspicion reports that gossip brings. The usual cases:
//
//   A crashed process   Its host resets the links and refuses dials, so its observers report a crash. A majority of such reports
//                       is proof, and the member is dead at once.
//   A frozen process    Its links fall silent and no probe is answered, so all its observers report it. It is dead when the
//                       suspicion timeout ends. If it wakes up, it refutes the reports and is alive again.
//   One bad link        The observer at its end asks helpers, which reach the member, so there is no report. If there is one
//                       anyway, it is no majority, and the member refutes it.
//   A partition         Each side chooses the observers of an unreachable member among its own members. So each side finds a
//                       majority, and declares the other side dead. When the partition heals, all members refute, and reporters
//                       retract. Until then the other side's old reports count again, which `needsFinalProbe` guards against.

/// What this node does about a suspect.
enum Decision {
    case wait
    case makeFinalProbe
    case declareDead(Death)
}

/// Why a member is dead, and how many of its observers reported that.
struct Death {
    var reason: DeathReason
    var votes = 0
    var observers = 0
}

/// The reports of more than half of a suspect's observers.
struct Majority {
    var observers: [Slot]
    var votes: [Report]
    /// Since when this node has had enough of these votes for a majority.
    var since: DetectorTime
}

/// Everything that the decision on one member rests on.
struct Suspect {
    var slot: Slot
    var suspicion: Suspicion
    /// Nil also while this node cannot count the votes.
    var majority: Majority?
}

extension PhiAccrualDetector {
    // MARK: - From alive to dead

    /// Brings the state of a live member in line with its reports.
    mutating func review(_ slot: Slot) {
        switch (self.table[slot].state, self.isReported(slot)) {
        case (.alive, true):
            self.declareSuspect(slot)
            self.review(slot)
        case (.alive, false):
            self.updateVotes(on: slot, observers: [])
        case (.suspect, false):
            self.updateVotes(on: slot, observers: [])
            self.declareAlive(slot)
        case (.suspect(let suspicion), true):
            let suspect = self.examine(slot, suspicion)
            self.carryOut(self.decide(on: suspect), on: suspect)
        case (.dead, _), (.left, _), (.forgotten, _):
            break
        }
    }

    /// A suspect is dead if its crash is proved, or if a majority of its observers report it and it has had time to refute.
    func decide(on suspect: Suspect) -> Decision {
        if let proof = self.proofOfCrash(of: suspect.slot) {
            return .declareDead(proof)
        }
        guard let majority = suspect.majority else {
            return .wait
        }
        let deadline = max(self.endOfSuspicionTimeout(suspect, majority), self.endOfRefutationTime(majority))
        if self.hasReprieve(suspect, majority) {
            return self.now < max(deadline, self.endOfReprieve(suspect)) ? .wait : .declareDead(Death(majority))
        }
        if self.needsFinalProbe(suspect, majority) {
            let start = self.startOfFinalProbe(suspect, majority, deadline: deadline)
            guard suspect.suspicion.finalProbe.hasFailed(since: start) else {
                return self.now < start ? .wait : .makeFinalProbe
            }
        }
        return self.now < deadline ? .wait : .declareDead(Death(majority))
    }

    private mutating func carryOut(_ decision: Decision, on suspect: Suspect) {
        switch decision {
        case .wait:
            break
        case .makeFinalProbe:
            self.requestRound(suspect.slot, .finalProbe)
        case .declareDead(let death):
            if death.reason != .crashed, let majority = suspect.majority {
                self.recordObservers(majority.observers, of: suspect.slot)
            }
            self.declareDead(suspect.slot, death)
        }
    }

    /// Counts the votes. That waits while the component is stale, because the observers follow from it. It also waits after a pause of
    /// this process, because a refutation may not have been read yet.
    private mutating func examine(_ slot: Slot, _ suspicion: Suspicion) -> Suspect {
        var suspect = Suspect(slot: slot, suspicion: suspicion)
        guard !self.component.isStale, !self.isRecoveringFromPause else { return suspect }
        let observers = self.observers(of: slot)
        if self.table[detail: slot].history.namedObservers.isEmpty {
            self.recordObservers(observers, of: slot)
        }
        self.updateVotes(on: slot, observers: observers)
        suspect.majority = self.majority(against: slot, among: observers)
        guard let majority = suspect.majority else { return suspect }
        if observers == [.own], self.table[detail: slot].backoff.pause >= self.timing.suspicionMaximum {
            // Otherwise the only observer would decide without having probed the member again.
            self.shortenBackoff(slot)
        }
        if !self.hasReprieve(suspect, majority), let answer = self.answers[slot]?.toThisNode, answer >= majority.since,
            self.needsFinalProbe(suspect, majority)
        {
            suspect.suspicion.finalProbe = .answered(at: answer)
            self.table[slot].state = .suspect(suspect.suspicion)
        }
        return suspect
    }

    // MARK: - The rules of a death

    /// Crash reports from a majority of all live observers prove that the process has ended, so there is nothing to wait for.
    ///
    /// The component plays no part here. A node that still hears the member rejects the proof, because a proxy or firewall between the
    /// member and its observers may have restarted instead.
    private func proofOfCrash(of slot: Slot) -> Death? {
        guard self.settings.isFastCrashDetectionOn, self.isReported(slot, where: { $0.reason == .crashed }) else { return nil }
        guard !self.isHeard(slot) else { return nil }
        let observers = self.liveNeighbours(of: slot)
        let votes = self.countingReports(of: slot).count { $0.reason == .crashed && observers.contains($0.reporter) }
        return isMajority(votes, of: observers) ? Death(reason: .crashed, votes: votes, observers: observers.count) : nil
    }

    /// More than half of the observers must agree, so that one bad link or one sick observer cannot kill a member.
    private func majority(against slot: Slot, among observers: [Slot]) -> Majority? {
        let votes = (self.reports[slot] ?? []).filter { $0.voteSince != nil }
        guard isMajority(votes.count, of: observers) else { return nil }
        return Majority(observers: observers, votes: votes, since: timeOfMajority(votes.compactMap(\.voteSince), of: observers))
    }

    /// The more observers agree, the sooner a suspect is dead. A disputed majority counts as a single vote.
    private func endOfSuspicionTimeout(_ suspect: Suspect, _ majority: Majority) -> DetectorTime {
        let votes = self.isDisputed(majority) ? 1 : majority.votes.count
        let timeout = self.suspicionTimeout(votes: votes, observers: majority.observers.count)
        return suspect.suspicion.since.advanced(by: self.stretchedByLocalHealth(timeout))
    }

    /// Lifeguard's timeout. It falls from the maximum for one vote to the minimum, with the logarithm of the confirmations.
    /// A single observer can get no confirmation, so it waits for the maximum.
    func suspicionTimeout(votes: Int, observers: Int) -> Microseconds {
        let expected = min(self.settings.suspicionConfirmations, observers - 1)
        guard expected > 0 else { return self.timing.suspicionMaximum }
        let confirmations = min(max(votes - 1, 0), expected)
        let share = Mathematics.ln(Double(confirmations + 1)) / Mathematics.ln(Double(expected + 1))
        let span = Double(self.timing.suspicionMaximum - self.timing.suspicionMinimum)
        return self.timing.suspicionMaximum - Microseconds(span * min(share, 1))
    }

    /// An observer that does not report the member probably reaches it. The refutation may have only that path, and on an unreliable
    /// network it takes long.
    private func isDisputed(_ majority: Majority) -> Bool {
        let isUnanimous = majority.votes.count == majority.observers.count
        let isNetworkUnreliable = self.now < self.network.lateHeartbeatsUntil || self.hasMemberJustReturned
        return !isUnanimous && isNetworkUnreliable
    }

    /// A majority must last long enough for a refutation to arrive, however old the suspicion is. After a partition heals, the other
    /// side's reports are old, but the member reads them only now.
    private func endOfRefutationTime(_ majority: Majority) -> DetectorTime {
        // Within this time each observer probes again, and can retract. It is below the minimum, so it delays no usual death.
        let least = self.timing.suspicionMinimum * 3 / 4
        // The reports and the refutation each cross several links, and each link may have to retransmit.
        let travelTime = 8 * self.network.roundTrips.slowest
        return majority.since.advanced(by: max(least, min(travelTime, self.timing.suspicionMaximum)))
    }

    /// A node that has seen no failure itself probes the member first, if the reports may be outdated. In all other cases it trusts the
    /// observers, or a thousand nodes would dial every failed member.
    private func needsFinalProbe(_ suspect: Suspect, _ majority: Majority) -> Bool {
        if self.reportedByUs.contains(suspect.slot) {
            return false
        }
        return self.isHeard(suspect.slot)
            || self.arrivedAtOnce(suspect, majority)
            || self.restsOnSuspects(majority)
            || self.hasMemberJustReturned
            || majority.since < self.pauses.endOfLongPause
    }

    /// Fresh reports arrive one by one, because each observer first waits for its own probes. Those from a healed partition arrive
    /// together. A sole observer never gets here, because it is this node and has reported the member itself.
    private func arrivedAtOnce(_ suspect: Suspect, _ majority: Majority) -> Bool {
        // 20 ms by default: far less than a probe takes, and enough for one exchange of a healed link.
        let moment = self.timing.probeTimeout / 15
        let completed = timeOfMajority(majority.votes.map(\.arrivedAt), of: majority.observers)
        return completed.micros(since: suspect.suspicion.since) < moment
    }

    /// A suspect reporter may be cut off, and then it cannot retract.
    private func restsOnSuspects(_ majority: Majority) -> Bool {
        !isMajority(majority.votes.count { self.table[$0.reporter].status == .alive }, of: majority.observers)
    }

    /// The final probe starts so that it ends with the deadline. An earlier failure would be outdated by then.
    private func startOfFinalProbe(_ suspect: Suspect, _ majority: Majority, deadline: DetectorTime) -> DetectorTime {
        let duration = self.dialTimeout(suspect.slot, isPatient: true) + self.timing.probeTimeout
        return max(majority.since, deadline.advanced(by: -self.stretchedByLocalHealth(duration)))
    }

    /// A member that answers the final probe is running. Its refutation may be stuck behind lost packets, so it gets more time.
    private func hasReprieve(_ suspect: Suspect, _ majority: Majority) -> Bool {
        guard case .answered(let time) = suspect.suspicion.finalProbe else { return false }
        return time >= majority.since
    }

    private func endOfReprieve(_ suspect: Suspect) -> DetectorTime {
        self.table[detail: suspect.slot].heardAt.advanced(by: self.timing.suspicionMaximum)
    }

    /// A member that returns from suspicion or death shows that a partition is healing, or that the network loses packets.
    private var hasMemberJustReturned: Bool {
        guard let time = self.network.lastReturn else { return false }
        return self.now.micros(since: time) < self.timing.suspicionMaximum
    }

    // MARK: - From dead to alive

    /// Reviews a member after a sign of life, or after a reporter has retracted. Only then can a dead member return without refuting.
    /// So the dead stay dead when their reporters leave.
    mutating func reviewAfterSignOfLife(_ slot: Slot) {
        guard self.table[slot].status == .dead else {
            self.review(slot)
            return
        }
        if self.component.isStale {
            guard self.component.extraSearchesLeft > 0 else {
                self.revivalCandidates.insert(slot)
                return
            }
            self.component.extraSearchesLeft -= 1
            self.findComponent()
        }
        self.reviewDead(slot)
    }

    mutating func reviewRevivalCandidates() {
        for slot in self.revivalCandidates.items {
            self.revivalCandidates.remove(slot)
            if self.table[slot].status == .dead {
                self.reviewDead(slot)
            }
        }
    }

    private mutating func reviewDead(_ slot: Slot) {
        if self.staysDead(slot) {
            return
        }
        self.statistics.deathsTakenBack += 1
        if self.isReported(slot) {
            self.declareSuspect(slot)
        } else {
            self.declareAlive(slot)
        }
    }

    /// While a majority reports a dead member, only its refutation brings it back. Otherwise nodes that hear it and nodes that do not
    /// would disagree.
    private mutating func staysDead(_ slot: Slot) -> Bool {
        let observers = self.observers(of: slot)
        return isMajority(self.countVotes(on: slot, observers: observers), of: observers)
    }

    // MARK: - Each tick

    mutating func reviewSuspects(afterChange: Bool) {
        guard afterChange else {
            // Only time has passed. A younger suspicion is far from its deadline, and its final probe can wait.
            let youngest = self.timing.suspicionMinimum / 2
            self.reviewTogether(self.suspects.items.filter { self.suspicionAge(of: $0) >= youngest })
            return
        }
        // A report begins to count when its reporter's generation becomes known.
        for slot in self.reports.slots where self.table[slot].status == .alive {
            self.review(slot)
        }
        self.reviewTogether(self.suspects.items)
    }

    /// A death changes the component. All suspects of a tick are reviewed with the same one, or members that failed together would die
    /// one in each tick.
    private mutating func reviewTogether(_ suspects: [Slot]) {
        var hasDeclaredDeath = false
        for slot in suspects {
            let wasCurrent = !self.component.isStale
            self.review(slot)
            if wasCurrent, self.table[slot].status == .dead {
                hasDeclaredDeath = true
                self.component.isStale = false
            }
        }
        if hasDeclaredDeath {
            self.component.isStale = true
        }
    }

    private func suspicionAge(of slot: Slot) -> Microseconds {
        guard case .suspect(let suspicion) = self.table[slot].state else { return 0 }
        return self.now.micros(since: suspicion.since)
    }

    private mutating func recordObservers(_ observers: [Slot], of slot: Slot) {
        guard self.table[detail: slot].history.namedObservers != observers else { return }
        self.table[detail: slot].history.namedObservers = observers
        self.record(.judges(observers.map(self.table.name)), of: slot)
    }
}

func isMajority(_ votes: Int, of observers: [Slot]) -> Bool {
    votes * 2 > observers.count
}

/// The time of the vote that completed the majority.
private func timeOfMajority(_ times: [DetectorTime], of observers: [Slot]) -> DetectorTime {
    times.sorted()[observers.count / 2]
}

extension Death {
    fileprivate init(_ majority: Majority) {
        let reason: DeathReason = majority.observers.count == 1 ? .soleJudge : .majority
        self.init(reason: reason, votes: majority.votes.count, observers: majority.observers.count)
    }
}

extension FinalProbe {
    fileprivate func hasFailed(since start: DetectorTime) -> Bool {
        guard case .failed(let time) = self else { return false }
        return time >= start
    }
}
