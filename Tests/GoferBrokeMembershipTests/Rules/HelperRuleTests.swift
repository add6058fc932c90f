// SPDX-License-Identifier: Apache-2.0
// The rules that choose helpers. Each rule of docs/design/FAILURE-DETECTION.md has a test of its name.

import Testing

@testable import GoferBrokeMembership

extension Dialogue {
    fileprivate mutating func loseLink(_ name: String) -> [String] {
        self.say(.linkClosed(name: name, generation: 1, cause: .timedOut)).helpers(for: name)
    }

    fileprivate mutating func reach(_ name: String, onlyThrough helper: String) {
        _ = self.loseLink(name)
        self.result(name, .answered, helper: helper)
    }

    fileprivate mutating func refute(_ name: String) {
        self.say(.memberUpdated(Member(name: name, generation: 1, incarnation: 1)))
    }
}

@Suite(.cpuBound)
struct HelperRuleTests {
    static let mesh = (1...12).map { "n\($0)" }
    static let rings = (1...40).map { "n\($0)" }

    @Test("A round asks the helper that last reached the member, or else the one that last reached any member")
    func chooseHelpers() {
        var d = Dialogue(others: Self.mesh)
        d.pass(.seconds(1))
        d.reach("n1", onlyThrough: "n11")
        #expect(d.loseLink("n2").first == "n11")
        d.result("n2", .answered, helper: "n12")
        #expect(d.accuse("n3", by: "n4").helpers(for: "n3") == ["n12"])
        #expect(d.loseLink("n1").first == "n11")
    }

    @Test("A detour lasts while the neighbour has no link", arguments: [false, true])
    func chooseHelpersLater(isLinkedAgain: Bool) {
        var d = Dialogue(others: Self.mesh)
        for _ in 0..<5 { d.reach("n1", onlyThrough: "n11") }
        d.pass(.seconds(21), hearing: Array(Self.mesh.dropFirst(isLinkedAgain ? 0 : 1)))
        #expect(d.accuse("n3", by: "n4").helpers(for: "n3") == (isLinkedAgain ? [] : ["n11"]))
    }

    @Test("After a refutation, a round also asks the members that were not suspected")
    func searchDetour() {
        var d = Dialogue(others: Self.rings, isLinked: false)
        d.pass(.seconds(1))
        for name in Self.rings[1..<39] {
            d.accuse(name, by: "n1")
            d.refute(name)
        }
        #expect(d.loseAndReport("n1").helpers(for: "n1").isEmpty)
        d.refute("n1")
        let helpers = d.loseLink("n1")
        #expect(helpers.count == 8 && helpers.contains("n40"))
    }

    @Test("A search asks every member in turn")
    func searchDetourAmongAll() {
        var d = Dialogue(others: Self.rings, isLinked: false)
        d.loseAndReport("n1")
        d.refute("n1")
        var asked: Set<String> = []
        for _ in 0..<5 {
            d.pass(.milliseconds(100))
            for helper in d.say(.linkClosed(name: "n1", generation: 1, cause: .reset)).helpers(for: "n1") {
                asked.insert(helper)
                d.result("n1", .unreachable, helper: helper)
            }
        }
        #expect(asked == Set(Self.rings.dropFirst()))
    }

    @Test("A heartbeat ends the search")
    func searchDetourAfterAHeartbeat() {
        var d = Dialogue(others: Self.mesh)
        d.loseAndReport("n1")
        d.refute("n1")
        d.pass(.seconds(2), hearing: Self.mesh)
        #expect(d.loseLink("n1").count == 3)
    }

    @Test("A member behind a detour is probed again when its helper reports or is reported", arguments: [("c", "d"), ("d", "c")])
    func doubtDetours(target: String, reporter: String) {
        var d = Dialogue(others: ["b", "c", "d"])
        for _ in 0..<5 { d.reach("b", onlyThrough: "c") }
        #expect(!d.pass(.seconds(20), hearing: ["c", "d"]).probes("b"))
        d.accuse(target, by: reporter)
        #expect(d.pass(.milliseconds(100)).probes("b"))
    }

    @Test("A refutation ends a probe round, unless the member's host has hung up", arguments: [LinkCloseCause.timedOut, .reset])
    func acceptRefutationDuringARound(cause: LinkCloseCause) {
        var d = Dialogue(others: ["b", "c"])
        d.say(.linkClosed(name: "b", generation: 1, cause: cause))
        d.refute("b")
        #expect(d.pass(.seconds(1)).reports("b") == (cause == .reset))
    }
}
