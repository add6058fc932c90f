// SPDX-License-Identifier: Apache-2.0
// The routers of a fault scenario, their printed form, and random ones for the swarm.

internal import GoferBrokeMembership

/// Which nodes are behind which routers, and when routers lose their tables.
struct NATLayout: Sendable, Hashable {
    struct Site: Sendable, Hashable {
        var kind: NATRouter.Kind
        var nodes: [Int]
    }

    struct TableLoss: Sendable, Hashable {
        var time: Duration
        var router: Int
    }

    var usesTraversal = false
    /// By the number of the router. Nodes that are in no site are public.
    var sites: [Site] = []
    var withoutRelay: [Int] = []
    /// In order of time.
    var tableLosses: [TableLoss] = []

    func router(of node: Int) -> NATRouter? {
        self.sites.firstIndex { $0.nodes.contains(node) }.map { NATRouter(number: $0, kind: self.sites[$0].kind) }
    }

    var nodesNamed: [Int] {
        self.withoutRelay + self.sites.flatMap(\.nodes)
    }

    /// The printed form, without the table losses.
    var settingLines: [String] {
        var lines = self.usesTraversal ? ["traversal on"] : []
        lines += self.sites.map { "router \($0.kind.rawValue) " + $0.nodes.map { String($0) }.joined(separator: " ") }
        return lines + self.withoutRelay.map { "without-relay \($0)" }
    }

    /// Reads the rest of a `router` line. Returns false if it is malformed, or names a node that already has a router.
    mutating func takeRouter(_ words: inout ScenarioWords) -> Bool {
        guard self.sites.count < NATRouter.countMax, let kind = words.next().flatMap(NATRouter.Kind.init(rawValue:)) else { return false }
        var site = Site(kind: kind, nodes: [])
        repeat {
            guard let node = words.natural(), self.router(of: node) == nil else { return false }
            site.nodes.append(node)
        } while !words.isAtEnd
        self.sites.append(site)
        return true
    }
}

extension FaultScenario {
    /// Puts a random scenario behind random routers. The first one to three nodes stay public, because they are the seeds.
    mutating func addRandomNAT() {
        var random = SimulationRandom(seed: self.seed ^ 0x0a7e_0a7e_0a7e_0a7e)
        self.behindNAT = []
        self.nat.usesTraversal = true
        self.isUnnamed = random.chance(0.3)
        self.isFastCrashDetectionOn = !random.chance(0.2)
        let publicCount = 1 + random.below(min(3, self.nodes - 2))
        for node in publicCount..<self.nodes {
            if self.nat.sites.count < 2 || random.chance(0.4) {
                let kind = random.pick([.keepsPorts] + NATRouter.Kind.allCases) ?? .keepsPorts
                self.nat.sites.append(.init(kind: kind, nodes: [node]))
            } else {
                let site = random.below(self.nat.sites.count)
                self.nat.sites[site].nodes.append(node)
            }
        }
        if random.chance(0.3) {
            self.nat.withoutRelay = random.sample(1 + random.below(3), of: Array(0..<self.nodes)).sorted()
        }
        let times = (0..<random.below(4)).map { _ in random.time(in: .seconds(4)...self.calmAt) }
        self.nat.tableLosses = times.sorted().map { .init(time: $0, router: random.below(self.nat.sites.count)) }
        // Nodes behind different routers cannot meet without a public node, so node 0 runs in the calm. A node that is still
        // leaving could not be started again.
        for index in self.steps.indices where self.steps[index].fault == .leave(0) {
            self.steps[index].fault = .kill(0)
        }
        self.steps.append(Step(time: self.calmAt, fault: .start(0, keepsData: random.chance(0.5), isMoved: false)))
    }
}
