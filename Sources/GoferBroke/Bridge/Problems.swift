// SPDX-License-Identifier: Apache-2.0
// Reads the core's problem list, and adds the conditions that only Swift can see.

internal import CGoferBroke
internal import GoferBrokeConfiguration

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The parts of a problem that are the same each time it occurs.
struct ProblemKind: Sendable {
    let code: Problem.Code
    let severity: Problem.Severity
    /// The log message, and the start of ``Problem/summary``.
    let message: String
    let advice: String

    /// The codes that the core defines.
    static var all: [Self] {
        var kinds: [Self] = []
        var kind = gb_problem()
        while gb_bridge_problem_kind(kinds.count, &kind) {
            kinds.append(Self(kind))
        }
        return kinds
    }

    func summary(detail: String) -> String { "\(self.message) (\(detail))" }
}

extension ProblemKind {
    fileprivate init(_ problem: gb_problem) {
        self.init(
            code: Problem.Code(rawValue: problem.code.text),
            severity: problem.severity == GB_SEVERITY_ERROR ? .error : .warning,
            message: problem.message.text,
            advice: problem.advice.text
        )
    }
}

/// The beginning or the end of a problem.
package struct ProblemChange: Sendable {
    let kind: ProblemKind
    let detail: String
    let hasEnded: Bool

    init(_ event: gb_event) {
        var problem = gb_problem()
        (problem.code, problem.message, problem.advice, problem.severity) = (event.name, event.text, event.context, UInt32(event.reason))
        self.kind = ProblemKind(problem)
        self.detail = event.payload.text
        self.hasEnded = event.flags & GB_PROBLEM_HAS_ENDED != 0
    }
}

extension Problem {
    /// The current problems of a node; nil without memory.
    static func all(of node: OpaquePointer) -> [Problem]? {
        var problems: [Problem] = []
        let err = withUnsafeMutablePointer(to: &problems) { problems in
            gb_node_problems(
                node,
                { user, problem in
                    guard let problems = user?.assumingMemoryBound(to: [Problem].self), let problem else { return false }
                    problems.pointee.append(Problem(problem.pointee))
                    return true
                },
                problems
            )
        }
        return err == GB_OK ? problems : nil
    }

    private init(_ problem: gb_problem) {
        let kind = ProblemKind(problem)
        self.init(
            code: kind.code,
            severity: kind.severity,
            summary: kind.summary(detail: problem.detail.text),
            advice: kind.advice,
            since: Date(timeIntervalSince1970: Double(problem.since_ms) / 1_000)
        )
    }
}

extension NodeHandle {
    /// Records a condition with one of the core's codes, or ends it if `detail` is nil. `subject` distinguishes problems with one code.
    func setProblem(_ code: Problem.Code, subject: String = "", detail: String?) {
        _ = self.withCore { gb_bridge_set_problem($0, code.rawValue, subject, detail) }
    }

    /// Records a warning of the application.
    func report(_ code: Problem.Code, message: String, detail: String, advice: String, quietTime: Duration) {
        _ = self.withCore { gb_bridge_report_problem($0, code.rawValue, message, detail, advice, quietTime.clampedMicroseconds) }
    }

    /// Starts the delay of `no_seed_answers` while the core may still lack seeds. `failure` says why it has none.
    func noteJoining(failure: String? = nil) {
        _ = self.withCore { gb_bridge_note_joining($0, failure) }
    }
}
