// SPDX-License-Identifier: Apache-2.0
// Links and what is heard on them: windows, phi, life.

extension PhiAccrualDetector {
    mutating func openLink(_ name: String, generation: UInt64, now: DetectorTime) {
        guard let slot = self.slot(of: name, generation: generation) else { return }
        self.markLinked(slot, now: now)
        self.details[self.ensureDetail(slot)].patience = MemberDetail().patience
        self.heard(slot, now: now)
    }

    mutating func closeLink(_ name: String, generation: UInt64, cause: LinkCloseCause, now: DetectorTime) {
        guard let slot = self.slot(of: name, generation: generation) else { return }
        self.tell(slot, .linkClosed(cause), now: now)
        switch cause {
        case .replaced:
            return
        case .closedByUs:
            self.dropLink(slot)
        case .reset, .ended:
            self.dropLink(slot)
            self.noteLost(slot, hasHungUp: true, now: now)
            if self.records[Int(slot)].status == .suspect {
                self.judge(slot, now: now)  // others may have proved its end, which our link spoke against
            }
        case .timedOut:
            self.dropLink(slot)
            self.noteLost(slot, hasHungUp: false, now: now)
        }
    }

    private mutating func noteLost(_ slot: Int32, hasHungUp: Bool, now: DetectorTime) {
        guard self.records[Int(slot)].isLive else { return }
        let detail = self.ensureDetail(slot)
        self.details[detail].hasHungUp = hasHungUp
        if let dials = self.details[detail].check?.dialsPending, dials > 0, !hasHungUp {
            // Dials are out already, and their answers say as much as new ones would.
            return
        }
        if !hasHungUp, self.accusedByUs.contains(slot) {
            return
        }
        // What a check before the loss finds out may be older than the loss.
        self.cancelCheck(slot)
        self.requestCheck(slot, .linkLost)
    }

    mutating func noteHeartbeat(_ name: String, generation: UInt64, roundTrip: Duration?, now: DetectorTime) {
        guard let slot = self.slot(of: name, generation: generation) else { return }
        self.markLinked(slot, now: now)
        self.heard(slot, now: now)
        let detail = self.ensureDetail(slot)
        // After an alarm there is no last heartbeat: such a silence is not the peer's rhythm.
        if let last = self.details[detail].lastHeartbeat {
            let gap = now.micros(since: last)
            self.details[detail].tally.record(gap: gap, now: now)
            if gap > self.timing.heartbeatInterval + self.timing.heartbeatInterval / 16 {
                self.lenientUntil = now.advanced(by: Self.lenientIntervals * self.timing.heartbeatInterval)
            }
            // Nor is a burst after a stall.
            if gap * 4 >= self.timing.heartbeatInterval {
                self.details[detail].window?.record(gap)
            }
        }
        if let mean = self.details[detail].window?.mean {
            // A shorter mean may bring the end nearer.
            self.linksQuietUntil = min(self.linksQuietUntil, self.quietEnd(of: slot, mean: mean))
        }
        self.details[detail].lastHeartbeat = now
        self.trips.age(now: now, interval: self.timing.heartbeatInterval)
        if let roundTrip {
            self.details[detail].roundTrip = roundTrip
            self.trips.record(roundTrip.wholeMicroseconds)
            // To connect, and to be told who answers.
            self.details[detail].answerTime = 2 * min(max(roundTrip.wholeMicroseconds, 0), Self.longestProbeTimeout)
        }
    }

    private static var lenientIntervals: Int64 { 15 }

    /// Other traffic does not postpone the next heartbeat, so it earns half an interval of silence where a heartbeat earns a whole one.
    /// Under packet loss or overload that would cause false suspicions, so it holds only while heartbeats are punctual.
    mutating func noteActivity(_ name: String, generation: UInt64, now: DetectorTime) {
        guard let slot = self.slot(of: name, generation: generation) else { return }
        let isStrict = self.linked.contains(slot) && now >= self.lenientUntil
        let lead = isStrict ? min(self.countedSilence(slot, at: now), self.timing.heartbeatInterval / 2) : 0
        self.markLinked(slot, now: now)
        self.heard(slot, now: now)
        self.details[self.ensureDetail(slot)].silenceLead = lead
    }

    /// The silence that phi is computed from, in microseconds.
    private func countedSilence(_ slot: Int32, at now: DetectorTime) -> Int64 {
        now.micros(since: self.records[Int(slot)].lastLife) + self.silenceLead(slot)
    }

