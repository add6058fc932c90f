// SPDX-License-Identifier: Apache-2.0
// Notices signs of life, and their absence: a silent link, a lost link, or a neighbour that has no link.

/// Recent evidence that the network is slow, loses packets or has just healed. It makes the detector more cautious.
struct NetworkCondition: Sendable {
    /// A heartbeat was late on some link shortly before this time.
    var lateHeartbeatsUntil = DetectorTime.zero
    /// When a member last returned from suspicion or death.
    var lastReturn: DetectorTime?
    var roundTrips = SlowTrips()
}

extension PhiAccrualDetector {
    /// A late heartbeat is remembered for this many intervals, because packet loss delays only some heartbeats.
    private static let lateHeartbeatMemory: Int64 = 15
    /// An overloaded engine postpones a new link by up to 4 s, and its handshake is slow.
    private static let linkingTimeOnRings: Microseconds = 6_000_000
    /// A member behind NAT needs several intervals to find out that it must dial this node.
    private static let undiallablePatience: Int64 = 4
    /// A member that only others reach is still probed every one and a half minutes by default.
    private static let longestPatience: Int64 = 32

    // MARK: - The rules of silence

    /// Phi accrual: a link is silent when a heartbeat this late is less likely than the threshold allows. The estimate follows each link's
    /// own intervals, so a jittery link gets more time than a steady one.
    private func isSilent(_ slot: Slot) -> Bool {
        self.phi(slot, at: self.now) > self.settings.phiThreshold
    }

    /// Other traffic is a sign of life, but the next heartbeat is due as before. So traffic earns half an interval of silence, where a
    /// heartbeat earns a whole one. Under packet loss that would cause false suspicions, so it holds only while heartbeats are punctual.
    private func silenceAfterTraffic(_ slot: Slot) -> Microseconds {
        guard let link = self.links[slot], self.now >= self.network.lateHeartbeatsUntil else { return 0 }
        return min(self.silence(on: link, slot, at: self.now), self.timing.heartbeatInterval / 2)
    }

    /// A neighbour without a link sends no heartbeats, so phi cannot notice its failure. It is probed once it has been silent for as long
    /// as a link may be. A new neighbour first gets time to link, so that a change of the rings starts no probes.
    private func isOverdue(_ slot: Slot) -> Bool {
        let record = self.table[slot]
        let allowed = self.timing.heartbeatInterval + self.allowedPause
        let linkingTime = allowed + (self.liveRings.count > RingPlacement.meshLimit ? Self.linkingTimeOnRings : 0)
        guard self.now.micros(since: self.table[detail: slot].neighbourSince) > linkingTime else { return false }
        let patience = self.table[detail: slot].patience * (record.isDiallable ? 1 : Self.undiallablePatience)
        return self.now.micros(since: record.silentSince) > patience * allowed
    }

    /// The member runs, but this node cannot reach it. Probing it less often saves dials that would fail.
    mutating func growPatience(_ slot: Slot) {
        self.table[detail: slot].patience = min(2 * self.table[detail: slot].patience, Self.longestPatience)
    }

    /// Whether the member has refuted this node's report or answered a helper since its last bytes.
    func isOutOfReach(_ slot: Slot) -> Bool {
        self.table[detail: slot].patience > 1
    }

    /// Bytes from the member, or an answer to a probe of this node or a helper, outweigh all earlier silence. They end the probe round and
    /// this node's report.
    mutating func acceptSignOfLife(_ slot: Slot) {
        self.restartSilence(slot)
        self.table[detail: slot].hasHungUp = false
        self.setForgottenElsewhere(slot, false)
        if self.links[slot]?.isSilent == true {
            self.links[slot]?.isSilent = false
            // Such a gap is not the member's rhythm, and would delay later detection.
            self.links[slot]?.lastHeartbeat = nil
        }
        self.rounds[slot] = nil
        let status = self.table[slot].status
        guard status == .suspect || status == .dead else { return }
        if self.reportedByUs.contains(slot) {
            self.retractOwnReport(of: slot)
            self.record(.retractedByUs, of: slot)
        }
        self.reviewAfterSignOfLife(slot)
    }

    /// Whether this node has a link to the member that is not silent. Any sign of life ends a silence, even a helper's answer.
    func isHeard(_ slot: Slot) -> Bool {
        self.links[slot]?.isSilent == false
    }

    /// It is 0 without a link.
    func phi(_ slot: Slot, at time: DetectorTime) -> Double {
        guard let link = self.links[slot] else { return 0 }
        return link.intervals.phi(
            silence: self.silence(on: link, slot, at: time),
            minimumDeviation: self.timing.minimumDeviation,
            acceptablePause: self.allowedPause
        )
    }

    private var allowedPause: Microseconds {
        self.stretchedByLocalHealth(self.timing.acceptablePause)
    }

    private func silence(on link: Link, _ slot: Slot, at time: DetectorTime) -> Microseconds {
        time.micros(since: self.table[slot].silentSince) + link.initialSilence
    }

    mutating func restartSilence(_ slot: Slot) {
        self.table[slot].silentSince = self.now
        self.links[slot]?.initialSilence = 0
        if self.table.hasDetail(slot) {
            self.table[detail: slot].heardAt = self.now
        }
    }

    // MARK: - Events on links

    mutating func noteLinkOpened(_ slot: Slot) {
        self.noteBytes(slot)
    }

    mutating func noteTraffic(_ slot: Slot) {
        let silence = self.silenceAfterTraffic(slot)
        self.noteBytes(slot)
        self.links[slot]?.initialSilence = silence
    }

