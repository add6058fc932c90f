// SPDX-License-Identifier: Apache-2.0
// Declares a member suspect, alive or dead.

extension PhiAccrualDetector {
    mutating func declareSuspect(_ slot: Int32, now: DetectorTime) {
        self.setStatus(slot, .suspect)
        self.statistics.suspicions += 1
        self.details[self.ensureDetail(slot)].toldJudges = []
        self.tell(slot, .suspected, now: now)
        let record = self.records[Int(slot)]
        self.actions.append(
            .declareSuspect(target: self.names[Int(slot)], generation: record.generation, incarnation: record.incarnation)
        )
    }

    mutating func declareAlive(_ slot: Int32, now: DetectorTime) {
        self.noteRevival(from: self.records[Int(slot)].status)
        self.setStatus(slot, .alive)
        let detail = self.ensureDetail(slot)
        self.details[detail].backoff = 0
        self.tell(slot, .declaredAlive, now: now)
        let record = self.records[Int(slot)]
        self.actions.append(
            .declareAlive(target: self.names[Int(slot)], generation: record.generation, incarnation: record.incarnation)
        )
    }

    /// The one place where a node is declared dead.
    mutating func declareDead(_ slot: Int32, reason: DeathReason, accusing: Int, judges: Int, now: DetectorTime) {
        let record = self.records[Int(slot)]
        guard record.isLive, slot != self.selfSlot else { return }
        self.cancelCheck(slot)
        self.forgetReachability(slot)
        self.setStatus(slot, .dead)
        self.statistics.deaths += 1
        let detail = self.ensureDetail(slot)
        if let place = self.ownAccusation(detail) {
            self.details[detail].standing[place].hasVerdict = true
        }
        self.tell(slot, .declaredDead(reason, accusing: accusing, judges: judges), now: now)
        self.actions.append(
            .declareDead(
                target: self.names[Int(slot)],
                generation: record.generation,
                incarnation: record.incarnation,
                reason: reason
            )
        )
    }
}