    private func silenceLead(_ slot: Int32) -> Int64 {
        self.detail(slot).map { self.details[$0].silenceLead } ?? 0
    }

    /// The member's allowed silence begins again in full.
    mutating func restartSilence(_ slot: Int32, now: DetectorTime) {
        self.records[Int(slot)].lastLife = now
        guard let detail = self.detail(slot) else { return }
        self.details[detail].silenceLead = 0
        self.details[detail].heardAt = now
    }

    /// Bytes came over a link: there is one, whatever we were told before. A newcomer's first link opens before we know the newcomer.
    private mutating func markLinked(_ slot: Int32, now: DetectorTime) {
        let detail = self.ensureDetail(slot)
        guard !self.details[detail].isLinked else { return }
        self.tell(slot, .linkOpened, now: now)
        self.details[detail].isLinked = true
        self.details[detail].lastHeartbeat = nil
        if self.details[detail].window == nil {
            self.details[detail].window = self.makeWindow()
        }
        self.details[detail].verificationBackoff = Self.firstVerification
        let pause = self.names.count > RingPlacement.meshLimit ? Self.firstVerificationOnRings : Self.firstVerification
        self.details[detail].nextVerificationAt = now.advanced(by: pause)
        self.linked.insert(slot)
        self.linksQuietUntil = .zero
        self.isComponentStale = true
    }

    mutating func dropLink(_ slot: Int32) {
        guard let detail = self.detail(slot), self.details[detail].isLinked else { return }
        self.details[detail].isLinked = false
        self.details[detail].lastHeartbeat = nil
        self.details[detail].window = nil
        self.details[detail].roundTrip = nil
        self.details[detail].isInPhiAlarm = false
        self.linked.remove(slot)
        self.isComponentStale = true
    }

    /// The peer itself spoke, on a link or in answer to our dial.
    mutating func heard(_ slot: Int32, now: DetectorTime) {
        let detail = self.ensureDetail(slot)
        self.details[detail].hasHungUp = false
        self.proveAlive(slot, now: now)
    }

    /// Something proves that this life runs: no check, no accusation of ours, and death is judged anew.
    mutating func proveAlive(_ slot: Int32, now: DetectorTime) {
        let detail = self.ensureDetail(slot)
        self.restartSilence(slot, now: now)
        self.setBuriedElsewhere(slot, false)
        if self.details[detail].isInPhiAlarm {
            self.details[detail].isInPhiAlarm = false
            self.details[detail].lastHeartbeat = nil
        }
        self.cancelCheck(slot)
        let status = self.records[Int(slot)].status
        guard status == .suspect || status == .dead else { return }
        if self.accusedByUs.contains(slot) {
            self.withdraw(slot)
            self.tell(slot, .retractedByUs, now: now)
        }
        self.reconsider(slot, now: now)
    }

    /// Phi of a link at `now`; 0 without one.
    func phi(_ slot: Int32, at now: DetectorTime) -> Double {
        guard let detail = self.detail(slot), let window = self.details[detail].window, self.details[detail].isLinked else {
            return 0
        }
        return window.phi(
            silence: self.countedSilence(slot, at: now),
            minimumDeviation: self.timing.minimumDeviation,
            acceptablePause: self.stretched(self.timing.acceptablePause)
        )
    }

    // MARK: - Each tick

    /// Links that fell silent.
    mutating func watchLinks(now: DetectorTime) {
        guard now.advanced(by: self.timing.calmTickInterval) > self.linksQuietUntil else { return }
        let allowed = self.stretched(self.timing.acceptablePause)
        var quietUntil = DetectorTime(microseconds: .max)
        for slot in self.linked.items {
            let record = self.records[Int(slot)]
            guard let detail = self.detail(slot), let mean = self.details[detail].window?.mean else { continue }
            quietUntil = min(quietUntil, self.quietEnd(of: slot, mean: mean))
            let isToBeVerified = !record.isDiallable && self.watched.contains(slot)
            if isToBeVerified {
                quietUntil = min(quietUntil, self.details[detail].nextVerificationAt)
            }
            // Before that phi is below 0.31: nothing to compute.
            if isToBeVerified || Double(self.countedSilence(slot, at: now) - allowed) > mean {
                self.watchLink(slot, allowed: allowed, now: now)
            }
        }
        self.linksQuietUntil = quietUntil
    }

