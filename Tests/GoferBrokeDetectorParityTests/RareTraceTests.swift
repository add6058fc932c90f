// SPDX-License-Identifier: Apache-2.0
// Traces that the random ones reach too rarely. Each ends just after the decision that it is about.

import GoferBrokeMembership
import Testing

@Suite("Both detectors in rare traces")
struct RareTraceTests {
    private func expectBoth(
        choose choice: Choice,
        about member: Int,
        times: Int,
        in trace: Trace,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let comparison = Comparison(try Replay(trace))
        #expect(comparison.unexplained == nil, "\(comparison.report)", sourceLocation: sourceLocation)
        for (side, log) in comparison.replay.logs {
            let count = log.count { $0.decision == Decision(member: member, choice: choice) }
            #expect(count == times, "in \(side)", sourceLocation: sourceLocation)
        }
    }

    /// This node has a link to none of member 7's other observers.
    @Test func anOverdueNeighbourIsProbedThroughUnlinkedHelpers() throws {
        let trace = Trace(memberCount: 20, duration: 14_000, events: [(9_100, .path(7, .stalled)), (9_950, .linkCloses(7, .timedOut))])
        try self.expectBoth(choose: .askHelpers, about: 7, times: 1, in: trace)
    }

    @Test func aNeighbourThatHadALinkGetsNoTimeToLink() throws {
        let trace = Trace(memberCount: 20, duration: 6_000, events: [(2_800, .path(16, .silent)), (2_800, .linkCloses(16, .closedByUs))])
        try self.expectBoth(choose: .patientProbe, about: 16, times: 1, in: trace)
    }

    /// Three answered rounds have lengthened the pause. The fourth finds the member dead, and the fifth confirms that.
    @Test func aNewDoubtShortensThePauseBetweenRounds() throws {
        let trace = Trace(memberCount: 2, duration: 20_000, events: [(1_000, .path(1, .stalled)), (15_000, .path(1, .superseded))])
        try self.expectBoth(choose: .quickProbe, about: 1, times: 5, in: trace)
    }

    /// After the refutation this node waits a second before it confirms the reports. C's final probe comes first.
    @Test func anObserverReportsAMemberAfterAFailedFinalProbe() throws {
        let failure: [(Milliseconds, Event)] = [(3_000, .path(1, .refusing)), (3_000, .linkCloses(1, .timedOut)), (3_000, .refutation(1))]
        let trace = Trace(memberCount: 7, duration: 4_200, events: failure + (2...6).map { (3_050, .report(1, by: $0, .linkLost)) })
        try self.expectBoth(choose: .accuse(.unreachable, incarnation: 1), about: 1, times: 1, in: trace)
    }

    @Test func aLinkThatTimesOutLeavesATickToRefuteCrashReports() throws {
        let reports: [(Milliseconds, Event)] = (2...4).map { (3_500, .report(1, by: $0, .crashed)) }
        let trace = Trace(memberCount: 5, duration: 4_000, events: reports + [(3_550, .linkCloses(1, .timedOut)), (3_550, .refutation(1))])
        try self.expectBoth(choose: .declare(.dead), about: 1, times: 0, in: trace)
    }

    @Test func trafficEndsThePatienceWithAMemberThatOnlyHelpersReach() throws {
        let trace = Trace(
            memberCount: 3,
            duration: 22_000,
            events: [(12_250, .path(1, .indirect)), (15_550, .traffic(1)), (15_550, .linkCloses(1, .timedOut))]
        )
        try self.expectBoth(choose: .patientProbe, about: 1, times: 1, in: trace)
    }

    /// This node alone was a majority against member 1. When member 2 returns, its old report makes a new one.
    @Test func theVoteOfAReturningObserverStartsTheRefutationTime() throws {
        let trace = Trace(
            memberCount: 3,
            duration: 15_000,
            events: [
                (9_250, .path(1, .silent)), (10_700, .path(2, .refusing)), (10_700, .linkCloses(2, .ended)),
                (11_800, .report(1, by: 2, .silent)), (13_550, .path(2, .healthy)), (13_550, .refutation(2)), (13_550, .linkOpens(2)),
            ]
        )
        try self.expectBoth(choose: .declare(.dead), about: 1, times: 0, in: trace)
    }
}
