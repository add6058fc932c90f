// SPDX-License-Identifier: Apache-2.0
// The summary for each status and cause. The detector here also shows that the public API is enough to write one.

import GoferBroke
import GoferBrokeMembership
import Testing

private struct FixedDetector: FailureDetector {
    var report: MemberReport
    var events: [StoryEvent]

    var memberNames: [String] { [self.report.name] }
    var accusationsOfOthers: [Accusation] { [] }
    var reachability: [ReachabilityFact] { [ReachabilityFact(observer: "c", target: "b", generation: 1, time: .zero)] }
    var localHealth: Int { 0 }
    var statistics: DetectorStatistics { DetectorStatistics() }

    func handle(_ input: DetectorInput, now: DetectorTime) -> [DetectorAction] { [] }
    func phi(of name: String, at now: DetectorTime) -> Double { 0 }
    func status(of name: String) -> MemberStatus? { self.report.status }
    func members(at now: DetectorTime) -> [MemberReport] { [self.report] }
    func member(_ name: String, at now: DetectorTime) -> MemberReport? { self.report }
    func story(of name: String) -> [StoryEntry] { self.events.map { StoryEntry(time: .zero, event: $0) } }
}

@Suite struct ExplanationTests {
    private func explanation(_ events: [StoryEvent], _ reasons: [AccusationReason], after time: Duration = .seconds(14)) -> Explanation {
        let report = MemberReport(name: "b", generation: 1, accusers: reasons.isEmpty ? [] : ["a"], reasons: reasons, judges: ["a", "c"])
        return Explanation(of: "b", by: FixedDetector(report: report, events: events), at: DetectorTime.zero + time)
    }

    private func conclusion(_ status: GoferBroke.Member.Status, _ events: [StoryEvent], _ reasons: [AccusationReason] = []) -> String? {
        self.explanation(events, reasons).summary(of: GoferBroke.Member(name: "b", generation: 1, status: status)).first
    }

    @Test(arguments: [
        (DeathReason.crashed, "its connections were reset and its port refuses connections; 2 of 2 observers reported this"),
        (.majority, "its heartbeats stopped and it does not answer probes; 2 of 2 observers reported this, and it was declared dead"),
        (.superseded, "a newer process with the same name answered at its address"),
        (.silent, "its heartbeats stopped; this node declared it dead"),
        (.told, "another member declared it dead"),
    ])
    func aDeathIsExplainedByItsCause(reason: DeathReason, cause: String) {
        let events: [StoryEvent] = [.suspected, .declaredDead(reason, accusing: 2, judges: 2), .probed(helper: nil, outcome: .refused)]
        #expect(self.conclusion(.dead, events, [.silent, .unreachable]) == "b is dead: \(cause) 14 s ago")
    }

    @Test func aDeathWithoutItsHistoryIsExplainedByTheReports() {
        #expect(self.conclusion(.dead, [], [.crashed]) == "b is dead: its connections were reset and its port refuses connections")
        let earlierDeath: [StoryEvent] = [.declaredDead(.crashed, accusing: 2, judges: 2), .restarted(generation: 2)]
        #expect(self.conclusion(.dead, earlierDeath) == "b is dead: it stopped responding")
        let inherited = "b is dead: it had already been declared dead when this node first heard of it 14 s ago"
        #expect(self.conclusion(.dead, [.heldForDead]) == inherited)
    }

    @Test func theOtherStatusesAreExplained() {
        #expect(self.conclusion(.alive, []) == "b is alive: no member suspects it, and this node has no direct connection to it")
        #expect(self.conclusion(.left, [.left]) == "b has left: it announced a graceful shutdown 14 s ago")
        let suspect = "b is suspect: it does not answer probes; 1 of 2 observers reported this; the suspicion began 14 s ago"
        #expect(self.conclusion(.suspect, [.suspected], [.unreachable]) == suspect)
    }

    @Test func theRecentPastIsToldWhateverTheStatusIs() {
        var explanation = self.explanation([.suspected], [])
        explanation.episodes = [
            MemberEpisodes(member: "b", kind: .crash, count: 4, spanMilliseconds: 59_999),
            MemberEpisodes(member: "b", kind: .absence, count: 1, spanMilliseconds: 60_000),
        ]
        let past = "It crashed and restarted 4 times in the last minute, and stopped answering and returned once in the last 2 minutes."
        for status in [GoferBroke.Member.Status.alive, .suspect, .dead] {
            #expect(explanation.summary(of: GoferBroke.Member(name: "b", generation: 1, status: status)).last?.hasPrefix(past) == true)
        }
    }

    @Test func reportersThatWereNotCountedAreExplained() {
        func reporters(_ status: GoferBroke.Member.Status, _ event: StoryEvent, judges: [String]) -> String {
            let report = MemberReport(name: "b", generation: 1, accusers: ["a", "c", "d"], reasons: [.crashed], judges: judges)
            let explanation = Explanation(of: "b", by: FixedDetector(report: report, events: [event]), at: DetectorTime.zero)
            return explanation.summary(of: GoferBroke.Member(name: "b", generation: 1, status: status))[1]
        }
        let afterLateReport = reporters(.dead, .declaredDead(.crashed, accusing: 2, judges: 3), judges: ["a", "c", "d"])
        #expect(afterLateReport == "The decision was based on 2 reports. It is now reported by a, c, d.")
        #expect(reporters(.suspect, .suspected, judges: ["a", "c", "e"]) == "Reported by a, c, d (not an observer).")
    }

    /// `storyEvents` in the page's cluster.js finds earlier status changes by these beginnings.
    @Test(arguments: [
        (StoryEvent.suspected, "marked suspect"),
        (.declaredAlive, "marked alive"),
        (.declaredDead(.crashed, accusing: 2, judges: 2), "declared dead"),
        (.left, "left the cluster"),
        (.restarted(generation: 2), "restarted as"),
    ])
    func theHistoryHasTheWordingThatTheWebPageReads(event: StoryEvent, beginning: String) {
        let lines = self.explanation([event], []).lines(of: GoferBroke.Member(name: "b", generation: 1, status: .alive))
        #expect(lines.last?.hasPrefix("14.0 s ago: \(beginning)") == true)
    }

    @Test func theLongFormStartsWithTheSummaryAndEndsWithTheHistory() {
        let explanation = self.explanation(
            [.suspected, .declaredDead(.soleJudge, accusing: 1, judges: 1)],
            [.linkLost],
            after: .seconds(600)
        )
        let member = GoferBroke.Member(name: "b", generation: 1, status: .dead)
        let (summary, lines) = (explanation.summary(of: member), explanation.lines(of: member))
        #expect(summary.count == 3 && summary[1] == "Reported by a.")
        #expect(summary.first?.hasSuffix("1 of 1 observer reported this, and it was declared dead 10 min ago") == true)
        #expect(lines.starts(with: summary))
        #expect(lines.last?.hasPrefix("600.0 s ago: declared dead") == true)
    }
}
