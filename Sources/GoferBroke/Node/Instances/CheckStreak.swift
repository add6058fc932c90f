// SPDX-License-Identifier: Apache-2.0
// The thresholds of a check.

/// Counts the latest results in a row that agree.
package struct CheckStreak: Sendable {
    private let failures: Int
    private let successes: Int
    /// Negative for failures. A warning counts as a success.
    private var count = 0

    package init(failures: Int, successes: Int) {
        self.failures = failures
        self.successes = successes
    }

    /// Returns whether the result decides the check's state.
    package mutating func add(_ health: ServiceInstance.Health) -> Bool {
        self.count = health.isOffered ? max(self.count, 0) + 1 : min(self.count, 0) - 1
        return self.count >= self.successes || -self.count >= self.failures
    }
}
