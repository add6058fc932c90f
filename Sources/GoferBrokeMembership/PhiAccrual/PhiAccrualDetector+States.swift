// SPDX-License-Identifier: Apache-2.0
// Changes a member's state, tells the caller, and keeps the rings in line with it.

extension PhiAccrualDetector {
    mutating func declareSuspect(_ slot: Slot) {
        let record = self.table[slot]
        assert(record.status == .alive || record.status == .dead)
        self.setState(slot, .suspect(Suspicion(since: self.now)))
        self.statistics.suspicions += 1
        self.table[detail: slot].history.namedObservers = []
        self.record(.suspected, of: slot)
        self.actions.append(
            .declareSuspect(target: self.table.name(of: slot), generation: record.generation, incarnation: record.incarnation)
        )
    }

    mutating func declareAlive(_ slot: Slot) {
        let record = self.table[slot]
        assert(record.status != .alive)
        self.setState(slot, .alive)
        self.table[detail: slot].backoff.pause = 0
        self.table[detail: slot].doubtedAt = self.now
        self.record(.declaredAlive, of: slot)
        self.actions.append(
            .declareAlive(target: self.table.name(of: slot), generation: record.generation, incarnation: record.incarnation)
        )
    }

    /// The one place where a member is declared dead.
    mutating func declareDead(_ slot: Slot, _ death: Death) {
        let record = self.table[slot]
        assert(record.isLive)
        self.rounds[slot] = nil
        self.answers[slot] = nil
        self.setState(slot, .dead)
        self.statistics.deaths += 1
        self.record(.declaredDead(death.reason, accusing: death.votes, judges: death.observers), of: slot)
        self.actions.append(
            .declareDead(
                target: self.table.name(of: slot),
                generation: record.generation,
                incarnation: record.incarnation,
                reason: death.reason
            )
        )
    }

    /// The one place where a member's status changes.
    mutating func setState(_ slot: Slot, _ state: MemberState) {
        assert(slot != .own)
        let before = self.table[slot].status
        self.table[slot].state = state
        guard state.status != before else { return }
        if state.status < before, before != .left {
            self.network.lastReturn = self.now
        }
        if state.status != .alive {
            self.doubtDetours(through: slot)
        }
        switch before {
        case .suspect: self.suspects.remove(slot)
        case .dead: self.deadMembers.remove(slot)
        case .alive, .left: break
        }
        switch state.status {
        case .suspect: self.suspects.insert(slot)
        case .dead: self.deadMembers.insert(slot)
        case .alive, .left: break
        }
        self.component.isStale = true
        self.updateRings(for: slot)
    }

    /// Call this after a member has become live or departed, or has gained or lost its detector.
    mutating func updateRings(for slot: Slot) {
        let record = self.table[slot]
        let liveRole: MemberRecord.Role = record.hasDetector ? .observer : .bystander
        let role = record.isLive ? liveRole : .absent
        guard role != record.role else { return }
        switch record.role {
        case .observer: self.liveRings.remove(slot, names: self.table.names)
        case .bystander: self.bystanders.remove(slot)
        case .absent: break
        }
        switch role {
        case .observer: self.liveRings.insert(slot, names: self.table.names)
        case .bystander: self.bystanders.insert(slot)
        case .absent: break
        }
        self.table[slot].role = role
        self.noteRingsChanged()
    }

    mutating func noteRingsChanged() {
        self.areNeighboursStale = true
        self.component.isStale = true
        self.component.ringEdges = []
    }
}
