// SPDX-License-Identifier: Apache-2.0
// The rules of probes and reports. Each rule of docs/design/FAILURE-DETECTION.md has a test of its name.

import Testing

@testable import GoferBrokeMembership

@Suite(.cpuBound)
struct ProbingRuleTests {
    @Test("An answer to this node or a helper ends the round without a report", arguments: [nil, "c"])
    func probeBeforeReporting(helper: String?) {
        var silent = Dialogue(others: ["b", "c"])
        silent.pass(.seconds(60), hearing: ["b", "c"])
        let actions = silent.pass(.milliseconds(3_500), hearing: ["c"]) + silent.result("b", .answered, helper: helper)
        #expect(actions.probes("b") && !actions.reports("b"))

        var d = Dialogue(others: ["b", "c"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        d.result("b", .unreachable)
        d.result("b", .unreachable)
        #expect(d.result("b", .answered, helper: helper).isEmpty)
        #expect(d.result("b", .unreachable).isEmpty)
        #expect(d.status("b") == .alive && d.pass(.seconds(2), hearing: ["c"]).isEmpty)
        let fact = d.detector.reachability.first
        #expect(fact?.target == "b" && fact?.observer == helper && d.detector.reachability.count == 1)
        // Others reach it and we do not: a reason to doubt ourselves.
        #expect(d.detector.story(of: "b").contains { $0.event == .probed(helper: helper, outcome: .answered) })
        #expect(d.pass(.seconds(15)).contains { $0 == .probe(target: "b", generation: 1, timeout: .milliseconds(1_200)) })
    }

    @Test("A dial may take twice as long as the last answer took")
    func dialTimeout() {
        var d = Dialogue(others: ["b", "c"])
        d.say(.heartbeat(name: "b", generation: 1, roundTrip: .milliseconds(280)))
        d.pass(.milliseconds(100))
        let far = Array(repeating: DetectorAction.probe(target: "b", generation: 1, timeout: .milliseconds(1_120)), count: 3)
        #expect(d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut)).prefix(3) == far[...])
        // A helper that is nearer says no at once; we wait for our own dials.
        d.result("b", .unreachable, helper: "c")
        #expect(d.pass(.milliseconds(1_000)).isEmpty && d.status("b") == .alive)

        // Nothing is known of c: it is accused, and when a look finds it back, the next dial takes that long.
        d.say(.linkClosed(name: "c", generation: 1, cause: .timedOut))
        for _ in 0..<3 { d.result("c", .unreachable) }
        d.pass(.milliseconds(700))
        #expect(d.status("c") == .suspect)
        let look = DetectorAction.probe(target: "c", generation: 1, timeout: .milliseconds(1_200))
        #expect(d.pass(.milliseconds(2_000)).contains(look))
        d.say(.probeResult(target: "c", generation: 1, helper: nil, outcome: .answered, duration: .milliseconds(640)))
        #expect(d.status("c") == .alive)
        d.say(.linkOpened(name: "c", generation: 1))
        let next = d.say(.linkClosed(name: "c", generation: 1, cause: .timedOut))
        #expect(next.contains(.probe(target: "c", generation: 1, timeout: .milliseconds(1_280))))
        // A near answer is a near peer again.
        d.say(.probeResult(target: "c", generation: 1, helper: nil, outcome: .answered, duration: .milliseconds(1)))
        d.say(.linkOpened(name: "c", generation: 1))
        #expect(d.say(.linkClosed(name: "c", generation: 1, cause: .timedOut)).contains(.probe(target: "c", generation: 1)))
    }

    @Test("Traffic, an answered dial and a helper's answer each end this node's report", arguments: 0..<3)
    func acceptSignOfLife(kind: Int) {
        var d = Dialogue(others: ["b", "c"])
        d.loseAndReport("b")
        let actions = kind == 0 ? d.say(.activity(name: "b", generation: 1)) : d.result("b", .answered, helper: kind == 1 ? nil : "c")
        #expect(actions.contains(.retract(target: "b")))
        #expect(d.status("b") == .alive)
    }

    @Test("A newer generation that answers a dial ends the older one")
    func isSuperseded() {
        var d = Dialogue(others: ["b", "c"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .reset))
        #expect(
            d.result("b", .newerGeneration(5)) == [.declareDead(target: "b", generation: 1, incarnation: 0, reason: .superseded)]
        )
        #expect(
            d.say(.memberUpdated(Member(name: "b", generation: 5))) == [
                .declareAlive(target: "b", generation: 5, incarnation: 0)
            ]
        )
    }

