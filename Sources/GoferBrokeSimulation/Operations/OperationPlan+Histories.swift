// SPDX-License-Identifier: Apache-2.0
// Random histories of ordinary events, from a seed.

internal import GoferBrokeMembership

extension FaultScenario {
    /// A cluster that grows, shrinks by more than half, restarts and is partitioned, and is then compared with a new one.
    /// With `hasRings`, it never has fewer than 21 members, because up to 20 can keep a mesh.
    package static func randomHistory(seed: UInt64, hasRings: Bool) -> FaultScenario {
        var maker = HistoryMaker(seed: seed, hasRings: hasRings)
        return maker.make()
    }
}

private struct HistoryMaker {
    private var random: SimulationRandom
    private var scenario: FaultScenario
    private let sizes: ClosedRange<Int>
    private let eventCounts: ClosedRange<Int>
    /// The nodes that should run, oldest first.
    private var fleet: [Int] = []
    /// The member that is stopped while other events happen.
    private var absent: Int?
    /// The pause before the next operation.
    private var pause = Duration.zero

    init(seed: UInt64, hasRings: Bool) {
        self.random = SimulationRandom(seed: seed ^ 0xa9ed_a9ed_a9ed_a9ed)
        self.scenario = FaultScenario(seed: seed, nodes: 0)
        self.sizes = hasRings ? 21...43 : 1...12
        self.eventCounts = hasRings ? 1...4 : 4...20
    }

    mutating func make() -> FaultScenario {
        self.scenario.retention = self.random.time(in: .seconds(8) ... .seconds(20))
        self.scenario.tombstoneGrace = .seconds(5)
        self.scenario.isUnnamed = self.random.chance(0.3)
        self.scenario.isCompared = true
        self.fleet = self.newNodes(self.sizes.lowerBound + 1 + self.random.below(3))
        self.scenario.operations = OperationPlan(founders: self.fleet.count, seedCount: 1 + self.random.below(3), checks: [])
        for _ in 0..<(self.eventCounts.lowerBound + self.random.below(self.eventCounts.count)) {
            self.addEvent()
        }
        // Later growth would hide what a smaller cluster still remembers.
        if self.random.chance(0.6) { self.shrinkByMoreThanHalf() }
        if self.random.chance(0.4) { self.restartOne() }
        let nodes = 0..<self.scenario.nodes
        self.scenario.operations.isHistory = true
        self.scenario.operations.withoutDirectory = nodes.filter { _ in self.random.chance(0.35) }
        self.scenario.withBuiltInDetector = nodes.dropFirst().filter { _ in self.random.chance(0.25) }
        return self.scenario
    }

    private mutating func addEvent() {
        switch self.random.below(16) {
        case 0..<8: self.addChange()
        case 8: self.pause += self.scenario.retention + .seconds(2)
        case 9, 10: self.add(.join, self.random.sample(self.sizes.upperBound, of: self.fleet))
        case 11: self.add(.roll, Array(self.fleet.prefix(6)), keepsData: true)
        case 12: self.add(self.random.chance(0.5) ? .restart : .crash, self.fleet, time: self.downtime(), keepsData: true)
        case 13, 14: self.partition()
        default: self.missChange()
        }
    }

    /// An event that can also happen during a partition, or while a member is stopped.
    private mutating func addChange() {
        switch self.random.below(10) {
        case 0, 1: self.grow(to: 2 * self.fleet.count + 1)
        case 2, 3, 4: self.shrinkByMoreThanHalf()
        case 5: self.remove(1)
        case 6 where self.absent == nil: self.replaceOldest()
        default: self.restartOne()
        }
    }

    // MARK: Events

    private mutating func grow(to size: Int) {
        let nodes = self.newNodes(max(min(size, self.sizes.upperBound) - self.fleet.count, 0))
        self.fleet += nodes
        self.add(.scaleUp, nodes, time: .seconds(1))
    }

    private mutating func shrinkByMoreThanHalf() {
        self.grow(to: 2 * self.sizes.lowerBound + 1)
        // Members that join what they discover keep the addresses of those that go.
        if self.random.chance(0.2) { self.add(.join, self.random.sample(self.fleet.count, of: self.fleet)) }
        self.remove(self.fleet.count / 2 + 1 + self.random.below(2))
    }

    private mutating func remove(_ count: Int) {
        let nodes = self.random.sample(min(count, self.fleet.count - self.sizes.lowerBound), of: self.present).sorted()
        self.fleet.removeAll(where: nodes.contains)
        let kind = self.random.pick([ClusterOperation.Kind.scaleDown, .scaleDown, .fail, .powerOff]) ?? .fail
        self.add(kind, nodes, time: self.random.pick([.zero, .seconds(2)]) ?? .zero)
        if self.random.chance(0.3) { self.add(.forget, self.random.sample(1, of: self.present)) }
    }

    private mutating func replaceOldest() {
        let nodes = self.newNodes(1)
        self.fleet = self.fleet.dropFirst() + nodes
        self.add(.replace, nodes)
    }

    private mutating func restartOne() {
        let kind: ClusterOperation.Kind = self.random.chance(0.6) ? .restart : .crash
        let nodes = self.random.sample(1, of: self.present)
        self.add(kind, nodes, time: self.downtime(), keepsData: self.random.chance(0.8), isMoved: self.random.chance(0.2))
    }

    private mutating func partition() {
        guard self.fleet.count > 1 else { return }
        self.add(.split, self.random.sample(1 + self.random.below(self.fleet.count - 1), of: self.fleet).sorted())
        self.pause = self.random.pick([.seconds(3), .seconds(15), .seconds(15) + self.scenario.retention * 2]) ?? .zero
        if self.random.chance(0.4) { self.addChange() }
        self.add(.wake, Array(self.fleet.prefix(1)))
    }

    /// A member is stopped while the cluster changes.
    private mutating func missChange() {
        guard self.fleet.count > 1, let node = self.random.pick(self.fleet) else { return }
        self.add(.stop, [node])
        self.absent = node
        self.addChange()
        self.absent = nil
        self.pause += self.downtime()
        self.add(.start, [node], keepsData: true)
    }

    // MARK: Parts

    private var present: [Int] {
        self.fleet.filter { $0 != self.absent }
    }

    private mutating func newNodes(_ count: Int) -> [Int] {
        self.scenario.nodes += count
        return Array(self.scenario.nodes - count..<self.scenario.nodes)
    }

    private mutating func downtime() -> Duration {
        self.random.pick([.zero, .zero, .seconds(2), self.scenario.retention + .seconds(3)]) ?? .zero
    }

    private mutating func add(
        _ kind: ClusterOperation.Kind,
        _ nodes: [Int],
        time: Duration = .zero,
        keepsData: Bool = false,
        isMoved: Bool = false
    ) {
        guard !nodes.isEmpty else { return }
        let pause = self.pause + self.random.time(in: .zero ... .seconds(2))
        self.pause = .zero
        let operation = ClusterOperation(pause: pause, kind: kind, nodes: nodes, time: time, keepsData: keepsData, isMoved: isMoved)
        self.scenario.operations.operations.append(operation)
    }
}
