// SPDX-License-Identifier: Apache-2.0
// Random scenarios with operations, from a seed.

internal import GoferBrokeMembership

extension FaultScenario {
    /// A random cluster that is restarted, replaced and scaled. Half of the seeds also have faults, and half have nodes of the C library.
    ///
    /// With `isSmall`, the cluster has few nodes, and more of the faults separate nodes.
    package static func randomWithOperations(seed: UInt64, isSmall: Bool = false) -> FaultScenario {
        var maker = OperationMaker(seed: seed, isSmall: isSmall)
        let plan = maker.make()
        var random = maker.random
        let count = max(maker.nodeCount, 3)
        var scenario = Self.random(seed: seed, nodes: count...count, favorsSeparation: isSmall)
        scenario.operations = plan
        // A scale-down could leave only nodes that cannot dial each other, or only nodes without a detector.
        scenario.behindNAT = []
        scenario.withoutDetector = []
        // The check of leaves needs both rings and a run without faults.
        if random.chance(plan.founders > 16 ? 0.25 : 0.55) {
            scenario.steps = scenario.steps.prefix(5 + random.below(40)).map(Self.withoutClockSetBack)
            scenario.calmAt = (scenario.steps.last?.time ?? .zero) + .seconds(1)
        } else {
            scenario.steps = []
            scenario.calmAt = .zero
            scenario.forgetInterval = .zero
            if random.chance(0.7) {
                scenario.isPaperMode = false
                scenario.bandwidth = Self(seed: 0, nodes: 0).bandwidth
            }
        }
        if random.chance(0.5) {
            // The founder is a Swift node, because only those read a cluster configuration file.
            let share = 0.2 + 0.8 * random.unit()
            scenario.withBuiltInDetector = (1..<count).filter { _ in random.chance(share) }
        }
        return scenario
    }

    /// After a clock was set back, an older process can have the greater generation, and its values win for a moment.
    private static func withoutClockSetBack(_ step: Step) -> Step {
        guard case .jump(let node, let ahead, let timeOfDay) = step.fault, timeOfDay < .zero else { return step }
        return Step(time: step.time, fault: .jump(node, ahead: ahead, timeOfDay: .zero - timeOfDay))
    }
}

private struct OperationMaker {
    var random: SimulationRandom
    private(set) var nodeCount = 0
    private var plan = OperationPlan()
    /// The nodes that should run, oldest first.
    private var fleet: [Int] = []
    private let isSmall: Bool

    init(seed: UInt64, isSmall: Bool) {
        self.isSmall = isSmall
        self.random = SimulationRandom(seed: seed ^ 0x09e2_a710_09e2_a710)
    }

    mutating func make() -> OperationPlan {
        // Most clusters are small, because they are cheap. Those of more than 16 members have rings.
        let isLarge = !self.isSmall && self.random.chance(0.2)
        self.fleet = self.newNodes(isLarge ? 24 + self.random.below(17) : 2 + self.random.below(self.isSmall ? 4 : 6))
        self.plan.founders = self.fleet.count
        self.plan.seedCount = 1 + self.random.below(3)
        if self.random.chance(0.7) {
            self.plan.writeInterval = self.random.time(in: .milliseconds(50) ... .milliseconds(600))
        }
        if self.random.chance(0.5) {
            self.plan.values[self.random.below(self.fleet.count)] = .init(count: 8 + self.random.below(16), size: 12_000)
        }
        for number in 0..<(1 + self.random.below(isLarge ? 2 : self.isSmall ? 3 : 4)) {
            if self.random.chance(0.4) {
                self.add(.init(kind: .configure, nodes: self.random.sample(1, of: self.fleet)))
            }
            let isScaledDown = isLarge && number == 0 && self.random.chance(0.8)
            let operation = isScaledDown ? self.scaleDown(least: self.fleet.count / 2) : self.randomOperation()
            self.add(operation)
        }
        return self.plan
    }

    private mutating func newNodes(_ count: Int) -> [Int] {
        self.nodeCount += count
        return Array(self.nodeCount - count..<self.nodeCount)
    }

    private mutating func add(_ operation: ClusterOperation) {
        var operation = operation
        operation.pause = self.random.chance(0.25) ? .zero : self.random.time(in: .zero ... .seconds(7))
        self.plan.operations.append(operation)
    }

    /// Half of the times are a few round trips, so that steps overlap.
    private mutating func time(upTo longest: Duration) -> Duration {
        self.random.time(in: .zero...(self.random.chance(0.5) ? .milliseconds(10) : longest))
    }

    private mutating func randomOperation() -> ClusterOperation {
        var operation = ClusterOperation(kind: .roll, nodes: self.fleet, time: self.time(upTo: .seconds(1)))
        switch self.random.below(13) {
        case 0..<4:
            if self.random.chance(0.5) { operation.nodes = self.random.sample(self.fleet.count, of: self.fleet) }
            operation.isMoved = self.random.chance(0.3)
        case 4, 5:
            self.fleet = self.newNodes(self.fleet.count)
            return ClusterOperation(kind: .replace, nodes: self.fleet, time: operation.time)
        case 6 where self.fleet.count > 1, 7 where self.fleet.count > 1: return self.scaleDown(least: 1)
        case 6, 7, 8:
            let nodes = self.newNodes(1 + self.random.below(self.isSmall ? 3 : self.random.chance(0.2) ? 16 : 4))
            self.fleet += nodes
            return ClusterOperation(kind: .scaleUp, nodes: nodes, time: operation.time)
        case 9, 10:
            operation.kind = .restart
            operation.nodes = Array(self.fleet.prefix(self.plan.seedCount))
            // Members dial departed members more often during the first minute.
            let isLong = self.fleet.count <= 16 && self.random.chance(0.5)
            operation.time = isLong ? self.random.time(in: .seconds(60) ... .seconds(100)) : self.time(upTo: .seconds(10))
        case 11: operation.kind = .restart
        default:
            let owners = self.fleet.filter { self.plan.values[$0] != nil }
            operation.kind = .failedRestart
            operation.nodes = self.random.sample(1, of: owners.isEmpty ? self.fleet : owners)
            operation.time = self.time(upTo: .milliseconds(200))
        }
        operation.keepsData = self.random.chance(0.65)
        return operation
    }

    /// Up to 90% of the members leave, and at least one stays.
    private mutating func scaleDown(least: Int) -> ClusterOperation {
        let most = max(self.fleet.count * 9 / 10, least)
        let count = self.random.chance(0.7) ? most : least + self.random.below(most - least + 1)
        let nodes = self.random.sample(count, of: self.fleet).sorted()
        self.fleet.removeAll(where: nodes.contains)
        let spread = self.random.pick([Duration.zero, .milliseconds(4), .milliseconds(4), .milliseconds(15), .milliseconds(200)])
        return ClusterOperation(kind: .scaleDown, nodes: nodes, time: spread ?? .zero)
    }
}
