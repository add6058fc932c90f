// SPDX-License-Identifier: Apache-2.0

import Testing

@testable import GoferBrokeMembership

@Suite("Bounds", .cpuBound)
struct BoundsTests {
    @Test("Five hundred links lost at once start checks at the bounded rate, none is forgotten")
    func rateIsBounded() {
        let names = (0..<500).map { "n\($0)" }
        var d = Dialogue(others: names, settings: DetectorSettings(helperCount: 0))
        var dials: [DetectorAction] = []
        for name in names {
            dials += d.say(.linkClosed(name: name, generation: 1, cause: .timedOut)).filter(isProbe)
        }
        #expect(dials.count == 64 * 3)
        var checked = Set(dials)
        for second in 1...14 {
            let more = d.pass(.seconds(1)).filter(isProbe)
            #expect(more.count <= 33 * 3, "second \(second)")
            checked.formUnion(more)
        }
        #expect(checked.count == 500)
    }

    @Test("Whom a split puts outside our component is dialled before it is accused, at half the burst and the bounded rate")
    func outsidersAreDialledSlowly() {
        let names = (0..<100).map { "n\($0)" }
        var d = Dialogue(others: names, settings: DetectorSettings(helperCount: 0), isLinked: false)
        let watched = d.detector.members(at: d.now).filter { $0.monitors.contains("a") }.map(\.name)
        for name in watched {
            d.say(.linkOpened(name: name, generation: 1))
        }
        d.pass(.milliseconds(100))
        for name in watched {
            d.say(.linkClosed(name: name, generation: 1, cause: .timedOut))
            for _ in 0..<3 { d.result(name, .unreachable) }
        }
        #expect(d.detector.members(at: d.now).filter { $0.status == .suspect }.count == watched.count)
        var dialled: Set<DetectorAction> = []
        let first = d.pass(.milliseconds(100)).filter(isProbe)
        #expect(!first.isEmpty && first.count <= 32 * 3)
        dialled.formUnion(first)
        for _ in 0..<5 {
            let more = d.pass(.seconds(1)).filter(isProbe)
            #expect(more.count <= 33 * 3)
            dialled.formUnion(more)
        }
        #expect(dialled.count > 90)
        // Whoever answers is back in and takes its neighbours along: not accused.
        for action in dialled {
            if case .probe(let target, _, _) = action, !watched.contains(target) {
                d.result(target, .answered)
            }
        }
        d.pass(.milliseconds(200))
        #expect(d.detector.members(at: d.now).filter { $0.status == .alive }.count >= 90 - watched.count)
    }

    @Test("Members that come and go, with all that is said of them, leave nothing behind")
    func stateDoesNotGrow() {
        var d = Dialogue(others: ["b", "c"])
        for round in 0..<1_100 {
            let name = "guest-\(round)"
            d.say(.memberUpdated(Member(name: name, generation: 1, isDiallable: round % 2 == 0)))
            d.say(.linkOpened(name: name, generation: 1))
            d.accuse(name, by: "b")
            d.accuse("b", by: name)
            d.say(.linkClosed(name: name, generation: 1, cause: .reset))
            d.result(name, .refused)
            d.pass(.milliseconds(100), hearing: ["b", "c"])
            d.say(.memberForgotten(name: name))
            d.accuse("stranger-\(round)", by: "b")
        }
        d.pass(.seconds(1), hearing: ["b", "c"])
        #expect(d.detector.table.records.count == 4 && d.detector.table.details.count <= 3)
        #expect(d.detector.table.index.count == 3 && d.detector.earlyReports.count == PhiAccrualDetector.earlyReportLimit)
        #expect(d.detector.roundQueue.count <= 3)
        #expect(d.detector.liveRings.count == 3)
        #expect(d.detector.brokenInvariant == nil)
    }

    @Test("Of one target one accusation is kept for each accuser, however many they are and however often they say it")
    func accusationsAreBounded() {
        let names = (0..<200).map { "n\($0)" }
        var d = Dialogue(others: names, isLinked: false)
        for name in names + names where name != "n0" {
            d.accuse("n0", by: name)
        }
        #expect(d.detector.member("n0", at: d.now)?.accusers.sorted() == names.dropFirst().sorted())
    }

