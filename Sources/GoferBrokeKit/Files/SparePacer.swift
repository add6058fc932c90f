// SPDX-License-Identifier: Apache-2.0
// Limits how often a store asks a second member for what a first one has not delivered.

internal import GoferBroke

/// Spaces the spare requests of one store.
///
/// A late answer does not show whose link is slow. If it is this node's, every spare request adds to the delay. So each one doubles the
/// pause before the next, and only one that overtakes the first request ends the pause.
final class SparePacer: Sendable {
    private struct Pause: Sendable {
        let length: Duration
        let end: Duration
    }

    private static let pauseMin = Duration.seconds(1)
    /// Below the default stall timeout, so that a download can ask another holder before it fails.
    private static let pauseMax = Duration.seconds(16)
    /// This long after a pause has ended, the next one is short again.
    private static let memory = Duration.seconds(60)

    private let pause = Mutex<Pause?>(nil)

    /// Books a spare request, unless it must wait.
    func take(now: Duration) -> Bool {
        self.pause.withLock { pause in
            var length = Self.pauseMin
            if let last = pause, now < last.end + Self.memory {
                guard now >= last.end else { return false }
                length = min(last.length * 2, Self.pauseMax)
            }
            pause = Pause(length: length, end: now + length)
            return true
        }
    }

    func noteOvertaking() {
        self.pause.withLock { $0 = nil }
    }
}
