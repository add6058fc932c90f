// SPDX-License-Identifier: Apache-2.0
// Makes a trace from a seed: a cluster, and a few incidents that may overlap.

import GoferBrokeMembership

enum Incident: CaseIterable {
    case crash
    case silentHost
    case hangUp
    case falseReports
    case brokenPath
    case unevenLink
    case stallBeforeFailure
    case partition
    case restart
    case leave
    case missedDeath
    case ownPause
}

struct RandomTrace {
    private(set) var trace: Trace
    /// The members that an incident has struck. No other member may be declared dead.
    private(set) var victims: Set<Int> = []
    private var random: DetectorRandom
    /// The time of the next event.
    private var time: Milliseconds = 0

    /// Long enough for both detectors to come to rest after the last event.
    private static let aftermath: Milliseconds = 45_000

    init(seed: UInt64) {
        self.random = DetectorRandom(seed: seed)
        self.trace = Trace(memberCount: 0, duration: 0)
        // Only the largest has rings, and so members that this node does not observe.
        self.trace.memberCount = self.pick([2, 2, 3, 3, 4, 5, 5, 7, 20])
        self.trace.hasLocalHealth = self.chance(percent: 15)
        for _ in 0..<self.pick([1, 2, 3]) {
            self.time = 0
            self.wait(1_000...15_000)
            self.add(self.pick(Incident.allCases))
        }
        self.trace.duration = (self.trace.events.map(\.time).max() ?? 0) + Self.aftermath
    }

    private mutating func add(_ incident: Incident) {
        let unharmed = (1..<self.trace.memberCount).filter { !self.victims.contains($0) }
        guard !unharmed.isEmpty else { return }
        let member = self.pick(unharmed)
        if incident != .ownPause {
            self.victims.insert(member)
        }
        switch incident {
        case .crash: self.crash(member)
        case .silentHost: self.silence(member)
        case .hangUp: self.hangUp(member)
        case .falseReports: self.reportFalsely(member)
        case .brokenPath: self.breakPath(to: member)
        case .unevenLink: self.disturbLink(to: member)
        case .stallBeforeFailure: self.stallLink(to: member, beforeFailureOf: self.pick(unharmed))
        case .partition: self.partition(unharmed.filter { $0 == member || self.chance(percent: 40) })
        case .restart: self.restart(member)
        case .leave: self.leave(member)
        case .missedDeath: self.missDeath(of: member)
        case .ownPause: self.emit(.ownPause(self.pick([600, 1_500, 4_000, 12_000])))
        }
    }

    // MARK: - Incidents

    private mutating func crash(_ member: Int) {
        // A dying process may close its links before its listener, and its last refutation may still be on its way.
        self.emit(.path(member, self.chance(percent: 25) ? .silent : .refusing))
        self.emit(.linkCloses(member, self.pick([.reset, .ended, .reset, .timedOut])))
        if self.chance(percent: 20) {
            self.emit(.refutation(member))
        }
        self.wait(50...100)
        self.emit(.path(member, .refusing))
        self.reportByObservers(member, self.pick([.crashed, .crashed, .linkLost]), apart: 0...100)
        if self.chance(percent: 30) {
            self.wait(1_000...12_000)
            self.emit(.forgotten(member))
        }
    }

    private mutating func silence(_ member: Int) {
        self.emit(.path(member, .silent))
        self.wait(1_000...5_000)
        if self.chance(percent: 20) {
            // The links of a host that has been silent for long time out.
            self.emit(.linkCloses(member, .timedOut))
        }
        self.reportByObservers(member, .silent, apart: self.pick([0...0, 0...300, 0...1_500]))
        if self.chance(percent: 40) {
            self.wait(0...12_000)
            self.recover(member)
        }
    }

    private mutating func hangUp(_ member: Int) {
        self.emit(.path(member, self.pick([.healthy, .healthy, .refusing, .silent])))
        self.emit(.linkCloses(member, self.pick(LinkCloseCause.allCases)))
        self.wait(50...8_000)
        self.recover(member)
    }

    private mutating func reportFalsely(_ member: Int) {
        if self.chance(percent: 30) {
            self.emit(.linkCloses(member, .closedByUs))
        }
        let reporters = self.reportByObservers(member, self.pick(AccusationReason.allCases), apart: 0...200)
        self.wait(50...4_000)
        if self.chance(percent: 15) {
            self.emit(.linkCloses(member, .timedOut))
        }
        guard self.chance(percent: 50) else {
            self.recover(member)
            return
        }
        for reporter in reporters {
            self.emit(.retraction(member, by: reporter))
            self.wait(0...300)
        }
        self.emit(.linkOpens(member))
    }

