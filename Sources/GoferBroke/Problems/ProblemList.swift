// SPDX-License-Identifier: Apache-2.0
// Decides when a problem begins and ends.

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The current problems of a node. It reads no clock: the caller passes the time.
struct ProblemList: Sendable {
    /// The limit is for each code, so that a flood of one kind cannot hide another kind.
    static let subjectCountMax = 8

    private struct Condition {
        let subject: String
        let quietTime: Duration?
        let firstSeen: ContinuousClock.Instant
        var lastSeen: ContinuousClock.Instant
        var problem: Problem
        /// False until the condition has lasted for its kind's delay.
        var hasBegun = false
    }

    private var conditions: [Condition] = []

    /// The problems in the order in which their conditions were first observed.
    var current: [Problem] {
        self.conditions.filter(\.hasBegun).map(\.problem)
    }

    /// Records that a condition holds. `subject` distinguishes several problems with the same code.
    ///
    /// - Returns: The problem, if it begins with this call.
    mutating func observe(_ kind: ProblemKind, subject: String = "", detail: String, at now: ContinuousClock.Instant, date: Date)
        -> Problem?
    {
        let known = self.conditions.firstIndex { $0.problem.code == kind.code && $0.subject == subject }
        let index = known ?? self.conditions.count
        if known == nil {
            guard self.conditions.count(where: { $0.problem.code == kind.code }) < Self.subjectCountMax else { return nil }
            let problem = Problem(code: kind.code, severity: kind.severity, summary: "", advice: kind.advice, since: date)
            self.conditions.append(Condition(subject: subject, quietTime: kind.quietTime, firstSeen: now, lastSeen: now, problem: problem))
        }
        self.conditions[index].lastSeen = now
        self.conditions[index].problem.summary = "\(kind.message) (\(detail))"
        self.conditions[index].problem.advice = kind.advice
        guard !self.conditions[index].hasBegun, now - self.conditions[index].firstSeen >= kind.delay else { return nil }
        self.conditions[index].hasBegun = true
        return self.conditions[index].problem
    }

    /// Records that a condition no longer holds, and returns the problems that end.
    mutating func resolve(_ kind: ProblemKind, subject: String = "") -> [Problem] {
        self.remove { $0.problem.code == kind.code && $0.subject == subject }
    }

    /// Ends the conditions whose quiet time has passed, and returns the problems that end.
    mutating func expire(at now: ContinuousClock.Instant) -> [Problem] {
        self.remove { condition in condition.quietTime.map { now - condition.lastSeen >= $0 } ?? false }
    }

    private mutating func remove(where isOver: (Condition) -> Bool) -> [Problem] {
        let ended = self.conditions.filter { $0.hasBegun && isOver($0) }.map(\.problem)
        self.conditions.removeAll(where: isOver)
        return ended
    }
}
