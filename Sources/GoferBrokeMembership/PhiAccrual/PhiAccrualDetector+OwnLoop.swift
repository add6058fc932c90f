// SPDX-License-Identifier: Apache-2.0
// Watches this node's own event loop. A node that was paused, is busy or is doubted by others must not blame healthy members.

/// When the caller's ticks are due.
struct Ticks: Sendable {
    /// The period that the detector has asked for.
    var period: Microseconds
    /// The next tick is counted from here. It is nil before the first input.
    var last: DetectorTime?
    /// A tick before this time is not late, although a sooner one was asked for. The request itself may have waited for that tick.
    var excusedUntil = DetectorTime.zero
    /// When the detector last had work that needs the full rate.
    var lastBusy = DetectorTime.zero
}

/// What late ticks have shown.
struct Pauses: Sendable {
    var endOfLastPause = DetectorTime.zero
    /// The start of the current series of short pauses.
    var startOfSeries = DetectorTime.zero
    /// Until then, this node reads what arrived during the last pause. It makes no reports and counts no votes, except for crashes.
    var recoveringUntil = DetectorTime.zero
    /// A majority from before this time may have been refuted while this node did not read.
    var endOfLongPause = DetectorTime.zero
    /// The time that is left until then is the silence that overload can explain.
    var overloadedUntil = DetectorTime.zero
}

extension PhiAccrualDetector {
    /// A node that is always late must still detect failures. So pauses and overload delay it by no more than this.
    private static let longestExcuse: Microseconds = 30_000_000
    /// Timers are up to this late on an idle host too.
    private static let usualLateness: Microseconds = 50_000
    /// A probe takes several turns of two processes, and a busier process on the same host has much longer turns.
    private static let overloadFactor: Int64 = 40
    /// A seed and a joining node handle the whole member list in one turn. So the excuse grows for each this many members.
    private static let membersPerOverloadStep = 100

    var isRecoveringFromPause: Bool {
        self.now < self.pauses.recoveringUntil
    }

    var isOverloaded: Bool {
        self.now < self.pauses.overloadedUntil
    }

    /// Lifeguard's local health: the more signs there are that this node is at fault, the longer it waits for others. That applies to the
    /// allowed pause, a round's deadline and the suspicion timeout.
    func stretchedByLocalHealth(_ timeout: Microseconds) -> Microseconds {
        timeout * self.health.multiplier
    }

    mutating func noteTick() {
        self.noteLateness()
        self.ticks.last = self.now
        self.ticks.excusedUntil = .zero
        self.health.settle(now: self.now, interval: self.timing.heartbeatInterval)
    }

    // MARK: - Pauses

    /// A process that did not run could hear no member. So that time counts neither as silence nor towards any timeout.
    mutating func discountOwnPause() {
        guard let last = self.ticks.last else {
            self.ticks.last = self.now
            return
        }
        let pause = self.now.micros(since: last) - self.ticks.period
        guard pause > self.timing.latenessAllowed, self.now > self.ticks.excusedUntil else { return }
        self.noteLateness()
        self.ticks.last = self.now
        self.statistics.ownPauses += 1
        self.statistics.ownPauseTime += .microseconds(pause)
        self.health.missedDeadline(now: self.now)
        self.beginRecovery(from: pause)
        self.moveTimers(by: pause)
    }

    /// The recovery lasts as long as the pause did. One heartbeat interval is enough to hear from every link.
    private mutating func beginRecovery(from pause: Microseconds) {
        let interval = self.timing.heartbeatInterval
        let ranFor = self.now.micros(since: self.pauses.endOfLastPause) - pause
        self.pauses.endOfLastPause = self.now
        if pause >= interval || ranFor >= interval {
            self.pauses.startOfSeries = self.now
        }
        if self.now.micros(since: self.pauses.startOfSeries) < Self.longestExcuse {
            self.pauses.recoveringUntil = self.now.advanced(by: min(pause, interval))
        }
        // After a short pause the links still work, and deliver a refutation during the recovery. Such pauses come from overload, to
        // which a final probe of every suspect would add.
        if pause >= interval || !self.isRecoveringFromPause {
            self.pauses.endOfLongPause = self.now.advanced(by: 1)
        }
    }

