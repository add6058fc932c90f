// SPDX-License-Identifier: Apache-2.0
// The rules of observers and of a death. Each rule of docs/design/FAILURE-DETECTION.md has a test of its name.

import Testing

@testable import GoferBrokeMembership

@Suite(.cpuBound)
struct DecisionRuleTests {
    @Test("A member belongs to the component while a link, an answer or an observer that does not report it leads there", arguments: 0..<4)
    func findComponent(path: Int) throws {
        let names = (1...30).map { "n\($0)" }
        var d = Dialogue(others: names, isLinked: false)
        let member = try d.unobservedMember()
        let neighbour = try #require(member.monitors.first)
        for observer in member.monitors.dropFirst(path == 0 ? 1 : 0) { d.accuse(member.name, by: observer) }
        if path == 1 { d.say(.linkOpened(name: member.name, generation: 1)) }
        if path == 2 { d.result(member.name, .answered) }
        d.pass(.milliseconds(100))
        let isObserver = d.detector.member(neighbour, at: d.now)?.judges.contains(member.name)
        #expect(isObserver == (path < 3))
    }

    @Test("This node decides alone on a member that others have forgotten")
    func isSoleObserver() {
        // Of forty members most are judged by others than us.
        let names = (0..<40).map { "m\($0)" }
        var d = Dialogue(others: names, isLinked: false)
        guard let stranger = names.first(where: { d.detector.member($0, at: d.now)?.judges.contains("a") == false }) else {
            Issue.record("we judge everybody")
            return
        }
        let news = DetectorInput.buried(target: stranger, generation: 1, incarnation: 0, by: "m0")
        var answered = d
        #expect(answered.say(news).filter(isProbe) == probes(stranger))
        answered.result(stranger, .answered)
        answered.pass(.seconds(15), hearing: names)
        #expect(answered.status(stranger) == .alive)

        d.say(news)
        for _ in 0..<3 { d.result(stranger, .unreachable) }
        d.pass(.seconds(1), hearing: names.filter { $0 != stranger })
        #expect(d.status(stranger) == .suspect)
        #expect(d.detector.member(stranger, at: d.now)?.judges == ["a"])
        for _ in 0..<11 {
            d.pass(.seconds(1), hearing: names.filter { $0 != stranger })
            d.say(news)
        }
        #expect(d.status(stranger) == .dead)
        #expect(d.detector.brokenInvariant == nil)
    }

