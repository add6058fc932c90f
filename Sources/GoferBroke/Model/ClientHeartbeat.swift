// SPDX-License-Identifier: Apache-2.0
// When a client sends PING, and when it gives up on a silent node.

/// When a client sends PING, and when it gives up on a silent node.
///
/// It counts unanswered PINGs instead of measuring time, so a pause of the client itself counts as one interval at most.
package struct ClientHeartbeat: Sendable {
    /// With this interval, a stream ends 20 to 25 s after the node's last byte.
    package static let defaultInterval = Duration.seconds(5)
    private static let unansweredMax = 4

    private let interval: Duration
    private var unansweredCount = 0
    /// When the next PING is due.
    private(set) var due: ContinuousClock.Instant

    /// The first PING is due after one `interval`, so a short command sends none.
    package init(interval: Duration) {
        self.interval = interval
        self.due = .now + interval
    }

    /// How long the first unanswered PING may wait.
    package var patience: Duration { self.interval * Self.unansweredMax }

    /// Whether the node counts as silent when the next PING is due.
    var isExhausted: Bool { self.unansweredCount >= Self.unansweredMax }

    /// Any bytes count, because a PONG may wait behind a large frame.
    mutating func noteInput() {
        self.unansweredCount = 0
    }

    mutating func notePing() {
        self.unansweredCount += 1
        self.due = .now + self.interval
    }
}
