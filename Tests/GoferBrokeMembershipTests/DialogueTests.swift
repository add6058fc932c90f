// SPDX-License-Identifier: Apache-2.0

import Testing

@testable import GoferBrokeMembership

/// One detector, its inputs and its exact answers.
struct Dialogue {
    var detector: PhiAccrualDetector
    var now = DetectorTime.zero

    /// Self is `a`; the others are alive, generation 1, diallable, linked and just heard.
    init(others: [String], settings: DetectorSettings = DetectorSettings(), isLinked: Bool = true) {
        self.detector = PhiAccrualDetector(name: "a", generation: 1, settings: settings, seed: 1)
        for name in others {
            _ = self.say(.memberUpdated(Member(name: name, generation: 1, isDiallable: true)))
            if isLinked {
                _ = self.say(.linkOpened(name: name, generation: 1))
                _ = self.say(.heartbeat(name: name, generation: 1, roundTrip: nil))
            }
        }
        _ = self.say(.tick)
    }

    /// What it answers, but for how often it wants ticks: here they come ten times a second, asked for or not.
    @discardableResult
    mutating func say(_ input: DetectorInput) -> [DetectorAction] {
        self.detector.handle(input, now: self.now).filter { action in
            if case .tick = action { return false }
            return true
        }
    }

    /// Ticks for `duration`; `heard` send a heartbeat every two seconds; dials of `answering` are answered at once.
    @discardableResult
    mutating func pass(_ duration: Duration, hearing heard: [String] = [], answering: [String] = []) -> [DetectorAction] {
        var actions: [DetectorAction] = []
        let end = self.now + duration
        while self.now < end {
            self.now += .milliseconds(100)
            if self.now.microseconds % 2_000_000 == 0 {
                for name in heard {
                    actions += self.say(.heartbeat(name: name, generation: 1, roundTrip: nil))
                }
            }
            for action in self.say(.tick) {
                actions.append(action)
                if case .probe(let target, let generation, _) = action, answering.contains(target) {
                    actions += self.say(.probeResult(target: target, generation: generation, helper: nil, outcome: .answered))
                }
            }
        }
        return actions
    }

    @discardableResult
    mutating func result(_ target: String, _ outcome: ProbeOutcome, helper: String? = nil) -> [DetectorAction] {
        self.say(.probeResult(target: target, generation: 1, helper: helper, outcome: outcome))
    }

    @discardableResult
    mutating func accuse(
        _ target: String,
        by accuser: String,
        _ reason: AccusationReason = .silent,
        accuserGeneration: UInt64 = 1,
        incarnation: UInt64 = 0,
        hasVerdict: Bool = false
    ) -> [DetectorAction] {
        self.say(
            .accusation(
                Accusation(
                    accuser: accuser,
                    accuserGeneration: accuserGeneration,
                    target: target,
                    generation: 1,
                    incarnation: incarnation,
                    reason: reason,
                    hasVerdict: hasVerdict
                )
            )
        )
    }

    func status(_ name: String) -> MemberStatus? {
        self.detector.status(of: name)
    }
}

func probes(_ target: String, _ count: Int = 3) -> [DetectorAction] {
    Array(repeating: .probe(target: target, generation: 1), count: count)
}

@Suite("Dialogues", .cpuBound)
struct DialogueTests {
    @Test("A new neighbour gets one allowed silence to link before it is checked")
    func newNeighbourHasTimeToLink() throws {
        var d = Dialogue(others: (1...30).map { "n\($0)" }, isLinked: false)
        let neighbours = d.detector.members(at: d.now).filter { $0.monitors.contains("a") }.map(\.name)
        d.pass(.seconds(20), hearing: neighbours)
        for name in neighbours {
            d.say(.memberUpdated(Member(name: name, generation: 1, hasLeft: true)))
        }
        let next = try #require(d.detector.members(at: d.now).first { $0.status == .alive && $0.monitors.contains("a") })
        #expect(d.pass(.seconds(9)).isEmpty)
        #expect(d.pass(.milliseconds(200)).contains(.probe(target: next.name, generation: 1, timeout: .milliseconds(1_200))))
    }

    @Test("Of two nodes the other's crash is proved by the only judge at once", arguments: [ProbeOutcome.refused, .otherIdentity])
    func crashOfTwo(outcome: ProbeOutcome) {
        var d = Dialogue(others: ["b"])
        #expect(d.say(.linkClosed(name: "b", generation: 1, cause: .reset)) == probes("b"))
        #expect(d.result("b", outcome).last == .declareDead(target: "b", generation: 1, incarnation: 0, reason: .crashed))
    }