    private mutating func moveTimers(by pause: Microseconds) {
        let now = self.now
        func moved(_ time: DetectorTime) -> DetectorTime { min(time.advanced(by: pause), now) }

        for slot in self.table.slots {
            self.table[slot].silentSince = moved(self.table[slot].silentSince)
        }
        for slot in self.suspects.items {
            guard case .suspect(var suspicion) = self.table[slot].state else { continue }
            suspicion.since = moved(suspicion.since)
            self.table[slot].state = .suspect(suspicion)
        }
        for slot in self.reports.slots {
            self.reports[slot] = self.reports[slot]?.map { old in
                var report = old
                report.arrivedAt = moved(old.arrivedAt)
                report.voteSince = old.voteSince.map(moved)
                return report
            }
        }
        for slot in self.links.slots {
            self.links[slot]?.lastHeartbeat = nil
            self.record(.ownPause(.microseconds(pause)), of: slot)
        }
        for slot in self.rounds.slots {
            guard var round = self.rounds[slot]?.running else { continue }
            round.deadline = round.deadline.advanced(by: pause)
            self.rounds[slot] = .running(round)
            if !self.links.contains(slot) {
                self.record(.ownPause(.microseconds(pause)), of: slot)
            }
        }
    }

    // MARK: - Overload

    /// A node that is short of CPU time leaves the first report to other observers, until the member's silence is longer than the overload
    /// can explain. It still confirms reports, and reports crashes.
    func isTooBusyToReport(_ slot: Slot) -> Bool {
        guard self.isOverloaded, self.table[slot].status == .alive else { return false }
        // A seed has links to many members that it does not observe.
        guard self.neighbours.contains(slot) || self.component.doubted.contains(slot) else { return true }
        let awaitedSince = max(self.table[detail: slot].heardAt, self.table[detail: slot].neighbourSince)
        return self.now.micros(since: awaitedSince) < self.pauses.overloadedUntil.micros(since: self.now)
    }

    /// Each late tick adds at most one heartbeat interval for each step of members, so that a single one hardly delays a detection.
    private mutating func noteLateness() {
        guard let last = self.ticks.last, self.now > self.ticks.excusedUntil else { return }
        let excess = self.now.micros(since: last) - self.ticks.period - Self.usualLateness
        guard excess > 0 else { return }
        let scale = Int64(max(self.liveRings.count / Self.membersPerOverloadStep, 1))
        let remaining = max(self.pauses.overloadedUntil.micros(since: last), 0)
        let most = min(remaining + scale * self.timing.heartbeatInterval, Self.longestExcuse)
        let factor = scale * Self.overloadFactor
        let excused = factor * min(excess, most / factor)
        self.pauses.overloadedUntil = max(self.pauses.overloadedUntil, self.now.advanced(by: excused))
    }

    // MARK: - The rate of ticks

    /// Ticks are most of an idle node's wake-ups. So the detector asks for fewer while no tick can change anything.
    mutating func adaptTicks(after input: DetectorInput) {
        self.noteWork(after: input)
        let calmPeriod = self.timing.calmTickInterval
        let isTickingCalmly = self.ticks.period == calmPeriod
        let nextCalmTick = (isTickingCalmly ? self.ticks.last ?? self.now : self.now).advanced(by: calmPeriod)
        let isCalm =
            !self.hasOwnWork && self.suspects.isEmpty
            && self.now.micros(since: self.ticks.lastBusy) >= self.timing.heartbeatInterval
            && self.linksQuietUntil >= nextCalmTick
            && (isTickingCalmly || self.neighbours.allSatisfy(self.links.contains))
        let period = isCalm ? calmPeriod : self.timing.tickInterval
        guard period != self.ticks.period else { return }
        switch input {
        case .heartbeat where !isCalm, .activity where !isCalm:
            // These inputs do not wake the caller, so they may have waited for the calm tick that is now cancelled.
            self.ticks.excusedUntil = nextCalmTick.advanced(by: period + self.timing.latenessAllowed)
        default:
            break
        }
        self.ticks.period = period
        self.ticks.last = self.now
        self.actions.append(.tick(every: .microseconds(period)))
    }

    private var hasOwnWork: Bool {
        !self.rounds.isEmpty || self.roundQueue.count > 0 || !self.answers.isEmpty || !self.revivalCandidates.isEmpty
            || self.isRecoveringFromPause || self.localHealth > 0
    }

    private mutating func noteWork(after input: DetectorInput) {
        let hasSuspects = !self.suspects.isEmpty
        if self.hasOwnWork || (hasSuspects && input == .tick) {
            self.ticks.lastBusy = self.now
        } else if hasSuspects {
            // Others may prove a crash before the next tick. That tick is then the only early one that this node needs.
            let calmAtNextTick = self.now.advanced(by: self.timing.tickInterval / 2 - self.timing.heartbeatInterval)
            self.ticks.lastBusy = max(self.ticks.lastBusy, calmAtNextTick)
        }
    }
}
