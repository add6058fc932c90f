// SPDX-License-Identifier: Apache-2.0
// Rebuilds the node's state from a snapshot of the members after events were dropped.

internal import Logging

extension GossipNode {
    /// Events were lost between the core and here: everything that is built from them is built anew.
    func onLagged(_ count: Int) {
        if count > 0 {
            self.logger.warning("events were dropped, reading anew", metadata: ["count": "\(count)"])
        }
        self.catchUp()
        // The picture may be older than the last events that were lost.
        self.state.withLock { state in
            state.catchUpAt = ContinuousClock.now + Self.pictureAgeMax
            state.newLives = NewLives()  // the news that one waits for may be among them
        }
        self.hub.lag(count)
    }

    func catchUp(isAgain: Bool = false) {
        let time = self.detector.time
        let members = self.handle.members().filter { !$0.isSelf }
        let accusations = members.flatMap { self.handle.accusations(by: $0.name) }
        // A node that is closing has nobody to act for it.
        try? self.applying.withLock { _ throws(GoferBrokeError) in
            try self.handle.act(self.detector.catchUp(members: members, accusations: accusations, time: time, isAgain: isAgain))
        }
        for member in members {
            let deltas = self.handle.deltas(of: member.name, lane: .config) ?? []
            self.carryOut { $0.handle(deltas, of: member.name) }
        }
    }
}
