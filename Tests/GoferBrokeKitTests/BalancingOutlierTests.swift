// SPDX-License-Identifier: Apache-2.0
// The choice of members under failures, with a picker alone and a clock of the test's own.

import GoferBroke
import Testing

@testable import GoferBrokeKit

/// Closed-loop callers of the members `m0`, `m1`, …. A success takes 50 ms and a failure 1 ms.
private struct Load {
    private struct Attempt {
        let end: Duration
        let time: Duration
        let candidate: MemberPicker.Candidate
        let key: String?
        let outcome: AttemptOutcome
    }

    var picker: MemberPicker
    var members: [Member]
    var now = Duration.zero
    var ejectedMax = 0
    private var randomState: UInt64

    init(_ count: Int, seed: UInt64 = 1, tags: [String: String] = [:], _ change: (inout LoadBalancer.Options) -> Void = { _ in }) {
        var options = LoadBalancer.Options()
        change(&options)
        self.members = (0..<count).map { Member(name: "m\($0)", generation: 1, status: .alive, isSelf: $0 == 0) }
        self.members[0].tags = tags
        self.picker = MemberPicker(filter: .live, options: options, seed: seed)
        self.picker.update(live: self.members)
        self.randomState = seed
    }

    var ejectionCount: Int { self.picker.outliers?.ejectionCount ?? 0 }

    /// Returns each member's number of requests. `outcome` gets the member, the request's number and a random percentage.
    @discardableResult
    mutating func run(
        _ count: Int,
        callers: Int = 16,
        failureTime: Duration = .milliseconds(1),
        key: (Int) -> String? = { _ in nil },
        outcome: (String, Int, Int) -> AttemptOutcome
    ) -> [String: Int] {
        var (open, shares, sent) = ([Attempt](), [String: Int](), 0)
        while sent < count || !open.isEmpty {
            if sent < count, open.count < callers {
                guard let candidate = self.picker.acquire(key: key(sent), excluding: []) else { break }
                self.randomState = self.randomState &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                let result = outcome(candidate.member.name, sent, Int(self.randomState >> 33) % 100)
                let time = result == .success ? .milliseconds(50) : failureTime
                let attempt = Attempt(end: self.now + time, time: time, candidate: candidate, key: key(sent), outcome: result)
                open.insert(attempt, at: open.lastIndex { $0.end <= attempt.end }.map { $0 + 1 } ?? 0)
                shares[candidate.member.name, default: 0] += 1
                sent += 1
                continue
            }
            let attempt = open.removeFirst()
            self.now = attempt.end
            self.picker.release(attempt.candidate)
            self.picker.advance(to: self.now)
            self.picker.record(attempt.outcome, of: attempt.candidate, key: attempt.key, time: attempt.time)
            self.ejectedMax = max(self.ejectedMax, self.picker.outliers?.ejected.count ?? 0)
        }
        return shares
    }
}

private func failsOnFirst(_ member: String, _: Int, _: Int) -> AttemptOutcome {
    member == "m0" ? .failure : .success
}

@Suite(.cpuBound) struct BalancingOutlierTests {
    @Test(arguments: [[:], ["weight": "100"], ["zone": "own"]], [1, 16])
    func aFailingMemberIsEjectedWhateverItsWeightAndZone(tags: [String: String], callers: Int) {
        var load = Load(4, tags: tags) { $0.zoneSpillFactor = .infinity }
        #expect(load.run(2_000, callers: callers, outcome: failsOnFirst)["m0", default: 0] <= 40)
        #expect(load.ejectionCount > 0 && load.ejectedMax == 1)
    }

    @Test func withoutEjectionAFailingMemberAttractsTraffic() {
        var load = Load(6) { $0.ejectionTime = nil }
        #expect(load.run(1_000, outcome: failsOnFirst)["m0", default: 0] > 200)
    }

