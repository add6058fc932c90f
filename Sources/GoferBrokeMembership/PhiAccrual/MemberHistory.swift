// SPDX-License-Identifier: Apache-2.0
// The bounded history of a member, which the API calls its story.

struct MemberHistory: Sendable {
    /// Heartbeats are summed up into one entry, or they would push out all others.
    var heartbeats = HeartbeatTally()
    /// The observers that the history has named during the current suspicion.
    var namedObservers: [Slot] = []
    private var ring = StoryRing()

    mutating func append(_ entry: StoryEntry, limit: Int) {
        if let summary = self.heartbeats.entry {
            self.heartbeats = HeartbeatTally()
            self.ring.append(summary, limit: limit)
        }
        self.ring.append(entry, limit: limit)
    }

    /// Oldest first.
    var entries: [StoryEntry] {
        guard let summary = self.heartbeats.entry else { return self.ring.inOrder }
        return self.ring.inOrder + [summary]
    }
}
