// SPDX-License-Identifier: Apache-2.0
// Follows the cluster map, in which members join, restart, refute, leave and are forgotten.

extension PhiAccrualDetector {
    mutating func updateSelf(name: String, generation: UInt64) {
        let isRenamed = NameKey(name) != NameKey(self.name)
        if isRenamed {
            self.forgetMember(name)
            self.liveRings.remove(.own, names: self.table.names)
            self.table.rename(.own, to: name)
            self.liveRings.insert(.own, names: self.table.names)
            self.noteRingsChanged()
        }
        guard isRenamed || generation != self.table[.own].generation else { return }
        self.table[.own].generation = generation
        self.republishOwnReports()
    }

    mutating func updateMember(_ member: Member) {
        guard let slot = self.table.slot(of: member.name) else {
            self.addMember(member)
            return
        }
        let record = self.table[slot]
        guard slot != .own, member.generation >= record.generation else { return }
        if member.generation > record.generation {
            self.beginGeneration(slot, member)
        } else if member.hasLeft {
            self.table[slot].incarnation = max(record.incarnation, member.incarnation)
            self.noteLeft(slot)
        } else if member.incarnation > record.incarnation {
            self.acceptRefutation(slot, incarnation: member.incarnation)
            self.updateAbilities(slot, member)
        } else if member.incarnation == record.incarnation, record.status != .left {
            self.updateAbilities(slot, member)
        }
    }

    private mutating func updateAbilities(_ slot: Slot, _ member: Member) {
        self.table[slot].isDiallable = self.table[slot].isDiallable || member.isDiallable
        self.table[slot].hasDetector = member.hasDetector
        self.updateRings(for: slot)
    }

    private mutating func addMember(_ member: Member) {
        let slot = self.table.add(member.name)
        self.copyRecord(of: member, to: slot)
        self.component.isStale = true
        if member.hasLeft {
            self.setState(slot, .left)
        } else if member.isHeldForDead {
            // It died before this node knew it, and the members of that time have decided.
            self.setState(slot, .dead)
            self.record(.heldForDead, of: slot)
        } else {
            self.setState(slot, .alive)
        }
        self.adoptEarlyReports()
    }

    private mutating func copyRecord(of member: Member, to slot: Slot) {
        self.table[slot].generation = member.generation
        self.table[slot].incarnation = member.incarnation
        self.table[slot].hasDetector = member.hasDetector
        self.table[slot].isDiallable = member.isDiallable
        self.table[slot].silentSince = self.now
    }

    /// The member has restarted. No evidence about its previous process applies, and no report by that process counts.
    private mutating func beginGeneration(_ slot: Slot, _ member: Member) {
        self.dropLink(slot)
        self.rounds[slot] = nil
        self.answers[slot] = nil
        self.copyRecord(of: member, to: slot)
        if self.table.hasDetail(slot) {
            self.table[detail: slot].heardAt = self.now
            self.table[detail: slot].hasHungUp = false
            self.table[detail: slot].patience = 1
            self.table[detail: slot].backoff = Backoff(until: self.now)
        }
        self.dropOutdatedReports(of: slot)
        self.dropOutdatedReports(by: slot)
        // Reports by the new generation may have arrived before its record. The next tick reviews their targets.
        self.component.isStale = true
        self.record(.restarted(generation: member.generation), of: slot)
        if member.hasLeft {
            self.noteLeft(slot)
            return
        }
        self.revive(slot)
        self.updateRings(for: slot)
        self.review(slot)
    }

    /// A greater incarnation voids all earlier reports, as in SWIM. Only the member itself can publish one, so it is running.
    private mutating func acceptRefutation(_ slot: Slot, incarnation: UInt64) {
        let before = self.table[slot].status
        if self.reportedByUs.contains(slot) {
            self.learnFromFalseReport(slot)
        }
        // A round that began before the refutation would report the new incarnation, and start the other observers' rounds again.
        // A hang-up may be newer than the refutation, so its round goes on.
        if !self.table[detail: slot].hasHungUp {
            self.rounds[slot] = nil
        }
        self.table[slot].incarnation = incarnation
        self.restartSilence(slot)
        self.dropOutdatedReports(of: slot)
        if before != .alive || self.table.hasDetail(slot) {
            self.record(.refuted(incarnation: incarnation), of: slot)
        }
        if before == .dead {
            self.statistics.deathsTakenBack += 1
        }
        self.revive(slot)
        self.table[detail: slot].hasHungUp = false
        // If the member answers others but not this node, reports and refutations would otherwise alternate at network speed.
        self.table[detail: slot].backoff = Backoff(pause: Self.shortestBackoff, until: self.now.advanced(by: Self.shortestBackoff))
        self.review(slot)
    }

    /// If most observers shared the report, the member was at fault, for example by being frozen. Otherwise this node may be.
    private mutating func learnFromFalseReport(_ slot: Slot) {
        let observers = self.observers(of: slot)
        if observers.count == 1 || !isMajority(self.countVotes(on: slot, observers: observers), of: observers) {
            self.health.wasDoubted(now: self.now)
        }
        self.growPatience(slot)
    }

    private mutating func revive(_ slot: Slot) {
        self.setForgottenElsewhere(slot, false)
        if self.table[slot].status != .alive {
            self.declareAlive(slot)
        }
    }

    private mutating func noteLeft(_ slot: Slot) {
        guard self.table[slot].status != .left else { return }
        self.rounds[slot] = nil
        self.answers[slot] = nil
        self.retractOwnReport(of: slot)
        self.setState(slot, .left)
        if self.table.hasDetail(slot) {
            self.record(.left, of: slot)
        }
    }

    /// Removes the member's slot from every table, because another member will get it.
    mutating func forgetMember(_ name: String) {
        guard let slot = self.table.peer(name) else { return }
        let record = self.table[slot]
        if record.status == .suspect {
            // The engine may have learned the member again before it carried out this suspicion. Nothing else would end it there.
            self.actions.append(.declareAlive(target: name, generation: record.generation, incarnation: record.incarnation))
        }
        self.setState(slot, .forgotten)
        self.dropLink(slot)
        self.forgetReports(ofAndBy: slot)
        self.forgetProbes(ofAndThrough: slot)
        self.revivalCandidates.remove(slot)
        self.neighbours.removeAll { $0 == slot }
        self.component.doubted.removeAll { $0 == slot }
        self.component.epoch += 1
        self.table.remove(slot)
        self.noteRingsChanged()
    }
}