    @Test("The story keeps the last entries, in order, also when its length changes")
    func storyIsBounded() {
        var d = Dialogue(others: ["b"], settings: DetectorSettings(storyLength: 5))
        for _ in 0..<20 {
            d.say(.linkClosed(name: "b", generation: 1, cause: .closedByUs))
            d.say(.linkOpened(name: "b", generation: 1))
        }
        #expect(
            d.detector.story(of: "b").map(\.event) == [
                .linkOpened, .linkClosed(.closedByUs), .linkOpened, .linkClosed(.closedByUs), .linkOpened,
            ]
        )
        d.say(.settingsChanged(DetectorSettings(storyLength: 7)))
        for _ in 0..<3 { d.say(.linkClosed(name: "b", generation: 1, cause: .replaced)) }
        #expect(d.detector.story(of: "b").count == 7 && d.detector.story(of: "b").last?.event == .linkClosed(.replaced))
        d.say(.settingsChanged(DetectorSettings(storyLength: 2)))
        d.say(.linkClosed(name: "b", generation: 1, cause: .closedByUs))
        #expect(d.detector.story(of: "b").map(\.event) == [.linkClosed(.replaced), .linkClosed(.closedByUs)])
    }

    @Test("Any inputs in any order keep the books straight, and the same inputs give the same actions", arguments: 1...8)
    func anyInputs(seed: Int) {
        var first = Dialogue(others: [])
        var second = Dialogue(others: [])
        var random = DetectorRandom(seed: UInt64(seed))
        let names = (0..<(seed % 2 == 0 ? 6 : 24)).map { "n\($0)" } + ["a"]
        for step in 0..<4_000 {
            let input = anyInput(names, &random)
            let jump: Duration = random.index(below: 200) == 0 ? .seconds(5) : .milliseconds(Int64(random.index(below: 60)))
            first.now += jump
            second.now += jump
            let actions = first.say(input)
            #expect(actions == second.say(input))
            for action in actions {
                if case .declareDead(let target, _, _, _) = action {
                    #expect(target != "a")
                }
            }
            if let broken = first.detector.brokenInvariant {
                Issue.record("step \(step), \(input): \(broken)")
                return
            }
        }
    }

    private func anyInput(_ names: [String], _ random: inout DetectorRandom) -> DetectorInput {
        func name() -> String { names[random.index(below: names.count)] }
        func small() -> UInt64 { UInt64(1 + random.index(below: 3)) }
        switch random.index(below: 19) {
        case 0, 1, 2:
            return .memberUpdated(
                Member(
                    name: name(),
                    generation: small(),
                    incarnation: small(),
                    hasDetector: random.index(below: 4) != 0,
                    isDiallable: random.index(below: 2) == 0,
                    hasLeft: random.index(below: 12) == 0
                )
            )
        case 3: return .memberForgotten(name: name())
        case 4: return .linkOpened(name: name(), generation: small())
        case 5:
            let causes = LinkCloseCause.allCases
            return .linkClosed(name: name(), generation: small(), cause: causes[random.index(below: causes.count)])
        case 6, 7: return .heartbeat(name: name(), generation: small(), roundTrip: .milliseconds(1))
        case 8: return .activity(name: name(), generation: small())
        case 9, 10:
            let outcomes: [ProbeOutcome] = [.answered, .refused, .unreachable, .otherIdentity, .newerGeneration(small())]
            return .probeResult(
                target: name(),
                generation: small(),
                helper: random.index(below: 2) == 0 ? nil : name(),
                outcome: outcomes[random.index(below: outcomes.count)]
            )
        case 11, 12:
            let reasons = AccusationReason.allCases
            return .accusation(
                Accusation(
                    accuser: name(),
                    accuserGeneration: small(),
                    target: name(),
                    generation: small(),
                    incarnation: small(),
                    reason: reasons[random.index(below: reasons.count)],
                    hasVerdict: random.index(below: 3) == 0
                )
            )
        case 13: return .retraction(accuser: name(), target: name())
        case 14: return .selfAccused(by: name())
        case 16: return .buried(target: name(), generation: small(), incarnation: small(), by: name())
        case 15:
            return random.index(below: 20) == 0
                ? .selfUpdated(name: "a", generation: small())
                : .settingsChanged(DetectorSettings(windowSize: 4 + random.index(below: 3), storyLength: 1 + random.index(below: 9)))
        default: return .tick
        }
    }
}

func isProbe(_ action: DetectorAction) -> Bool {
    if case .probe = action { return true }
    return false
}