    mutating func noteHeartbeat(_ slot: Slot, roundTrip: Duration?) {
        self.noteBytes(slot)
        if let last = self.links[slot]?.lastHeartbeat {
            self.noteInterval(self.now.micros(since: last), of: slot)
        }
        self.links[slot]?.lastHeartbeat = self.now
        if let link = self.links[slot] {
            // The mean interval may have become shorter.
            self.linksQuietUntil = min(self.linksQuietUntil, self.earliestSilence(on: link, slot))
        }
        self.network.roundTrips.age(now: self.now, interval: self.timing.heartbeatInterval)
        if let roundTrip {
            self.links[slot]?.roundTrip = roundTrip
            self.network.roundTrips.record(roundTrip.wholeMicroseconds)
            // A dial takes one round trip to connect, and one for the answer.
            self.table[detail: slot].answerTime = 2 * Self.boundedAnswerTime(roundTrip)
        }
    }

    private mutating func noteBytes(_ slot: Slot) {
        self.ensureLink(slot)
        self.table[detail: slot].patience = 1
        self.acceptSignOfLife(slot)
    }

    private mutating func noteInterval(_ interval: Microseconds, of slot: Slot) {
        let expected = self.timing.heartbeatInterval
        self.table[detail: slot].history.heartbeats.record(gap: interval, now: self.now)
        // A sixteenth is more than timers jitter, and by default less than one TCP retransmission takes.
        if interval > expected + expected / 16 {
            self.network.lateHeartbeatsUntil = self.now.advanced(by: Self.lateHeartbeatMemory * expected)
        }
        // Heartbeats that were stuck arrive in a burst, which is not the member's rhythm.
        if interval * 4 >= expected {
            self.links[slot]?.intervals.record(interval)
        }
    }

    mutating func noteLinkClosed(_ slot: Slot, cause: LinkCloseCause) {
        self.record(.linkClosed(cause), of: slot)
        switch cause {
        case .replaced:
            break
        case .closedByUs:
            self.dropLink(slot)
        case .timedOut:
            self.dropLink(slot)
            self.probeAfterLostLink(slot, hasHungUp: false)
        case .reset, .ended:
            self.dropLink(slot)
            self.probeAfterLostLink(slot, hasHungUp: true)
            if self.table[slot].status == .suspect {
                // The link may have been all that spoke against a proof of a crash.
                self.review(slot)
            }
        }
    }

    /// Any bytes prove a link. A new member's first link opens before the detector knows the member, so that event is lost.
    private mutating func ensureLink(_ slot: Slot) {
        guard !self.links.contains(slot) else { return }
        self.record(.linkOpened, of: slot)
        self.links[slot] = Link(intervals: self.makeIntervals(), verification: self.firstVerification)
        self.linksQuietUntil = .zero
        self.component.isStale = true
    }

    mutating func dropLink(_ slot: Slot) {
        guard self.links.contains(slot) else { return }
        self.links[slot] = nil
        self.component.isStale = true
    }

    /// After a change of the heartbeat interval, the old samples say nothing. A peer may also apply the change a moment later.
    mutating func forgetHeartbeatIntervals() {
        for slot in self.links.slots {
            let intervals = self.makeIntervals()
            self.links[slot]?.intervals = intervals
            self.links[slot]?.lastHeartbeat = nil
            self.restartSilence(slot)
        }
    }

    private func makeIntervals() -> HeartbeatWindow {
        HeartbeatWindow(capacity: self.settings.windowSize, expectedInterval: self.timing.heartbeatInterval)
    }

    // MARK: - Each tick

    mutating func watchLinks() {
        guard self.now.advanced(by: self.timing.calmTickInterval) > self.linksQuietUntil else { return }
        self.linksQuietUntil = DetectorTime(microseconds: .max)
        for slot in self.links.slots {
            guard let link = self.links[slot] else { continue }
            self.linksQuietUntil = min(self.linksQuietUntil, self.earliestSilence(on: link, slot))
            let isUnverified = !self.table[slot].isDiallable && self.neighbours.contains(slot)
            if isUnverified {
                self.linksQuietUntil = min(self.linksQuietUntil, link.verification.until)
            }
            guard self.table[slot].isLive else { continue }
            // Until the mean interval is over, phi is below 0.31, and need not be computed.
            let isPastMean = Double(self.silence(on: link, slot, at: self.now) - self.allowedPause) > link.intervals.mean
            if isPastMean, self.isSilent(slot) {
                self.noteSilent(slot)
            }
            if isUnverified {
                self.verifyAddress(slot)
            }
        }
    }

    /// Local health can only make it later.
    private func earliestSilence(on link: Link, _ slot: Slot) -> DetectorTime {
        self.table[slot].silentSince.advanced(by: self.timing.acceptablePause + Microseconds(link.intervals.mean) - link.initialSilence)
    }

    private mutating func noteSilent(_ slot: Slot) {
        if self.isHeard(slot) {
            self.links[slot]?.isSilent = true
            let silence = self.now - self.table[slot].silentSince
            self.record(.phiCrossed(phi: self.phi(slot, at: self.now), silence: silence), of: slot)
        }
        self.probeBeforeReporting(slot, .silence)
    }

    mutating func watchUnlinkedNeighbours() {
        for slot in self.neighbours where self.table[slot].isLive && !self.links.contains(slot) {
            if self.isOverdue(slot), !self.isTooBusyToReport(slot) {
                self.probeBeforeReporting(slot, .overdue)
            }
        }
    }
}
