// SPDX-License-Identifier: Apache-2.0
// Random scenarios with half-working members, from a seed.

internal import GoferBrokeMembership

/// How the members of a cluster are linked.
package enum ClusterLayout: String, Sendable, CaseIterable {
    case mesh, rings, zones
}

extension FaultScenario {
    /// A random cluster whose healthy members write, call, join and restart. By the seed modulo 5, a member is slow (0), starved (1),
    /// behind an MTU hole (2) or in a crash loop (3), or the link between two regions is down (4).
    package static func randomWithHalfWorkingMembers(seed: UInt64, layout: ClusterLayout) -> FaultScenario {
        var maker = HalfWorkingMaker(seed: seed, layout: layout)
        return maker.make()
    }
}

private struct HalfWorkingMaker {
    private enum Trouble: CaseIterable {
        case slow, starved, mtuHole, crashLoop, brokenLink
    }

    /// The nodes below this number are the seeds of all.
    private static let seedCount = 3
    /// A sync waits for a member that delivers nothing, before it passes over it.
    private static let syncBesideSilence = Duration.seconds(20)
    /// A second such member may stop delivering only when the first is passed over.
    private static let laggingTime = Duration.seconds(10)
    /// A start gives members new neighbours behind the broken link, which they may report before they have found the detour.
    private static let suspicionsPerStart = 4

    private let layout: ClusterLayout
    private let trouble: Trouble
    private var random: SimulationRandom
    private var scenario: FaultScenario
    private var profile = HalfWorkingProfile()

    init(seed: UInt64, layout: ClusterLayout) {
        self.layout = layout
        self.trouble = Trouble.allCases[Int(seed % UInt64(Trouble.allCases.count))]
        self.random = SimulationRandom(seed: layout.rawValue.utf8.reduce(seed) { $0 &* 0x0100_0000_01b3 ^ UInt64($1) })
        self.scenario = FaultScenario(seed: seed, nodes: 0)
    }

    mutating func make() -> FaultScenario {
        self.chooseCluster()
        if self.trouble == .brokenLink { self.chooseRegions() } else { self.chooseSickMembers() }
        if self.layout == .zones { self.chooseZones() }
        self.profile.interval = self.random.time(in: .milliseconds(150) ... .milliseconds(600))
        if self.trouble == .slow || self.random.chance(0.25) {
            // 120 to 200 kB a second, and a table that takes a slow link at least 10 s.
            self.profile.load = .init(writesPerSecond: 10 * self.number(in: 3...5), size: 4_000, keyCount: self.number(in: 150...300))
        }
        // What a start beside a starved member does depends on the order of two frames, so it gets more tries.
        self.scenario.calmAt = self.profile.onset + .seconds(self.trouble == .starved ? 70 : 40)
        self.addStarts()
        self.scenario.halfWorking = self.profile
        return self.scenario
    }

    private mutating func number(in range: ClosedRange<Int>) -> Int {
        range.lowerBound + self.random.below(range.count)
    }

    private mutating func chooseCluster() {
        // With seven members on each side of a broken link, a call has more wrong routes than a short list can hold.
        let isLarge = self.trouble == .brokenLink
        let founders: ClosedRange<Int> =
            switch self.layout {
            case .mesh: isLarge ? 16...18 : 5...12
            case .rings: 22...26
            case .zones: isLarge ? 17...24 : self.random.chance(0.3) ? 22...24 : 6...12
            }
        let founderCount = self.number(in: founders)
        self.scenario.nodes = founderCount + self.number(in: 1...2)
        self.profile.joiners = Array(founderCount..<self.scenario.nodes)
        self.scenario.areAddressesKept = self.random.chance(0.7)
        self.scenario.nat.usesTraversal = self.random.chance(0.5)
        if self.random.chance(0.3) {
            self.scenario.latency = self.random.time(in: .microseconds(50) ... .milliseconds(10))
        }
    }

    private var founderCount: Int {
        self.scenario.nodes - self.profile.joiners.count
    }

    /// Less than a third of the founders are sick, and at most one seed.
    private mutating func chooseSickMembers() {
        let count = self.random.chance(0.25) ? self.number(in: 1...min((self.founderCount - 1) / 3, 3)) : 1
        var nodes = self.random.sample(count, of: Array(Self.seedCount..<self.founderCount))
        if self.random.chance(0.35) { nodes[0] = 0 }
        for node in nodes {
            let trouble = node == nodes[0] ? self.trouble : self.random.pick([.slow, .starved, .mtuHole, .crashLoop]) ?? .slow
            guard let ailment = self.ailment(for: trouble) else { continue }
            self.profile.sick.append(.init(node: node, ailment: ailment))
        }
        let silentCount = self.profile.sick.count { $0.ailment.mayDeliverNothing }
        if silentCount > 0 { self.profile.limits.sync = Self.syncBesideSilence + Self.laggingTime * (silentCount - 1) }
    }