    private mutating func breakPath(to member: Int) {
        self.emit(.path(member, self.pick([.indirect, .stalled])))
        if self.chance(percent: 60) {
            self.wait(0...6_000)
            if self.chance(percent: 30) {
                self.emit(.traffic(member))
            }
            self.emit(.linkCloses(member, .timedOut))
        }
        self.wait(5_000...20_000)
        self.recover(member)
    }

    private mutating func disturbLink(to member: Int) {
        self.emit(.path(member, .stalled))
        for _ in 0..<6 {
            self.wait(1_500...2_600)
            self.emit(self.pick([.traffic(member), .heartbeat(member, roundTrip: 2), .heartbeat(member, roundTrip: 180)]))
        }
        self.silence(member)
    }

    /// The stall must not be taken for an unreliable network, which would delay the other member's death.
    private mutating func stallLink(to member: Int, beforeFailureOf other: Int) {
        self.victims.insert(other)
        self.emit(.path(member, .stalled))
        self.wait(5_000...8_000)
        self.emit(.path(member, .healthy))
        self.wait(2_000...8_000)
        self.silence(other)
    }

    private mutating func partition(_ farSide: [Int]) {
        self.victims.formUnion(farSide)
        let start = self.time
        for member in farSide {
            self.time = start
            self.emit(.path(member, .silent))
            self.wait(3_000...5_000)
            self.reportByObservers(member, .silent, apart: 0...200, percent: 100)
        }
        guard self.chance(percent: 60) else { return }
        self.wait(1_000...15_000)
        // The far side's reports about this side arrive together, and before the refutations.
        let nearSide = (0..<self.trace.memberCount).filter { !self.victims.contains($0) }
        for member in nearSide {
            for reporter in self.trace.neighbours(of: member) where farSide.contains(reporter) {
                self.emit(.report(member, by: reporter, .silent))
            }
        }
        for member in farSide {
            self.recover(member)
        }
        self.wait(50...1_000)
        for member in nearSide.dropFirst() {
            self.emit(.refutation(member))
        }
    }

    private mutating func restart(_ member: Int) {
        self.emit(.path(member, self.pick([.refusing, .superseded])))
        self.emit(.linkCloses(member, .reset))
        self.wait(100...3_000)
        self.emit(.restart(member))
        self.emit(.path(member, self.pick([.healthy, .undiallable])))
        self.emit(.linkOpens(member))
        if self.chance(percent: 50) {
            self.wait(100...4_000)
            self.crash(member)
        }
    }

    private mutating func leave(_ member: Int) {
        self.emit(.leave(member))
        self.emit(.linkCloses(member, .ended))
        self.emit(.path(member, .refusing))
    }

    private mutating func missDeath(of member: Int) {
        self.emit(.path(member, .silent))
        self.emit(.linkCloses(member, .closedByUs))
        self.wait(0...4_000)
        self.emit(.forgottenElsewhere(member))
    }

    // MARK: - Parts of incidents

    @discardableResult
    private mutating func reportByObservers(
        _ member: Int,
        _ reason: AccusationReason,
        apart: ClosedRange<Milliseconds>,
        percent: Int = 85
    ) -> [Int] {
        let reporters = self.trace.neighbours(of: member).filter { $0 != 0 && !self.victims.contains($0) && self.chance(percent: percent) }
        for reporter in reporters {
            self.emit(.report(member, by: reporter, reason))
            self.wait(apart)
        }
        return reporters
    }

    private mutating func recover(_ member: Int) {
        self.emit(.path(member, .healthy))
        self.emit(.refutation(member))
        self.wait(0...200)
        self.emit(.linkOpens(member))
    }

    private mutating func emit(_ event: Event) {
        self.trace.events.append((self.time, event))
    }

    // MARK: - Random numbers

    // The standard library may change how it draws from a generator, and a seed must give the same trace everywhere.
    private mutating func number(below bound: Int) -> Int {
        Int(self.random.next() % UInt64(bound))
    }

    private mutating func wait(_ range: ClosedRange<Milliseconds>) {
        self.time += (range.lowerBound + self.number(below: range.count)) / Trace.step * Trace.step
    }

    private mutating func pick<Value>(_ values: [Value]) -> Value {
        values[self.number(below: values.count)]
    }

    private mutating func chance(percent: Int) -> Bool {
        self.number(below: 100) < percent
    }
}