    @Test func aMemberThatHangsOrFailsHalfOfItsRequestsIsEjected() {
        var (hanging, flaky) = (Load(4), Load(4))
        #expect(hanging.run(3_000, failureTime: .seconds(2), outcome: failsOnFirst)["m0", default: 0] < 60)
        #expect(flaky.run(3_000) { member, _, dice in member == "m0" && dice < 50 ? .failure : .success }["m0", default: 0] < 500)
        #expect(hanging.ejectionCount > 0 && flaky.ejectionCount > 0)
    }

    @Test func ejectionsGrowToTheLimitAndStartOverAfterARecovery() {
        var load = Load(2) { $0.maxEjectionTime = .seconds(20) }
        func nextLength() -> Int {
            for _ in 0..<1_000 where load.picker.outliers?.ejected.isEmpty == true { load.run(1, outcome: failsOnFirst) }
            var seconds = 0
            while load.picker.outliers?.ejected.isEmpty == false {
                (seconds, load.now) = (seconds + 1, load.now + .seconds(1))
                load.picker.advance(to: load.now)
            }
            return seconds
        }
        #expect((0..<4).map { _ in nextLength() } == [5, 10, 20, 20])
        load.now += .seconds(60)
        load.run(20) { _, _, _ in .success }
        #expect(nextLength() == 5)
    }

    @Test func atMostHalfOfTheMembersAreEjected() {
        var load = Load(6)
        let shares = load.run(5_000, callers: 8) { member, _, _ in member < "m4" ? .failure : .success }
        #expect(load.ejectedMax == 3)
        #expect(shares["m4", default: 0] + shares["m5", default: 0] > 2_500)
        load.picker.update(live: Array(load.members.prefix(3)))
        #expect(load.picker.outliers?.ejected.count == 1)
        load.picker.update(live: Array(load.members.prefix(1)))
        #expect(load.picker.outliers?.ejected.count == 0)
    }

    @Test(arguments: [5, 25, 50, 90, 100]) func inputThatFailsEverywhereEjectsNoMember(percent: Int) {
        for (members, callers) in [(2, 1), (6, 16), (20, 200)] {
            var load = Load(members, seed: UInt64(percent))
            load.run(1_000, callers: callers) { _, _, dice in dice < percent ? .failure : .success }
            load.run(1_000, callers: callers) { _, number, _ in number % 100 < percent ? .failure : .success }
            load.run(500, callers: callers, key: { "k\($0)" }, outcome: { _, _, dice in dice < percent ? .failure : .success })
            #expect(load.ejectionCount == 0, "\(members) members")
        }
    }

    @Test func aKeyThatFailsEverywhereMovesNoOtherKey() {
        var load = Load(4)
        var homes: [Int: Set<String>] = [:]
        load.run(2_000, callers: 4, key: { $0 % 50 < 40 ? "bad" : "k\($0 % 50)" }) { member, number, _ in
            if number % 50 >= 40 { homes[number % 50, default: []].insert(member) }
            return number % 50 < 40 ? .failure : .success
        }
        #expect(load.ejectionCount == 0 && homes.values.allSatisfy { $0.count == 1 })
    }

    @Test func onlyTheKeysOfAFailingMemberMove() throws {
        var load = Load(4)
        let keys = (0..<40).map { "k\($0)" }
        let homes = keys.map { key in load.run(1, key: { _ in key }, outcome: { _, _, _ in .success }).keys.first }
        load.run(400, callers: 4, key: { keys[$0 % 40] }) { member, number, _ in
            #expect(member == homes[number % 40] || homes[number % 40] == "m0")
            return member == "m0" ? .failure : .success
        }
        #expect(load.ejectionCount == 1)
        // A single hot key also gets away from a broken member.
        var single = Load(4)
        let key = keys[try #require(homes.firstIndex(of: "m0"))]
        #expect(single.run(1_000, callers: 4, key: { _ in key }, outcome: failsOnFirst)["m0", default: 0] < 50)
        #expect(single.ejectionCount > 0)
    }
}
