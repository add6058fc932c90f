// SPDX-License-Identifier: Apache-2.0
// Rebuilds the node's state from a snapshot of the members after events were dropped.

extension GossipNode {
    /// The caller holds `applying`.
    func resynchroniseDetector(with members: [Member], isAgain: Bool) throws(GoferBrokeError) {
        let accusations = members.flatMap { self.handle.accusations(by: $0.name) }
        try self.handle.act(self.detector.catchUp(members: members, accusations: accusations, time: self.detector.time, isAgain: isAgain))
    }

    func reportLag(_ count: Int) {
        // The snapshot may be older than the last dropped events, so the node reads it a second time.
        self.state.withLock { $0.catchUpAt = ContinuousClock.now + Self.pictureAgeMax }
        self.hub.lag(count)
    }

    func resynchroniseIfDue() {
        let isPictureNew = self.state.withLock { state in
            guard let at = state.catchUpAt, ContinuousClock.now >= at else { return false }
            state.catchUpAt = nil
            return true
        }
        if isPictureNew {
            self.carryOut { $0.resynchroniseAgain(reading: self.handle) }
        }
    }
}
