// SPDX-License-Identifier: Apache-2.0
// When a connection last heard from its node.

/// Readers compare it with the clock themselves, so a copy ages even while the connection's thread is stuck.
final class NodeContact: Sendable {
    static var now: Duration { .nanoseconds(CoreClock.nanoseconds) }

    private let last = Mutex(NodeContact.now)
    private let silenceMax: Duration

    /// A node answers one heartbeat in each interval, and may take another interval to do so.
    init(heartbeatInterval: Duration) {
        self.silenceMax = heartbeatInterval * 2
    }

    func note() {
        self.last.withLock { $0 = Self.now }
    }

    /// The time of the last contact, if the next one is overdue.
    var silentSince: Duration? {
        let last = self.last.withLock { $0 }
        return Self.now - last > self.silenceMax ? last : nil
    }
}
