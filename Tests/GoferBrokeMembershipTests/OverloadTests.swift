// SPDX-License-Identifier: Apache-2.0
// A detector whose ticks come late, and the shortcuts that it takes when many members fail.

import Testing

@testable import GoferBrokeMembership

extension Dialogue {
    /// Each tick comes `lateness` after it was due. Every probe fails. Returns whether a silent member was accused.
    @discardableResult
    fileprivate mutating func tick(late lateness: Duration, for duration: Duration, hearing heard: [String] = ["c", "e"]) -> Bool {
        var isAccused = false
        let end = self.now + duration
        while self.now < end {
            let due = (self.detector.ticks.last ?? .zero).advanced(by: self.detector.ticks.period) + lateness
            self.now += .milliseconds(100)
            var actions: [DetectorAction] = []
            for name in heard where self.now.microseconds % 2_000_000 == 0 {
                actions += self.say(.heartbeat(name: name, generation: 1, roundTrip: nil))
            }
            if self.now >= due {
                actions += self.say(.tick)
            }
            while let action = actions.popLast() {
                switch action {
                case .probe(let target, _, _): actions += self.result(target, .unreachable)
                case .accuse(let target, _, _, _) where !heard.contains(target): isAccused = true
                default: break
                }
            }
        }
        return isAccused
    }
}

@Suite("Overload", .cpuBound)
struct OverloadTests {
    /// Too little to count as a pause. It excuses 10 s of silence when it lasts.
    private let late = Duration.milliseconds(300)

    private func dialogue(late lateness: Duration) -> Dialogue {
        var d = Dialogue(others: ["b", "c", "e"])
        d.tick(late: lateness, for: .seconds(60), hearing: ["b", "c", "e"])
        return d
    }

    @Test("Lasting late ticks withhold the first accusation for a bounded time")
    func isTooBusyToReport() {
        var d = self.dialogue(late: self.late)
        let isEarly = d.tick(late: self.late, for: .seconds(8))
        let isInTime = d.tick(late: self.late, for: .seconds(4))
        #expect(!isEarly && isInTime)
    }

    @Test("Among 200 members a busy observer waits twice as long, and another node until it is not busy", arguments: [true, false])
    func largeCluster(isObserver: Bool) throws {
        let names = (1..<200).map { "n\($0)" }
        var d = Dialogue(others: names)
        d.tick(late: self.late, for: .seconds(20), hearing: names)
        let victim = try #require(d.detector.members(at: d.now).first { $0.monitors.contains("a") == isObserver })
        let others = names.filter { $0 != victim.name }
        let isEarly = d.tick(late: self.late, for: .seconds(isObserver ? 18 : 40), hearing: others)
        let isInTime = d.tick(late: isObserver ? self.late : .zero, for: .seconds(isObserver ? 6 : 24), hearing: others)
        #expect(!isEarly && isInTime)
    }

    @Test("One late tick hardly delays the first accusation")
    func oneLateTick() {
        var d = self.dialogue(late: .zero)
        d.tick(late: .zero, for: .milliseconds(3_000))
        d.tick(late: self.late, for: .milliseconds(400))
        #expect(d.detector.isOverloaded)
        let isAccused = d.tick(late: .zero, for: .milliseconds(1_200))
        #expect(isAccused)
    }

    @Test("Late ticks do not withhold a crash report")
    func crash() {
        var d = self.dialogue(late: self.late)
        #expect(d.detector.isOverloaded)
        d.say(.linkClosed(name: "b", generation: 1, cause: .reset))
        #expect(d.result("b", .refused).first == .accuse(target: "b", generation: 1, incarnation: 0, reason: .crashed))
    }

    @Test("Late ticks do not withhold the confirmation of another observer's accusation")
    func confirmation() {
        var d = self.dialogue(late: self.late)
        let isFirst = d.tick(late: self.late, for: .seconds(6))
        d.accuse("b", by: "c")
        let isConfirmed = d.tick(late: self.late, for: .seconds(2))
        #expect(!isFirst && isConfirmed)
    }

    @Test("Members that fail together are declared dead in the same tick")
    func reviewTogether() {
        let names = (1...60).map { "n\($0)" }
        var d = Dialogue(others: names)
        d.pass(.seconds(10), hearing: names)
        // The victims have equally many observers, none of which is a victim or this node.
        var victims: [MemberReport] = []
        for member in d.detector.members(at: d.now) where victims.count < 3 && member.monitors.count == 8 && !member.monitors.contains("a")
        {
            if !victims.contains(where: { member.monitors.contains($0.name) }) {
                victims.append(member)
            }
        }
        // One observer of each stays quiet, so that the victims remain in the component.
        for victim in victims {
            d.say(.linkClosed(name: victim.name, generation: 1, cause: .closedByUs))
            for observer in victim.monitors.prefix(1) { d.accuse(victim.name, by: observer) }
        }
        let survivors = names.filter { !victims.map(\.name).contains($0) }
        d.pass(.milliseconds(500), hearing: survivors)
        for victim in victims {
            for observer in victim.monitors.dropFirst().dropLast() { d.accuse(victim.name, by: observer) }
        }
        let deaths = (0..<100).map { _ in d.pass(.milliseconds(100), hearing: survivors).count(where: isDeath) }
        #expect(deaths.filter { $0 > 0 } == [3])
    }

    @Test("The vicinity of a member contains all its neighbours, also those outside the set", arguments: [1, 2, 15, 16, 17, 18, 100])
    func vicinity(count: Int) {
        var random = DetectorRandom(seed: UInt64(count))
        let names = (0..<count + 100).map { _ in "n\(random.next())" }
        var rings = RingSet()
        for slot in 0..<Int32(count) { rings.insert(slot, names: names) }
        let vicinities = (0..<Int32(count)).map { rings.vicinity(of: $0, names: names) }
        for (slot, name) in names.enumerated() {
            #expect(rings.neighbors(of: Int32(slot), names: names).allSatisfy { vicinities[Int($0)].contains(name) })
        }
        #expect(names.allSatisfy(vicinities[0].contains) == (count <= RingPlacement.meshLimit))
    }
}