    @Test("An observer dials a member as soon as another node reports it")
    func confirmDoubt() {
        var d = Dialogue(others: ["b", "c", "d"])
        d.pass(.milliseconds(1_000))
        #expect(
            d.accuse("b", by: "c") == [.declareSuspect(target: "b", generation: 1, incarnation: 0)] + probes("b")
        )
        // The same again, or another soon after, does not repeat it.
        #expect(d.accuse("b", by: "c").isEmpty && d.accuse("b", by: "d").isEmpty)
        d.result("b", .answered)
        #expect(d.status("b") == .suspect)
        #expect(d.pass(.milliseconds(500)).isEmpty)
    }

    @Test("A suspect that cannot be dialled is not probed while its link works")
    func confirmDoubtBehindNAT() {
        var d = Dialogue(others: ["c", "d"])
        d.say(.memberUpdated(Member(name: "b", generation: 1)))
        d.say(.linkOpened(name: "b", generation: 1))
        d.pass(.seconds(3), hearing: ["b", "c", "d"])
        d.accuse("b", by: "c")
        #expect(!d.pass(.seconds(5), hearing: ["b", "c", "d"]).reports("b"))
    }

    @Test("A member that has refuted is not probed for a second, however quickly it is reported again")
    func confirmDoubtAfterARefutation() {
        var d = Dialogue(others: ["b", "c", "d"], isLinked: false)
        d.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 1)))
        #expect(!d.accuse("b", by: "c", incarnation: 1).probes("b"))
        #expect(!d.pass(.milliseconds(900)).probes("b"))
        #expect(d.pass(.milliseconds(100)).probes("b"))
    }

    @Test("A reporter probes again through the other observers, and retracts if one reaches the member")
    func reprobeReported() {
        var d = Dialogue(others: ["b", "c", "e"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        for helper in [nil, nil, nil, "c", "e"] { d.result("b", .unreachable, helper: helper) }
        d.accuse("b", by: "c", .unreachable)
        #expect(d.status("b") == .suspect)
        #expect(d.pass(.milliseconds(900), hearing: ["c", "e"]).isEmpty)
        let looking = d.pass(.milliseconds(200), hearing: ["c", "e"])
        #expect(looking.contains(.probeThrough(helper: "e", target: "b", generation: 1)))
        #expect(!looking.contains(.probeThrough(helper: "c", target: "b", generation: 1)))
        #expect(d.result("b", .answered, helper: "e") == [.retract(target: "b")])
        #expect(d.status("b") == .suspect)
        // It is ours to judge again, and who reached it is asked again before we accuse it on another's word.
        for _ in 0..<3 { d.result("b", .unreachable) }
        let judging = d.pass(.milliseconds(1_100), hearing: ["c", "e"])
        #expect(judging == probes("b") + [.probeThrough(helper: "e", target: "b", generation: 1)])
        for _ in 0..<3 { #expect(d.result("b", .unreachable).isEmpty) }
        #expect(d.result("b", .answered, helper: "e").isEmpty)
    }

    @Test("The only observer probes again before it decides, however long earlier rounds have made its pause")
    func reprobeReportedAsSoleObserver() {
        var d = Dialogue(others: ["b"])
        for _ in 0..<5 {
            d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
            d.result("b", .answered)
        }
        d.loseAndReport("b")
        d.pass(.seconds(7), answering: ["b"])
        #expect(d.detector.statistics.deaths == 0 && d.status("b") == .alive)
    }

    @Test("Only a repeated probe asks helpers that must be dialled first")
    func reprobeReportedThroughUnlinkedHelpers() {
        var d = Dialogue(others: ["b", "c"], isLinked: false)
        #expect(d.loseAndReport("b").helpers(for: "b").isEmpty)
        #expect(d.pass(.seconds(1)).helpers(for: "b") == ["c"])
    }

    @Test("A closed link and a refused dial are reported as a crash at once")
    func refusalShowsCrash() {
        var d = Dialogue(others: ["b", "c"])
        let lost = d.say(.linkClosed(name: "b", generation: 1, cause: .ended))
        #expect(lost == probes("b") + [.probeThrough(helper: "c", target: "b", generation: 1)])
        #expect(
            d.result("b", .refused) == [
                .accuse(target: "b", generation: 1, incarnation: 0, reason: .crashed),
                .declareSuspect(target: "b", generation: 1, incarnation: 0),
            ]
        )
        #expect(d.result("b", .refused).isEmpty)
        #expect(
            d.accuse("b", by: "c", .crashed) == [.declareDead(target: "b", generation: 1, incarnation: 0, reason: .crashed)]
        )
    }

    @Test("A peer that dialled this node is dialled back until it answers")
    func verifyAddress() {
        var d = Dialogue(others: [])
        d.say(.memberUpdated(Member(name: "b", generation: 1)))
        d.say(.linkOpened(name: "b", generation: 1))
        #expect(d.pass(.milliseconds(1_500), hearing: ["b"]) == probes("b", 1))
        d.result("b", .answered)
        #expect(d.detector.member("b", at: d.now)?.isDiallable == true)
        #expect(d.pass(.seconds(60), hearing: ["b"]).isEmpty)
        // A peer behind NAT costs ever fewer dials, and is not suspected for it.
        var nat = Dialogue(others: [])
        nat.say(.memberUpdated(Member(name: "b", generation: 1)))
        nat.say(.linkOpened(name: "b", generation: 1))
        var dials = 0
        for _ in 0..<600 {
            for action in nat.pass(.seconds(1), hearing: ["b"]) {
                #expect(action == .probe(target: "b", generation: 1))
                dials += 1
                nat.result("b", .unreachable)
            }
        }
        #expect(dials >= 3 && dials <= 8 && nat.status("b") == .alive)
    }
}
