// SPDX-License-Identifier: Apache-2.0
// What other traffic and other observers' crash reports count for. The built-in detector's tests have the same cases.

import GoferBrokeMembership
import Testing

@Suite(.cpuBound) struct EvidenceTests {
    /// Milliseconds after the last heartbeat. Traffic never shortens what the heartbeat earned.
    @Test(arguments: [(500, 3_400), (1_900, 4_300), (20_000, 22_400)])
    func silenceAfterTraffic(trafficUntil: Int, probedAt: Int) {
        var d = Dialogue(others: ["b", "c"])
        d.pass(.seconds(60), hearing: ["b", "c"])
        let first = stride(from: 0, to: 30_000, by: 100).first { passed in
            if passed <= trafficUntil { d.say(.activity(name: "b", generation: 1)) }
            return !d.pass(.milliseconds(100), hearing: ["c"]).isEmpty
        }
        #expect(first == probedAt - 100)
    }

    @Test func afterALateHeartbeatTrafficEarnsAWholeInterval() {
        var d = Dialogue(others: ["b", "c"])
        d.pass(.seconds(58), hearing: ["b", "c"])
        d.pass(.milliseconds(2_200), hearing: ["b"])
        d.say(.heartbeat(name: "c", generation: 1, roundTrip: nil))
        d.pass(.milliseconds(1_700))
        d.say(.activity(name: "b", generation: 1))
        #expect(d.pass(.milliseconds(3_300), hearing: ["c"]).isEmpty)
        #expect(!d.pass(.milliseconds(100), hearing: ["c"]).isEmpty)
    }

    @Test(arguments: [
        (AccusationReason.crashed, ProbeOutcome.refused, false, true), (.crashed, .refused, true, false),
        (.crashed, .unreachable, false, false), (.silent, .refused, false, false),
    ])
    func crashIsConfirmed(reported: AccusationReason, outcome: ProbeOutcome, isLinked: Bool, isConfirmed: Bool) {
        var d = Dialogue(others: ["b", "c", "d", "e"])
        d.pass(.seconds(1))
        if !isLinked { d.say(.linkClosed(name: "b", generation: 1, cause: .closedByUs)) }
        d.accuse("b", by: "c", reported)
        d.accuse("b", by: "d", reported)
        let actions = (0..<3).flatMap { _ in d.result("b", outcome) }
        #expect(actions.first == .accuse(target: "b", generation: 1, incarnation: 0, reason: isConfirmed ? .crashed : .unreachable))
        #expect(d.status("b") == (isConfirmed ? .dead : .suspect))
    }
}