    @Test("A refusal proves nothing where the peer was never dialled in this life, or the link only timed out")
    func refusalWithoutProof() {
        for (isDiallable, cause) in [(false, LinkCloseCause.reset), (true, .timedOut)] {
            var d = Dialogue(others: [])
            d.say(.memberUpdated(Member(name: "b", generation: 1, isDiallable: isDiallable)))
            d.say(.linkOpened(name: "b", generation: 1))
            #expect(d.say(.linkClosed(name: "b", generation: 1, cause: cause)) == probes("b"))
            #expect(d.result("b", .refused).isEmpty && d.result("b", .refused).isEmpty)
            #expect(
                d.result("b", .refused) == [
                    .accuse(target: "b", generation: 1, incarnation: 0, reason: .linkLost),
                    .declareSuspect(target: "b", generation: 1, incarnation: 0),
                ]
            )
            // The only judge's word decides after the full suspicion time.
            #expect(d.pass(.milliseconds(5_900)).allSatisfy { !isDeath($0) })
            #expect(d.pass(.milliseconds(200)).last == .declareDead(target: "b", generation: 1, incarnation: 0, reason: .soleJudge))
        }
    }

    @Test("Links that we closed or that were replaced, and links of who has left, arouse nothing")
    func innocentCloses() {
        for cause in [LinkCloseCause.closedByUs, .replaced] {
            var d = Dialogue(others: ["b", "c"])
            #expect(d.say(.linkClosed(name: "b", generation: 1, cause: cause)).isEmpty)
            #expect(d.detector.member("b", at: d.now)?.isLinked == (cause == .replaced))
        }
        for cause in LinkCloseCause.allCases {
            var d = Dialogue(others: ["b", "c"])
            d.say(.memberUpdated(Member(name: "b", generation: 1, hasLeft: true)))
            #expect(d.say(.linkClosed(name: "b", generation: 1, cause: cause)).isEmpty)
            #expect(d.pass(.seconds(20), hearing: ["c"]).isEmpty && d.status("b") == .left)
        }
    }

    @Test("Missing reports of probes count as unanswered after two timeouts")
    func missingReports() {
        var d = Dialogue(others: ["b"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        #expect(d.pass(.milliseconds(500)).isEmpty)
        #expect(d.pass(.milliseconds(100)).first == .accuse(target: "b", generation: 1, incarnation: 0, reason: .linkLost))
    }

    @Test("A look whether it is back, begun before it refuted, does not accuse it anew", arguments: [true, false])
    func refutedDuringRecheck(isLeftUnanswered: Bool) {
        var d = Dialogue(others: ["b", "c"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        d.result("b", .unreachable, helper: "c")
        for _ in 0..<3 { d.result("b", .unreachable) }
        #expect(d.status("b") == .suspect)
        let looks = d.pass(.milliseconds(1_100), hearing: ["c"])
        #expect(looks.filter { $0 == .probe(target: "b", generation: 1, timeout: .milliseconds(1_200)) }.count == 3)
        d.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 1)))
        #expect(d.status("b") == .alive)
        if !isLeftUnanswered {
            for _ in 0..<3 { #expect(d.result("b", .unreachable).isEmpty) }
        }
        let actions = d.pass(.milliseconds(2_500), hearing: ["c"])
        #expect(!actions.contains { if case .accuse = $0 { true } else { false } })
        #expect(d.status("b") == .alive)
    }

    @Test("Accusations by the dead, the left, the forgotten, an older life, or of an older incarnation do not count")
    func accusationsThatDoNotCount() {
        var dead = Dialogue(others: ["b", "c"])
        dead.say(.linkClosed(name: "c", generation: 1, cause: .reset))
        dead.result("c", .refused)
        dead.accuse("c", by: "b", .crashed)
        #expect(dead.status("c") == .dead)
        dead.accuse("b", by: "c")
        #expect(dead.status("b") == .alive)

        var left = Dialogue(others: ["b", "c", "d"])
        left.accuse("b", by: "c")
        #expect(left.status("b") == .suspect)
        left.say(.memberUpdated(Member(name: "c", generation: 1, hasLeft: true)))
        left.pass(.milliseconds(100), hearing: ["b"])
        #expect(left.status("b") == .alive)

        var forgotten = Dialogue(others: ["b", "c", "d"])
        forgotten.accuse("b", by: "c")
        forgotten.say(.memberForgotten(name: "c"))
        forgotten.pass(.milliseconds(100))
        #expect(forgotten.status("b") == .alive)

        // Nor what a forgotten one said of somebody unknown: its lane may come back without it.
        var stranger = Dialogue(others: ["c", "d"])
        stranger.accuse("b", by: "c")
        stranger.say(.memberForgotten(name: "c"))
        stranger.say(.memberUpdated(Member(name: "b", generation: 1)))
        stranger.say(.memberUpdated(Member(name: "c", generation: 1)))
        stranger.pass(.milliseconds(100))
        #expect(stranger.status("b") == .alive)

        var restarted = Dialogue(others: ["b", "c", "d"])
        restarted.accuse("b", by: "c")
        restarted.say(.memberUpdated(Member(name: "c", generation: 2)))
        restarted.pass(.milliseconds(100))
        #expect(restarted.status("b") == .alive)
        restarted.accuse("b", by: "c", accuserGeneration: 1)
        #expect(restarted.status("b") == .alive)
        // Nor by a life that is not known yet, until it is.
        restarted.accuse("b", by: "c", accuserGeneration: 3)
        restarted.pass(.milliseconds(100))
        #expect(restarted.status("b") == .alive)
        restarted.say(.memberUpdated(Member(name: "c", generation: 3)))
        restarted.pass(.milliseconds(100))
        #expect(restarted.status("b") == .suspect)

        var refuted = Dialogue(others: ["b", "c", "d"])
        refuted.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 3)))
        refuted.accuse("b", by: "c", incarnation: 2)
        #expect(refuted.status("b") == .alive)
        // Of an incarnation that we have not heard of: it refuted, and was accused again.
        refuted.accuse("b", by: "c", incarnation: 4)
        #expect(refuted.status("b") == .suspect)
        refuted.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 4)))
        #expect(refuted.status("b") == .suspect)
        refuted.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 5)))
        #expect(refuted.status("b") == .alive)
    }

    @Test("A member that others reach, and we do not, is looked at ever less often")
    func outOfOurReach() {
        var d = Dialogue(others: ["b", "c", "d", "e"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        var dials = 0
        for _ in 0..<6_000 {
            for action in d.pass(.milliseconds(100), hearing: ["c", "d", "e"]) {
                if case .probe(let target, _, _) = action {
                    dials += 1
                    d.result(target, .unreachable)
                } else if case .probeThrough(let helper, let target, _) = action {
                    d.result(target, .answered, helper: helper)
                }
            }
        }
        #expect(d.status("b") == .alive)
        #expect((1...50).contains(dials), "in ten minutes: \(dials)")
    }

    @Test("Accusations that arrive one after the other decide in the usual time, and so do ours and refused dials", arguments: 0..<3)
    func freshAccusations(way: Int) {
        var d = Dialogue(others: ["b", "c", "d", "e"], isLinked: false)
        d.pass(.seconds(1))
        for accuser in ["c", "d", "e"] {
            d.accuse("b", by: accuser, way == 1 ? .crashed : .silent)
            d.result("b", way == 2 ? .unreachable : .answered)
            if way == 0 { d.pass(.milliseconds(500), hearing: ["c", "d", "e"], answering: ["b"]) }
        }
        d.pass(.milliseconds(2_500), hearing: ["c", "d", "e"], answering: way == 2 ? [] : ["b"])
        #expect(d.status("b") == .dead)
    }

    private static func lastLook(_ target: String) -> DetectorAction {
        .probe(target: target, generation: 1, timeout: .milliseconds(1_200))
    }

    /// `a`, which does not judge `target`, hears its judges accuse it one after the other, a moment after somebody else came back.
    private func hearsayAfterReprieve(
        isAnswering: Bool,
        ownPauses: Int = 0
    ) -> (Dialogue, target: String, others: [String], actions: [DetectorAction]) {
        let others = (1...30).map { "n\($0)" }
        var d = Dialogue(others: others, isLinked: false)
        let reports = d.detector.members(at: d.now)
        let target = reports.first { !$0.monitors.contains("a") }
        let judges = target?.monitors ?? []
        let name = target?.name ?? ""
        let returned = others.first { $0 != name && !judges.contains($0) } ?? ""
        for _ in 0..<ownPauses {
            d.now += .seconds(1)
            d.say(.tick)
        }
        d.accuse(returned, by: judges.first ?? "")
        d.say(.retraction(accuser: judges.first ?? "", target: returned))
        d.pass(.milliseconds(500), answering: others)
        var actions: [DetectorAction] = []
        for judge in judges {
            actions += d.accuse(name, by: judge)
            actions += d.pass(.milliseconds(100), answering: others.filter { isAnswering || $0 != name })
        }
        return (d, name, others, actions)
    }

    @Test("While members come back, others' word alone is looked into: who answers us has the longest suspicion time to refute")
    func lastLookAnswered() {
        var (d, target, others, actions) = self.hearsayAfterReprieve(isAnswering: true)
        actions += d.pass(.seconds(5), answering: others)
        #expect(actions.contains(Self.lastLook(target)))
        #expect(d.status(target) == .suspect)
        d.say(.memberUpdated(Member(name: target, generation: 1, incarnation: 1)))
        d.pass(.seconds(20), answering: others)
        #expect(d.status(target) == .alive)
    }

    @Test("The time to refute counts from the first answer, which may come long after the majority")
    func lateAnswer() {
        // Pauses of our own make us wait long for the sentence.
        var (d, target, others, _) = self.hearsayAfterReprieve(isAnswering: false, ownPauses: 8)
        d.pass(.seconds(2), answering: others.filter { $0 != target })
        #expect(d.status(target) == .suspect)
        d.pass(.milliseconds(5_500), answering: others)
        #expect(d.status(target) == .suspect)
        d.pass(.seconds(10), answering: others)
        #expect(d.status(target) == .dead)
    }

    @Test("Who does not answer the last look dies of others' word in the usual time, and we accuse nobody whom we do not judge")
    func lastLookInVain() {
        var (d, target, others, actions) = self.hearsayAfterReprieve(isAnswering: false)
        actions += d.pass(.milliseconds(2_500), answering: others.filter { $0 != target })
        #expect(actions.count { $0 == Self.lastLook(target) } == 3)
        #expect(actions.contains(.declareDead(target: target, generation: 1, incarnation: 0, reason: .majority)))
        #expect(
            !actions.contains {
                if case .accuse(target, _, _, _) = $0 { true } else { false }
            }
        )
    }

    @Test("Who answers the last look and never refutes is dead after the longest suspicion time")
    func lastLookIsNoReprieve() {
        var (d, target, others, _) = self.hearsayAfterReprieve(isAnswering: true)
        d.pass(.seconds(20), answering: others)
        #expect(d.status(target) == .dead)
    }

    @Test("Where nobody came back lately, others' word decides without a look of ours")
    func settledMajority() {
        var d = Dialogue(others: (1...30).map { "n\($0)" }, isLinked: false)
        let target = d.detector.members(at: d.now).first { !$0.monitors.contains("a") }
        let name = target?.name ?? ""
        var actions: [DetectorAction] = []
        for judge in target?.monitors ?? [] {
            d.accuse(name, by: judge)
            actions += d.pass(.milliseconds(100))
        }
        actions += d.pass(.milliseconds(2_100))
        #expect(d.status(name) == .dead)
        #expect(!actions.contains(Self.lastLook(name)) && !actions.contains(probes(name)[0]))
    }

    @Test("A long pause of this node causes a final probe, and a short one does not", arguments: [1, 5])
    func finalProbeAfterPause(seconds: Int) throws {
        let others = (1...30).map { "n\($0)" }
        var d = Dialogue(others: others, isLinked: false)
        let target = try #require(d.detector.members(at: d.now).first { !$0.monitors.contains("a") })
        for observer in target.monitors {
            d.accuse(target.name, by: observer)
            d.pass(.milliseconds(100))
        }
        d.now += .seconds(seconds)
        let actions = d.pass(.seconds(10), answering: others.filter { $0 != target.name })
        #expect(d.status(target.name) == .dead)
        #expect(actions.contains(Self.lastLook(target.name)) == (seconds == 5))
    }

    @Test("The order in which accusations, members and restarts become known does not change the outcome")
    func orderDoesNotMatter() {
        let facts: [DetectorInput] =
            ["b", "c", "d", "e"].map { .memberUpdated(Member(name: $0, generation: $0 == "e" ? 2 : 1, isDiallable: true)) }
            + ["c", "d", "e"].map {
                .accusation(
                    Accusation(
                        accuser: $0,
                        accuserGeneration: $0 == "e" ? 2 : 1,
                        target: "b",
                        generation: 1,
                        incarnation: 0,
                        reason: .crashed
                    )
                )
            }
            + [.memberUpdated(Member(name: "e", generation: 1))]
        var random = DetectorRandom(seed: 5)
        var seen: Set<MemberStatus> = []
        for _ in 0..<300 {
            var d = Dialogue(others: [])
            for fact in facts.shuffled(using: &random) {
                d.say(fact)
            }
            d.pass(.seconds(3))
            seen.insert(d.status("b") ?? .left)
            #expect(d.detector.brokenInvariant == nil)
        }
        #expect(seen == [.dead])
    }

    @Test("Whatever needs a decision brings all ticks back at once", arguments: ["accusation", "lost link"])
    func ticksComeBack(_ news: String) {
        var d = Dialogue(others: ["b", "c", "d"])
        d.pass(.seconds(10), hearing: ["b", "c", "d"])
        #expect(d.detector.ticks.period == 500_000)
        let input: DetectorInput =
            switch news {
            case "accusation":
                .accusation(Accusation(accuser: "b", accuserGeneration: 1, target: "c", generation: 1, incarnation: 0, reason: .silent))
            default: .linkClosed(name: "b", generation: 1, cause: .reset)
            }
        #expect(d.detector.handle(input, now: d.now).contains(.tick(every: .milliseconds(100))))
    }

    @Test("A crash that others prove between two ticks costs a bystander one early tick")
    func ticksAfterProvedCrash() throws {
        let others = (0..<40).map { "n\($0)" }
        var d = Dialogue(others: others)
        d.pass(.seconds(10), hearing: others)
        let slot = try #require((1...40).first { !d.detector.liveNeighbours(of: Slot($0)).contains(.own) })
        let target = d.detector.table.names[slot]
        let survivors = others.filter { $0 != target }
        d.say(.linkClosed(name: target, generation: 1, cause: .closedByUs))
        d.pass(.seconds(20), hearing: survivors, answering: [target])
        for name in survivors {
            d.say(
                .accusation(
                    Accusation(accuser: name, accuserGeneration: 1, target: target, generation: 1, incarnation: 0, reason: .crashed)
                )
            )
        }
        #expect(d.detector.statistics.deaths == 1)
        #expect(d.detector.ticks.period == 100_000)
        d.pass(.milliseconds(100), hearing: survivors)
        #expect(d.detector.ticks.period == 500_000)
    }

    @Test(
        "A heartbeat that waited for the next slow tick is no pause of ours; a tick later than that is",
        arguments: [(510, 0), (1_500, 1)]
    )
    func heartbeatThatWaited(tickAfter: Int, pauses: Int) {
        var d = Dialogue(others: ["b", "c", "d"])
        d.pass(.seconds(10), hearing: ["b", "c", "d"])
        d.say(.memberUpdated(Member(name: "e", generation: 1)))
        let actions = d.detector.handle(.heartbeat(name: "e", generation: 1, roundTrip: nil), now: d.now)
        #expect(actions == [.tick(every: .milliseconds(100))])
        d.now += .milliseconds(tickAfter)
        d.say(.tick)
        #expect(d.detector.statistics.ownPauses == pauses)
    }

    @Test("The story says when a silent member was last heard, whenever it is read", arguments: [1, 5])
    func storyDatesHeartbeats(silentFor seconds: Int) {
        var d = Dialogue(others: ["b"])
        d.pass(.seconds(10), hearing: ["b"])
        let heardAt = d.now
        d.pass(.seconds(seconds))
        let entry = d.detector.story(of: "b").last { if case .heartbeats = $0.event { true } else { false } }
        #expect(entry?.time == heardAt)
    }

    @Test("A newcomer alone needs no decision, and no more ticks")
    func newcomerBringsNoTicks() {
        var d = Dialogue(others: ["b", "c", "d"])
        d.pass(.seconds(10), hearing: ["b", "c", "d"])
        #expect(d.detector.handle(.memberUpdated(Member(name: "e", generation: 1)), now: d.now).isEmpty)
    }

    /// Found by the scenario ghosts: others, who forget a moment later, took the retraction for evidence of life.
    @Test("Who forgets takes no accusation back")
    func forgettingRetractsNothing() {
        var d = Dialogue(others: ["b", "c"], isLinked: false)
        d.pass(.seconds(10), answering: ["c"])
        d.accuse("b", by: "c")
        d.pass(.seconds(10), answering: ["c"])
        #expect(d.status("b") == .dead && d.detector.member("b", at: d.now)?.accusers.contains("a") == true)
        #expect(d.say(.memberForgotten(name: "b")).isEmpty)
        #expect(d.pass(.seconds(5), answering: ["c"]).allSatisfy { $0 != .retract(target: "b") })
    }

    @Test("Reasons that change again and again make nobody accuse again, nor check more than once a second", arguments: [true, false])
    func changingReasonsAreNoNews(isDead: Bool) {
        var d = Dialogue(others: ["b", "c", "d", "e"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .reset))
        for _ in 0..<3 { d.result("b", .refused) }
        if isDead {
            d.accuse("b", by: "d", .crashed)
            d.accuse("b", by: "e", .crashed)
        }
        #expect(d.status("b") == (isDead ? .dead : .suspect))
        var actions: [DetectorAction] = []
        for round in 0..<1_000 {
            actions += d.accuse("b", by: "c", AccusationReason.allCases[round % AccusationReason.allCases.count])
            for action in d.pass(.milliseconds(100), hearing: ["c", "d", "e"]) {
                actions.append(action)
                if case .probe("b", 1, _) = action { actions += d.result("b", .refused) }
            }
        }
        #expect(!actions.contains { if case .accuse = $0 { true } else { false } })
        // A check is three dials; 100 s have passed.
        #expect(actions.filter { $0 == .probe(target: "b", generation: 1) }.count <= (isDead ? 0 : 3 * 100))
        #expect(d.status("b") == (isDead ? .dead : .suspect))
    }

    @Test("Of many dead who speak at once each comes back, the last with the next tick")
    func manyComeBack() {
        let others = (0..<100).map { "m\($0)" }
        var d = Dialogue(others: others)
        let dying = Set(others.prefix(24))
        for report in d.detector.members(at: d.now) where dying.contains(report.name) {
            d.say(.linkClosed(name: report.name, generation: 1, cause: .closedByUs))
            for judge in report.monitors where !dying.contains(judge) { d.accuse(report.name, by: judge, .crashed) }
        }
        let dead = dying.filter { d.status($0) == .dead }.sorted()
        #expect(dead.count > 10)
        for name in dead {
            for accuser in others { d.say(.retraction(accuser: accuser, target: name)) }
        }
        #expect(dead.contains { d.status($0) == .dead })
        d.pass(.milliseconds(200))
        #expect(dead.allSatisfy { d.status($0) == .alive })
    }

    @Test("A slow round trip of long ago delays no death, also where others measure since")
    func slowTripIsForgotten() {
        var d = Dialogue(others: ["b", "c", "d"])
        d.say(.heartbeat(name: "c", generation: 1, roundTrip: .seconds(9)))
        d.pass(.seconds(100), hearing: ["b", "c", "d"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        for _ in 0..<3 { d.result("b", .unreachable) }
        for accuser in ["c", "d"] { d.accuse("b", by: accuser) }
        d.pass(.seconds(4), hearing: ["c", "d"])
        #expect(d.status("b") == .dead)
    }

    @Test("A loop that is late with each tick judges all the same, if late")
    func alwaysLate() {
        var d = Dialogue(others: ["b", "c"])
        var actions: [DetectorAction] = []
        for _ in 0..<200 where d.status("b") != .dead {
            d.now += .milliseconds(700)
            d.say(.heartbeat(name: "c", generation: 1, roundTrip: nil))
            for action in d.say(.tick) {
                actions.append(action)
                if case .probe("b", 1, _) = action { actions += d.result("b", .unreachable) }
            }
            d.accuse("b", by: "c")
        }
        #expect(d.status("b") == .dead)
    }

    @Test("A judge of a dead member who has not said so dials it and joins in, so that later joiners find judges")
    func deathIsConfirmed() {
        var d = Dialogue(others: ["b", "c", "d", "e"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .closedByUs))
        for accuser in ["c", "d", "e"] {
            d.accuse("b", by: accuser, .crashed)
        }
        #expect(d.pass(.milliseconds(200)).filter { $0 == .probe(target: "b", generation: 1) }.count == 3)
        d.result("b", .refused)
        d.result("b", .refused)
        #expect(d.result("b", .refused) == [.accuse(target: "b", generation: 1, incarnation: 0, reason: .unreachable)])
    }

    @Test("Only members with a detector judge; with none beside us, our word decides")
    func bystandersDoNotJudge() {
        var d = Dialogue(others: [])
        for name in ["b", "c", "d"] {
            d.say(.memberUpdated(Member(name: name, generation: 1, hasDetector: false, isDiallable: true)))
            d.say(.linkOpened(name: name, generation: 1))
        }
        #expect(d.detector.members(at: d.now).allSatisfy { $0.judges == ["a"] && $0.hasSoleJudge && $0.monitors == ["a"] })
        #expect(d.say(.linkClosed(name: "b", generation: 1, cause: .reset)) == probes("b"))
        #expect(d.result("b", .refused).last == .declareDead(target: "b", generation: 1, incarnation: 0, reason: .crashed))
    }

    @Test("Inputs about another life, about nobody, or about ourselves change nothing")
    func strangersAreIgnored() {
        for (name, generation): (String, UInt64) in [("b", 7), ("nobody", 1), ("a", 1)] {
            var d = Dialogue(others: ["b", "c"])
            let before = d.detector.members(at: d.now)
            let inputs: [DetectorInput] = [
                .linkOpened(name: name, generation: generation), .linkClosed(name: name, generation: generation, cause: .reset),
                .heartbeat(name: name, generation: generation, roundTrip: nil), .activity(name: name, generation: generation),
                .probeResult(target: name, generation: generation, helper: nil, outcome: .answered),
                .probeResult(target: "b", generation: 1, helper: "nobody", outcome: .answered),
                .retraction(accuser: name, target: "b"), .retraction(accuser: "b", target: name),
            ]
            for input in inputs {
                #expect(d.say(input).isEmpty, "\(input)")
            }
            #expect(d.detector.members(at: d.now) == before)
        }
    }

    @Test("A newcomer's story begins with its link, which opens before anybody knows the newcomer")
    func storyBeginsWithLink() {
        var d = Dialogue(others: [])
        d.say(.linkOpened(name: "b", generation: 1))
        d.say(.memberUpdated(Member(name: "b", generation: 1)))
        d.say(.heartbeat(name: "b", generation: 1, roundTrip: nil))
        d.say(.heartbeat(name: "b", generation: 1, roundTrip: nil))
        #expect(d.detector.story(of: "b").map(\.event).first == .linkOpened)
        #expect(d.detector.story(of: "b").filter { $0.event == .linkOpened }.count == 1)
    }

    @Test("A new generation of our own says again what stands; an own accusation we do not hold is taken out of the lane")
    func ownLane() {
        var d = Dialogue(others: ["b"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
        for _ in 0..<3 { d.result("b", .unreachable) }
        #expect(
            d.say(.selfUpdated(name: "a", generation: 2)) == [
                .accuse(target: "b", generation: 1, incarnation: 0, reason: .linkLost)
            ]
        )
        #expect(d.say(.selfUpdated(name: "a", generation: 2)).isEmpty)
        var fresh = Dialogue(others: ["b"])
        #expect(fresh.accuse("b", by: "a") == [.retract(target: "b")])
        fresh.say(.selfUpdated(name: "b", generation: 9))
        #expect(fresh.detector.name == "b" && fresh.detector.members(at: fresh.now).isEmpty)
        #expect(fresh.detector.brokenInvariant == nil)
    }

    @Test("Settings change at run time: threshold at once, a new rhythm with fresh windows, nonsense clamped")
    func settingsChange() {
        var d = Dialogue(others: ["b"])
        d.pass(.seconds(20), hearing: ["b"])
        d.say(.settingsChanged(DetectorSettings(phiThreshold: 2, acceptablePause: .milliseconds(200))))
        #expect(d.pass(.milliseconds(2_600)).contains(.probe(target: "b", generation: 1)))
        d.result("b", .answered)
        d.say(.settingsChanged(DetectorSettings(heartbeatInterval: .seconds(10))))
        #expect(d.pass(.seconds(10)).isEmpty)
        #expect(d.pass(.seconds(10)).contains(.probe(target: "b", generation: 1)))
        let nonsense = DetectorSettings(
            phiThreshold: .nan,
            windowSize: -1,
            minimumDeviation: .zero,
            acceptablePause: .seconds(-1),
            heartbeatInterval: .seconds(Int64.max),
            probeTimeout: .zero,
            parallelProbes: 0,
            helperCount: -5,
            suspicionMinimum: .seconds(-1),
            suspicionMaximum: .seconds(-2),
            suspicionConfirmations: 0,
            probeRate: 0,
            probeBurst: 0,
            reachabilityLifetime: .zero,
            tickInterval: .zero,
            storyLength: 0
        )
        d.say(.settingsChanged(nonsense))
        #expect(d.detector.settings == nonsense.clamped() && d.detector.settings.phiThreshold == 8)
        d.pass(.seconds(1))
        #expect(d.detector.story(of: "b").count == 1)
    }

    @Test("An accusation of ours that is refuted makes us doubt ourselves, unless most judges shared it")
    func refutedAlone() {
        for (sharing, health) in [([], 1), (["c"], 1), (["c", "d"], 0)] {
            var d = Dialogue(others: ["b", "c", "d", "e"])
            d.say(.linkClosed(name: "b", generation: 1, cause: .timedOut))
            for _ in 0..<3 { d.result("b", .unreachable) }
            for helper in ["c", "d", "e"] { d.result("b", .unreachable, helper: helper) }
            for accuser in sharing { d.accuse("b", by: accuser) }
            #expect(d.status("b") == .suspect && d.detector.localHealth == 0)
            d.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 1)))
            #expect(d.status("b") == .alive && d.detector.localHealth == health, "\(sharing)")
        }
    }

    @Test("Who becomes a judge of a suspect dials it at once, however long the next check was to wait")
    func newJudgesDialAtOnce() throws {
        // With 17 nodes the rings count, with 16 everybody judges everybody.
        let names = (0..<16).map { "n\($0)" }
        var d = Dialogue(others: names)
        let strangers = d.detector.members(at: d.now).filter { !$0.monitors.contains("a") }.map(\.name)
        let target = try #require(strangers.first)
        // Links lost and found again: each check doubles the pause before one that nothing asks for.
        for _ in 0..<5 {
            d.say(.linkClosed(name: target, generation: 1, cause: .timedOut))
            d.result(target, .answered)
        }
        d.pass(.seconds(2), hearing: names)
        let accuser = try #require(d.detector.member(target, at: d.now)?.monitors.first)
        #expect(!d.accuse(target, by: accuser).contains(where: isProbe))
        d.say(.linkClosed(name: target, generation: 1, cause: .closedByUs))
        #expect(!d.pass(.milliseconds(300), hearing: names).contains(.probe(target: target, generation: 1)))
        let leaver = try #require(names.first { $0 != target && $0 != accuser })
        d.say(.memberUpdated(Member(name: leaver, generation: 1, hasLeft: true)))
        #expect(d.pass(.milliseconds(100)).contains(.probe(target: target, generation: 1)))
    }

    @Test("Counters tell what was done: checks, probes, accusations, deaths and what was taken back")
    func statistics() {
        var d = Dialogue(others: ["b", "c"])
        d.say(.linkClosed(name: "b", generation: 1, cause: .ended))
        d.result("b", .refused)
        d.accuse("b", by: "c", .crashed)
        d.say(.memberUpdated(Member(name: "b", generation: 1, incarnation: 1)))
        d.say(.linkClosed(name: "c", generation: 1, cause: .timedOut))
        d.result("c", .answered)
        d.now += .seconds(10)
        d.say(.tick)
        var expected = DetectorStatistics()
        expected.checks = 2
        expected.probes = 6
        expected.probesThroughOthers = 1
        expected.probesAnswered = 1
        expected.accusations = 1
        expected.retractions = 1
        expected.suspicions = 1
        expected.deaths = 1
        expected.deathsTakenBack = 1
        expected.ownPauses = 1
        expected.ownPauseTime = d.detector.statistics.ownPauseTime
        #expect(expected.ownPauseTime > .seconds(1))
        #expect(d.detector.statistics == expected)
    }

    @Test("The story of a death tells silence, probes, accusations and the decision, in readable lines")
    func story() {
        var d = Dialogue(others: ["b", "c"])
        d.pass(.seconds(10), hearing: ["b", "c"])
        d.pass(.seconds(4), hearing: ["c"])
        for _ in 0..<3 { d.result("b", .unreachable) }
        d.result("b", .unreachable, helper: "c")
        d.accuse("b", by: "c", .unreachable)
        d.pass(.seconds(4), hearing: ["c"])
        d.accuse("b", by: "c", .unreachable, hasVerdict: true)
        let lines = d.detector.story(of: "b").map(\.event.description)
        for part in [
            "received", "phi 8.", "probing (heartbeats stopped): 3 direct probes, indirect probes through c", "direct probe: no answer",
            "probe through c: no answer", "this node reported it as suspect: silent", "c reported it as suspect: unreachable",
            "marked suspect", "its observers are a, c", "c declared it dead",
            "declared dead: a majority of its observers suspected it until the suspicion timeout (reported by 2 of 2 observers)",
        ] {
            #expect(lines.contains { $0.hasPrefix(part) }, "\(part) is missing in \(lines)")
        }
        #expect(DetectorTime(microseconds: 61_005_000).description == "61.005 s")
    }
}

func isDeath(_ action: DetectorAction) -> Bool {
    if case .declareDead = action { return true }
    return false
}
