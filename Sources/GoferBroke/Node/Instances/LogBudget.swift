// SPDX-License-Identifier: Apache-2.0
// Limits a log line that clients can cause at any rate.

struct LogBudget: Sendable {
    private static let period = Duration.seconds(60)
    private static let linesPerPeriod = 10

    private var periodEnd = Duration.zero
    private var linesLeft = 0
    private var suppressedCount = 0

    /// Nil if the line must be suppressed. Otherwise, how many were suppressed since the previous one.
    mutating func takeLine(now: Duration) -> Int? {
        if now >= self.periodEnd {
            self.periodEnd = now + Self.period
            self.linesLeft = Self.linesPerPeriod
        }
        guard self.linesLeft > 0 else {
            self.suppressedCount += 1
            return nil
        }
        self.linesLeft -= 1
        defer { self.suppressedCount = 0 }
        return self.suppressedCount
    }
}