    private mutating func ailment(for trouble: Trouble) -> Ailment? {
        switch trouble {
        case .slow: return .slow(bytesPerSecond: 1_000 * self.number(in: 30...60))
        case .starved:
            let paused = self.random.time(in: .milliseconds(700) ... .milliseconds(950))
            let inputsPerSecond = self.number(in: self.random.chance(0.25) ? 25...149 : 200...400)
            let running = Duration.seconds(1) - paused
            return .starved(paused: paused, running: running, turnCost: .microseconds(Int(running.micros) / inputsPerSecond))
        case .mtuHole: return .mtuHole(largestSegment: self.number(in: 1_100...1_400))
        case .crashLoop:
            let down = self.random.time(in: .milliseconds(100) ... .seconds(3))
            return .crashLoop(down: down, running: self.random.time(in: .milliseconds(200) ... .seconds(4)))
        case .brokenLink: return nil
        }
    }

    /// Each region has a seed. Region b has one to three members, and the others alternate between a and c.
    private mutating func chooseRegions() {
        // The members of the other side deliver nothing either.
        self.profile.limits.sync = Self.syncBesideSilence
        let bridge = self.random.sample(self.random.below(3), of: Array(Self.seedCount..<self.founderCount))
        self.profile.regions = self.random.sample(Self.seedCount, of: HalfWorkingProfile.Region.allCases)
        for node in Self.seedCount..<self.scenario.nodes {
            self.profile.regions.append(bridge.contains(node) ? .b : node.isMultiple(of: 2) ? .a : .c)
        }
    }

    private mutating func chooseZones() {
        let count = self.number(in: 2...3)
        let zoneOfRegion: [HalfWorkingProfile.Region: Int] = [.a: 1, .b: 2, .c: 3]
        let ofRegions = self.profile.regions.compactMap { zoneOfRegion[$0] }
        self.scenario.zones.initial = ofRegions.isEmpty ? (0..<self.scenario.nodes).map { 1 + $0 % count } : ofRegions
        self.scenario.zones.distance = self.random.time(in: .milliseconds(1) ... .milliseconds(40))
    }

    /// Joins and restarts follow each other. Each process has its whole time for the sync before its next restart, and before the calm.
    private mutating func addStarts() {
        let sick = self.profile.sick.map(\.node)
        let bridge = self.profile.regions.indices.filter { self.profile.regions[$0] == .b }
        let restartable = (0..<self.scenario.nodes).filter { $0 != HalfWorkingProfile.writer && !sick.contains($0) && !bridge.contains($0) }
        var waitingJoiners = self.profile.joiners
        var busyUntil: [Int: Duration] = [:]
        var time = self.profile.onset + self.random.time(in: .seconds(1) ... .seconds(4))
        // Starts that overlap can wait for each other. But the next start can also end a stall, and so hide it.
        let pauses: ClosedRange<Duration> = self.random.chance(0.5) ? .milliseconds(500) ... .seconds(6) : .seconds(7) ... .seconds(9)
        while time + self.profile.limits.sync + .seconds(1) < self.scenario.calmAt {
            let idle = restartable.filter { !waitingJoiners.contains($0) && busyUntil[$0, default: .zero] < time }
            // If the sick and the starting members were half of all, only they might have a write that a majority confirmed.
            let keepsMajority = 2 * (sick.count + busyUntil.values.count { $0 >= time } + 1) < self.founderCount
            let joiner = keepsMajority && self.random.chance(0.4) ? waitingJoiners.popLast() : nil
            if keepsMajority, let node = joiner ?? self.random.pick(idle) {
                if joiner == nil {
                    self.scenario.steps.append(.init(time: time, fault: self.random.chance(0.6) ? .leave(node) : .kill(node)))
                    time += self.random.time(in: .milliseconds(50) ... .seconds(1))
                }
                self.scenario.steps.append(.init(time: time, fault: .start(node, keepsData: self.random.chance(0.7), isMoved: false)))
                if self.trouble == .brokenLink { self.profile.limits.suspicions += Self.suspicionsPerStart }
                busyUntil[node] = time + self.profile.limits.sync + Simulation.leaveTimeout
            }
            time += self.random.time(in: pauses)
        }
    }
}