    private mutating func watchLink(_ slot: Int32, allowed: Int64, now: DetectorTime) {
        guard self.records[Int(slot)].isLive else { return }
        let silence = now.micros(since: self.records[Int(slot)].lastLife)
        if silence > allowed {
            let phi = self.phi(slot, at: now)
            if phi > self.settings.phiThreshold {
                self.noteAlarm(slot, phi: phi, silence: silence, now: now)
            }
        }
        self.verifyDiallable(slot, now: now)
    }

    /// Until then a link that is heard no more gives no alarm: the mean interval and the allowed pause, which our health may only
    /// stretch, are not over.
    private func quietEnd(of slot: Int32, mean: Double) -> DetectorTime {
        self.records[Int(slot)].lastLife.advanced(by: self.timing.acceptablePause + Int64(mean) - self.silenceLead(slot))
    }

    private mutating func noteAlarm(_ slot: Int32, phi: Double, silence: Int64, now: DetectorTime) {
        let detail = self.ensureDetail(slot)
        if !self.details[detail].isInPhiAlarm {
            self.details[detail].isInPhiAlarm = true
            self.tell(slot, .phiCrossed(phi: phi, silence: .microseconds(silence)), now: now)
        }
        if self.details[detail].check == nil, !self.held.contains(slot), !self.accusedByUs.contains(slot) {
            self.requestCheck(slot, .silence)
        }
    }

    /// Members that are ours to watch and have no link, for longer than a silence that is allowed.
    mutating func watchUnlinked(now: DetectorTime) {
        for slot in self.watched where self.records[Int(slot)].isLive {
            guard self.isOverdue(slot, now: now), !self.linked.contains(slot), !self.isTooBusyToBlame(slot) else { continue }
            if let detail = self.detail(slot), self.details[detail].check != nil { continue }
            guard !self.held.contains(slot), !self.accusedByUs.contains(slot) else { continue }
            self.requestCheck(slot, .unwatched)
        }
    }

    /// Whether a member without a link to us has been silent for longer than is allowed. One that we never dialled with success may be
    /// one that nobody can dial: it needs the time to find that it has to dial us, and whoever has a link to it says when it ends.
    func isOverdue(_ slot: Int32, now: DetectorTime) -> Bool {
        let allowed = self.timing.heartbeatInterval + self.stretched(self.timing.acceptablePause)
        // A new neighbour had no reason to speak to this node before, and its link is still being made.
        let grace = allowed + (self.liveRings.count > RingPlacement.meshLimit ? Self.linkingTimeOnRings : 0)
        if let detail = self.detail(slot), now.micros(since: self.details[detail].watchedSince) <= grace { return false }
        let record = self.records[Int(slot)]
        let patience = self.detail(slot).map { self.details[$0].patience } ?? MemberDetail().patience
        return now.micros(since: record.lastLife) > patience * (record.isDiallable ? 1 : Self.firstPatience) * allowed
    }

    /// It answers others, if not us: the next look is twice as far away.
    mutating func growPatience(_ slot: Int32) {
        let detail = self.ensureDetail(slot)
        self.details[detail].patience = min(2 * self.details[detail].patience, Self.longestPatience)
    }

    /// An overloaded engine postpones the dial by up to 4 s, and its handshake is slow.
    private static var linkingTimeOnRings: Int64 { 6_000_000 }
    /// For a member that never answered a dial of ours.
    static var firstPatience: Int64 { 4 }
    /// One and a half minutes by default, and for a member that never answered four times that.
    static var longestPatience: Int64 { 32 }

    /// The first pause before a peer that is linked is dialled, so that a refusal of that address later proves its end.
    static var firstVerification: Int64 { 500_000 }
    /// On rings the engine delays its own dial back, which usually makes this one unnecessary.
    static var firstVerificationOnRings: Int64 { 4_000_000 }
    /// The longest pause between such dials; a peer behind NAT is never reached.
    static var longestVerification: Int64 { 300_000_000 }

    private mutating func verifyDiallable(_ slot: Int32, now: DetectorTime) {
        guard !self.records[Int(slot)].isDiallable, !self.isOverloaded, let detail = self.detail(slot) else { return }
        guard now >= self.details[detail].nextVerificationAt, self.watched.contains(slot), self.takeBulkToken() else { return }
        let backoff = min(self.details[detail].verificationBackoff * 4, Self.longestVerification)
        self.details[detail].verificationBackoff = backoff
        self.statistics.probes += 1
        self.details[detail].nextVerificationAt = now.advanced(by: backoff)
        self.actions.append(
            .probe(
                target: self.names[Int(slot)],
                generation: self.records[Int(slot)].generation,
                timeout: self.told(self.probeTimeout(slot, nil))
            )
        )
    }
}
