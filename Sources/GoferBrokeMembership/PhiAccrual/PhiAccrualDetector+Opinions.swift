// SPDX-License-Identifier: Apache-2.0
// Selects and probes the members on which this node, as their observer, must form its own opinion.

extension PhiAccrualDetector {
    /// Who is ours to judge: outsiders before they are judged, suspects that others accuse, dead whose accusers may go away.
    mutating func collectOpinions() {
        self.opinionRound += 1
        let near = (self.isEverybodyInComponent ? self.liveRings : self.componentRings).vicinity(of: self.selfSlot, names: self.names)
        if !self.isEverybodyInComponent {
            for slot in self.records.indices where self.records[slot].status == .alive && self.records[slot].isUsed {
                if !self.inComponent[slot] {
                    self.addOpinion(Int32(slot), near)
                }
            }
        }
        for slot in self.suspects.items {
            self.addOpinion(slot, near)
        }
        for slot in self.deceased.items {
            self.addOpinion(slot, near)
        }
    }

    private mutating func addOpinion(_ slot: Int32, _ near: RingSet.Vicinity) {
        guard near.contains(self.names[Int(slot)]) || self.detail(slot).map({ self.details[$0].isBuriedElsewhere }) == true else { return }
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
}
