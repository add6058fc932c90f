// SPDX-License-Identifier: Apache-2.0
// The rules of silence, and of this node's own condition. Each rule of docs/design/FAILURE-DETECTION.md has a test of its name.

import Testing

@testable import GoferBrokeMembership

@Suite(.cpuBound)
struct SilenceRuleTests {
    @Test("A silent link is probed and then reported, and the report is retracted when the member is heard")
    func isSilent() {
        var d = Dialogue(others: ["b", "c"])
        d.pass(.seconds(60), hearing: ["b", "c"])
        #expect(d.detector.phi(of: "b", at: d.now) == 0 || d.detector.phi(of: "b", at: d.now) < 1e-9)
        // 2 s + 1 s + 5.61 deviations: the two samples that the window began with still count, 62 ms.
        #expect(d.pass(.milliseconds(3_300), hearing: ["c"]).isEmpty)
        let checking = d.pass(.milliseconds(100), hearing: ["c"])
        #expect(checking == probes("b") + [.probeThrough(helper: "c", target: "b", generation: 1)])
        #expect(d.detector.phi(of: "b", at: d.now) > 8)
        for _ in 0..<3 { d.result("b", .unreachable) }
        #expect(
            d.result("b", .unreachable, helper: "c") == [
                .accuse(target: "b", generation: 1, incarnation: 0, reason: .silent),
                .declareSuspect(target: "b", generation: 1, incarnation: 0),
            ]
        )
        #expect(
            d.say(.activity(name: "b", generation: 1)) == [
                .retract(target: "b"), .declareAlive(target: "b", generation: 1, incarnation: 0),
            ]
        )
    }

    @Test("Neither a stall nor the burst of heartbeats after it delays the next detection")
    func isSilentAfterAStall() {
        var d = Dialogue(others: ["b", "c"])
        d.pass(.seconds(60), hearing: ["b", "c"])
        d.pass(.seconds(20), hearing: ["c"])
        for _ in 0..<10 { d.say(.heartbeat(name: "b", generation: 1, roundTrip: nil)) }
        d.pass(.seconds(10), hearing: ["b", "c"])
        #expect(d.pass(.milliseconds(3_500), hearing: ["c"]).probes("b"))
    }

    @Test("A neighbour without a link is probed after the allowed silence")
    func isOverdue() {
        var d = Dialogue(others: ["b"], isLinked: false)
        #expect(d.pass(.seconds(3)).isEmpty)
        #expect(d.pass(.milliseconds(200)) == Array(repeating: .probe(target: "b", generation: 1, timeout: .milliseconds(1_200)), count: 3))
    }

    @Test("A neighbour that never answered a dial gets four times as long, and then every linked member is asked to probe it")
    func isOverdueBehindNAT() {
        var d = Dialogue(others: ["c", "d", "e", "f", "g"])
        let others = ["c", "d", "e", "f", "g"]
        d.say(.memberUpdated(Member(name: "b", generation: 1)))
        #expect(!d.pass(.seconds(12), hearing: others).probes("b"))
        #expect(d.pass(.milliseconds(100), hearing: others).helpers(for: "b").sorted() == others)
    }

    @Test("A neighbour that this node cannot reach, and that refutes each report, is reported ever less often")
    func isOverdueAfterRefutations() {
        var d = Dialogue(others: ["b"], isLinked: false)
        var incarnation: UInt64 = 0
        for _ in 0..<600 where d.pass(.milliseconds(500)).reports("b") {
            incarnation += 1
            d.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: incarnation)))
        }
        #expect((1...8).contains(incarnation))
    }

    @Test("A calm detector asks for fewer ticks, and notices a silence no later")
    func adaptTicks() {
        /// When `b`, who goes silent after 20 seconds, is dialled; and how many ticks that took.
        func firstProbe(allTicks: Bool) -> (at: DetectorTime, ticks: Int) {
            var d = Dialogue(others: ["b", "c"])
            var (interval, nextTick, ticks) = (Duration.milliseconds(100), d.now, 0)
            while d.now.microseconds < 60_000_000 {
                d.now += .milliseconds(10)
                var inputs: [DetectorInput] = []
                if d.now.microseconds % 2_000_000 == 0 {
                    let heard = d.now.microseconds < 20_000_000 ? ["b", "c"] : ["c"]
                    inputs = heard.map { .heartbeat(name: $0, generation: 1, roundTrip: nil) }
                }
                if d.now >= nextTick {
                    nextTick = d.now + (allTicks ? .milliseconds(100) : interval)
                    ticks += 1
                    inputs.append(.tick)
                }
                for action in inputs.flatMap({ d.detector.handle($0, now: d.now) }) {
                    switch action {
                    case .probe("b", _, _): return (d.now, ticks)
                    case .tick(let new): (interval, nextTick) = (new, allTicks ? nextTick : d.now + new)
                    default: break
                    }
                }
            }
            return (d.now, ticks)
        }
        let (all, few) = (firstProbe(allTicks: true), firstProbe(allTicks: false))
        #expect(few.at - all.at <= .milliseconds(100))
        #expect(few.ticks * 3 < all.ticks)
    }

    @Test("A pause of this process is not held against others, and reports wait for the recovery")
    func discountOwnPause() {
        var d = Dialogue(others: ["b", "c"])
        d.pass(.seconds(20), hearing: ["b", "c"])
        d.now += .seconds(30)
        #expect(d.say(.tick).isEmpty)
        #expect(d.detector.phi(of: "b", at: d.now) < 1 && d.detector.localHealth == 1)
        // Lost during the pause, it seems; nobody answers, in both rounds that our doubt in ourselves asks for. Not judged before
        // the hold is over, then checked again.
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        for _ in 0..<2 {
            d.result("b", .unreachable, helper: "c")
            for _ in 0..<3 { d.result("b", .unreachable) }
        }
        #expect(d.status("b") == .alive && d.detector.story(of: "b").last?.event == .judgementHeld)
        #expect(d.detector.story(of: "b").contains { $0.event == .ownPause(.milliseconds(29_500)) })
        #expect(d.pass(.milliseconds(1_900), hearing: ["c"]).isEmpty)
        #expect(d.pass(.milliseconds(200), hearing: ["c"]).contains(.probe(target: "b", generation: 1)))
        #expect(d.pass(.seconds(3), hearing: ["c"]).contains(.accuse(target: "b", generation: 1, incarnation: 0, reason: .linkLost)))
        // A pause that another input reveals before the tick is one too.
        var early = Dialogue(others: ["b"])
        early.now += .seconds(30)
        early.say(.heartbeat(name: "b", generation: 1, roundTrip: nil))
        #expect(early.detector.localHealth == 1 && early.pass(.seconds(3)).isEmpty)
    }

    @Test("A refutation that waited during a pause of this process is read before the votes are counted")
    func discountOwnPauseBeforeADeath() {
        var d = Dialogue(others: ["b", "c"])
        d.loseAndReport("b")
        d.accuse("b", by: "c")
        d.pass(.milliseconds(1_900), hearing: ["c"])
        d.now += .seconds(5)
        d.say(.tick)
        // Answers restore the local health, which would otherwise stretch the timeout.
        d.result("c", .answered)
        d.pass(.seconds(1), hearing: ["c"])
        #expect(d.status("b") == .suspect)
        d.pass(.seconds(2), hearing: ["c"])
        #expect(d.status("b") == .dead)
    }

    @Test("Reports against this node stretch its timeouts until it has been calm for a while")
    func stretchedByLocalHealth() {
        var d = Dialogue(others: ["b", "c"])
        for _ in 0..<5 { d.say(.selfAccused(by: "b")) }
        #expect(d.detector.localHealth == 1)
        d.pass(.seconds(1))
        d.say(.selfAccused(by: "c"))
        #expect(d.detector.localHealth == 2)
        let patient = d.detector.phi(of: "b", at: d.now + .seconds(4))
        d.pass(.seconds(10), hearing: ["b", "c"])
        #expect(d.detector.localHealth == 0)
        d.say(.heartbeat(name: "b", generation: 1, roundTrip: nil))
        #expect(patient < 1 && d.detector.phi(of: "b", at: d.now + .seconds(5)) > 8)
        for second in 1...20 {
            d.now += .seconds(Int64(second))
            d.say(.tick)
        }
        #expect(d.detector.localHealth <= 8)
    }

    @Test("A helper that reaches a member after this node's dial has failed worsens the local health", arguments: [false, true])
    func stretchedByLocalHealthAfterFailedDials(hasFailed: Bool) {
        var d = Dialogue(others: ["b", "c"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        if hasFailed { d.result("b", .unreachable) }
        d.result("b", .answered, helper: "c")
        #expect(d.detector.localHealth == (hasFailed ? 1 : 0))
    }
}