    @Test("A majority of crash reports is proof, except to a node that still hears the member")
    func proofOfCrash() {
        var d = Dialogue(others: ["b", "c", "d", "e"])
        for accuser in ["c", "d", "e"] {
            d.accuse("b", by: accuser, .crashed)
        }
        #expect(d.status("b") == .suspect)
        // It refutes as soon as it hears of that; if it does not live, our link ends too.
        var refuted = d
        refuted.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 1, isDiallable: true)))
        #expect(refuted.status("b") == .alive)
        let actions = d.say(.linkClosed(name: "b", generation: 1, cause: .reset))
        #expect(actions.contains(.declareDead(target: "b", generation: 1, incarnation: 0, reason: .crashed)))
    }

    @Test("Half of the observers are no majority")
    func isMajority() {
        let others = ["c", "d", "e"]
        var d = Dialogue(others: ["b"] + others)
        d.loseAndReport("b")
        d.accuse("b", by: "c")
        d.pass(.seconds(30), hearing: others)
        #expect(d.status("b") == .suspect)
        d.accuse("b", by: "d")
        d.pass(.seconds(2), hearing: others)
        #expect(d.status("b") == .dead)
    }

    @Test("A member that this node hears has the longest timeout after its last sign of life")
    func hasReprieveWhileHeard() {
        var d = Dialogue(others: ["b", "c", "d", "e"])
        d.accuse("b", by: "c")
        d.accuse("b", by: "d")
        d.result("b", .answered)
        #expect(d.pass(.seconds(21), hearing: ["b", "c", "d", "e"], answering: ["b"]).allSatisfy { !isDeath($0) })
        #expect(d.status("b") == .suspect && d.detector.member("b", at: d.now)?.accusers == ["c", "d"])
        // Two of four judges are no majority; with the third the suspicion time is over, but the accused may not know of it yet.
        d.accuse("b", by: "e")
        // It answers the final probe, so it lives while it is heard, and for the longest suspicion time after that.
        let heard = d.pass(.seconds(21), hearing: ["b", "c", "d", "e"], answering: ["b"])
        #expect(heard.allSatisfy { !isDeath($0) })
        let soon = d.pass(.milliseconds(5_900), hearing: ["c", "d", "e"])
        #expect(soon.allSatisfy { !isDeath($0) })
        let end = d.pass(.milliseconds(200), hearing: ["c", "d", "e"])
        #expect(end.contains(.declareDead(target: "b", generation: 1, incarnation: 0, reason: .majority)))
    }

    @Test(
        "Three of four observers need the longest timeout only after a late heartbeat or a false suspicion",
        arguments: ["calm", "late heartbeat", "false suspicion"]
    )
    func endOfSuspicionTimeout(network: String) {
        let others = ["c", "d", "e"]
        var d = Dialogue(others: ["b"] + others)
        d.pass(.seconds(10), hearing: ["b"] + others)
        if network == "late heartbeat" {
            d.pass(.milliseconds(2_500), hearing: ["b", "d", "e"])
            d.say(.heartbeat(name: "c", generation: 1, roundTrip: nil))
        } else if network == "false suspicion" {
            d.accuse("c", by: "d")
            d.say(.retraction(accuser: "d", target: "c"))
        }
        d.loseAndReport("b")
        for observer in ["c", "d"] { d.accuse("b", by: observer) }
        d.pass(.seconds(3), hearing: others, answering: others)
        #expect(d.status("b") == (network == "calm" ? .dead : .suspect))
        d.pass(.milliseconds(3_100), hearing: others, answering: others)
        #expect(d.status("b") == .dead)
    }

    @Test("A majority must last for eight of the slowest recent round trips")
    func endOfRefutationTime() {
        for quick in [0, 80] {
            var d = Dialogue(others: ["b", "c", "d", "e"], isLinked: false)
            d.say(.linkOpened(name: "c", generation: 1))
            d.say(.heartbeat(name: "c", generation: 1, roundTrip: .milliseconds(600)))
            for _ in 0..<quick {
                d.say(.heartbeat(name: "c", generation: 1, roundTrip: .milliseconds(1)))
            }
            for accuser in ["c", "d", "e"] {
                d.accuse("b", by: accuser)
                d.pass(.milliseconds(100), hearing: ["c"])
            }
            d.pass(.milliseconds(4_000), hearing: ["c", "d", "e"])
            #expect(d.status("b") == (quick > 0 ? .dead : .suspect))
            d.pass(.milliseconds(1_500), hearing: ["c", "d", "e"])
            #expect(d.status("b") == .dead)
        }
    }

    @Test(
        "Reports that arrive all at once, as after a partition, do not kill a member that answers",
        arguments: [true, false]
    )
    func needsFinalProbe(hasVerdict: Bool) {
        var refuted = Dialogue(others: ["b", "c", "d", "e"], isLinked: false)
        var silent = refuted
        for accuser in ["c", "d", "e"] {
            refuted.accuse("b", by: accuser, hasVerdict: hasVerdict)
            silent.accuse("b", by: accuser, hasVerdict: hasVerdict)
        }
        #expect(refuted.pass(.milliseconds(5_500), answering: ["b", "c", "d", "e"]).allSatisfy { !isDeath($0) })
        _ = refuted.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 1)))
        refuted.pass(.seconds(20), answering: ["b", "c", "d", "e"])
        #expect(refuted.status("b") == .alive)
        silent.pass(.seconds(20), answering: ["c", "d", "e"])
        #expect(silent.status("b") == .dead)
    }

    @Test("A majority that rests on suspects needs a final probe", arguments: [false, true])
    func needsFinalProbeForSuspectReporters(areSuspects: Bool) throws {
        var d = Dialogue(others: (1...30).map { "n\($0)" }, isLinked: false)
        let member = try d.unobservedMember()
        var actions: [DetectorAction] = []
        for observer in member.monitors {
            if areSuspects { d.accuse(observer, by: member.name) }
            d.accuse(member.name, by: observer)
            actions += d.pass(.milliseconds(100))
        }
        actions += d.pass(.seconds(2))
        #expect(actions.probes(member.name) == areSuspects)
    }

    @Test("A final probe that fails during a pause of this process is made again")
    func needsFinalProbeAgainAfterAPause() throws {
        let others = (1...30).map { "n\($0)" }
        var d = Dialogue(others: others, isLinked: false)
        let member = try d.unobservedMember()
        for observer in member.monitors { d.accuse(member.name, by: observer) }
        try #require(d.pass(.milliseconds(1_900)).probes(member.name))
        d.now += .seconds(1)
        for _ in 0..<3 { d.result(member.name, .unreachable) }
        d.result(member.monitors[0], .answered)
        d.pass(.seconds(4), answering: others)
        #expect(d.status(member.name) == .suspect)
    }

    @Test("A member that answers the final probe has the longest timeout to refute, and no more")
    func hasReprieve() throws {
        let others = (1...30).map { "n\($0)" }
        var d = Dialogue(others: others, isLinked: false)
        let member = try d.unobservedMember()
        for observer in member.monitors { d.accuse(member.name, by: observer) }
        d.pass(.seconds(6), answering: others)
        #expect(d.status(member.name) == .suspect)
        d.pass(.seconds(1), answering: others)
        #expect(d.status(member.name) == .dead)
    }

    @Test("A greater incarnation or generation voids all reports")
    func acceptRefutation() {
        for (generation, incarnation): (UInt64, UInt64) in [(1, 1), (2, 0)] {
            var d = Dialogue(others: ["b"])
            d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
            for _ in 0..<3 { d.result("b", .unreachable) }
            #expect(d.status("b") == .suspect)
            let member = Member(name: "b", generation: generation, incarnation: incarnation)
            #expect(
                d.say(.memberUpdated(member)) == [
                    .retract(target: "b"), .declareAlive(target: "b", generation: generation, incarnation: incarnation),
                ]
            )
            // What was said of the past counts no longer.
            #expect(d.accuse("b", by: "b").isEmpty && d.say(.memberUpdated(Member(name: "b", generation: 1))).isEmpty)
            #expect(d.detector.member("b", at: d.now)?.generation == generation)
        }
    }

    @Test("The dead stay dead when their reporters leave, and return when the majority retracts")
    func staysDead() {
        var d = Dialogue(others: ["b", "c", "d", "e"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .closedByUs))
        for accuser in ["c", "d", "e"] {
            d.accuse("b", by: accuser, .crashed)
        }
        #expect(d.status("b") == .dead)
        var leaving = d
        for accuser in ["c", "d", "e"] {
            leaving.say(.memberUpdated(Member(name: accuser, generation: 1, hasLeft: true)))
        }
        leaving.pass(.milliseconds(300))
        leaving.say(.retraction(accuser: "c", target: "b"))
        #expect(leaving.status("b") == .dead)
        // Heard while the majority stands: only its refutation counts.
        #expect(d.say(.linkOpened(name: "b", generation: 1)).isEmpty)
        #expect(d.say(.retraction(accuser: "c", target: "b")) == [.declareSuspect(target: "b", generation: 1, incarnation: 0)])
        #expect(d.say(.retraction(accuser: "d", target: "b")).isEmpty)
        #expect(d.say(.retraction(accuser: "e", target: "b")) == [.declareAlive(target: "b", generation: 1, incarnation: 0)])
    }
}
