// SPDX-License-Identifier: Apache-2.0
// An empty node joins over a narrow link, while the keys move between the lanes of the members.

internal import GoferBroke
internal import GoferBrokeMembership

extension ClusterOperator {
    /// Runs until the process is synced. Without faults, that must be within `bound`.
    func awaitSync(of place: NodePlace, within bound: Duration) {
        guard let shared = self.shared, let process = shared.checker.process(at: place) else { return }
        let isSynced = self.simulation.run(within: bound, step: .milliseconds(1)) { process.statistics.isSynced || !process.isRunning }
        guard !isSynced, !shared.hasFaults else { return }
        shared.checker.report(.sync, at: process, "is not synced after \(bound.text), and has \(process.shownCount) values")
    }
}

extension FaultScenario {
    /// The founders hold a large table, and later members hold none of it. During a slow join, holders crash or leave, or steady writes
    /// outlast a short `TombstoneGrace`, or both. In half of the seeds all other members leave as soon as the joiner is synced.
    static func randomWithSlowJoin(seed: UInt64) -> FaultScenario {
        var random = SimulationRandom(seed: seed ^ 0x510e_1014_510e_1014)
        // The copies of departed members are dropped soonest if two of them fail, and two others take over.
        let founders = random.chance(0.9) ? 2 : 3
        let joiner = founders + (random.pick([2, 2, 2, 2, 2, 1, 3]) ?? 2)
        let transferTime = random.time(in: .seconds(5) ... .seconds(15))
        var profile = SharedProfile()
        profile.tableKeys = 700 + random.below(1_000)
        profile.tableValueSize = 600 + random.below(400)
        profile.joinBandwidth = Int(Double(profile.tableKeys * profile.tableValueSize) / transferTime.inSeconds)
        profile.zoneCount = random.pick([0, 0, 2]) ?? 0
        var scenario = FaultScenario(seed: seed, nodes: joiner + 1)
        scenario.latency = random.pick([scenario.latency, .milliseconds(20)]) ?? .zero
        scenario.withBuiltInDetector = (1...joiner).filter { _ in random.chance(0.3) }
        let hasSteadyWrites = random.chance(0.33)
        if hasSteadyWrites {
            profile.writeInterval = random.time(in: .milliseconds(50) ... .milliseconds(200))
            profile.tombstoneLimit = random.pick([10, profile.tombstoneLimit]) ?? 0
            scenario.tombstoneGrace = random.time(in: .seconds(2) ... .seconds(4))
        }
        var operations = [
            ClusterOperation(pause: .seconds(1), kind: .rewrite, nodes: [random.below(founders)], time: .seconds(30)),
            ClusterOperation(pause: .seconds(1), kind: .scaleUp, nodes: Array(founders..<joiner)),
            ClusterOperation(pause: .seconds(2), kind: .slowJoin, nodes: [joiner]),
        ]
        if !hasSteadyWrites || random.chance(0.4) {
            let holders = random.sample(random.chance(0.9) ? founders : 1, of: Array(0..<founders))
            let pause = random.time(in: (transferTime / 10)...(transferTime / 2))
            operations.append(ClusterOperation(pause: pause, kind: random.chance(0.75) ? .fail : .scaleDown, nodes: holders))
        }
        operations.append(ClusterOperation(kind: .awaitSync, nodes: [joiner], time: transferTime * 5 + .seconds(20)))
        if random.chance(0.5) { operations.append(ClusterOperation(kind: .scaleDown, nodes: Array(0..<joiner))) }
        scenario.operations = OperationPlan(founders: founders, seedCount: 2, checks: [], operations: operations)
        scenario.shared = profile
        return scenario
    }
}
