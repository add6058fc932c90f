// SPDX-License-Identifier: Apache-2.0
// A busy writer is cut off. It returns after the others have deleted its keys, purged the deletions and lost their copies of its lanes.

internal import GoferBroke
internal import GoferBrokeMembership

extension ClusterOperator {
    /// The node confirms its writes every 100 ms, so the last of them have usually arrived and are unconfirmed when it is cut off.
    func sleep(_ place: NodePlace, frozenFor time: Duration) {
        guard let shared = self.shared, let sleeper = shared.checker.process(at: place) else { return }
        let keys = (0..<10 + shared.random.below(20)).map { DeltaLabel("s\($0)") }
        for key in keys where shared.canWrite(sleeper) {
            shared.write(key, size: 16, at: sleeper)
            self.wait(.milliseconds(10))
        }
        self.apply(.split([[], [Int(place.slot)]]), valueNumber: 0)
        if time > .zero { self.apply(.freeze(Int(place.slot), time), valueNumber: 0) }
        self.wait(.seconds(1))

        let others = shared.checker.running.filter { $0 !== sleeper && shared.canWrite($0) }
        guard let deleter = shared.random.pick(others) else { return }
        // A purge keeps the latest deletions.
        let furtherKeys = (0..<20).map { DeltaLabel("x\($0)") }
        for key in keys + furtherKeys {
            shared.write(key, size: nil, at: deleter)
        }
    }
}

extension FaultScenario {
    /// While the last founder sleeps, the others forget it, or restart together from their directories.
    static func randomWithSleeper(seed: UInt64) -> FaultScenario {
        var random = SimulationRandom(seed: seed ^ 0x51ee_9e25_51ee_9e25)
        let sleeper = 1 + random.below(4)
        let others = Array(0..<sleeper)
        var profile = SharedProfile()
        profile.writeInterval = random.pick([.zero, .milliseconds(100), .milliseconds(500)]) ?? .zero
        profile.tombstoneLimit = 2 + random.below(10)
        profile.clockSpread = random.pick([.zero, .seconds(2), .seconds(3_600)]) ?? .zero
        var scenario = FaultScenario(seed: seed, nodes: sleeper + 1)
        scenario.latency = random.pick([scenario.latency, .milliseconds(20)]) ?? .zero
        scenario.withBuiltInDetector = (1...sleeper).filter { _ in random.chance(0.3) }
        let absence = random.time(in: .seconds(25) ... .seconds(40))
        let frozenTime = random.chance(0.5) ? absence + .seconds(3) : .zero
        let operations = [
            ClusterOperation(pause: .seconds(3), kind: .sleep, nodes: [sleeper], time: frozenTime),
            random.chance(0.5)
                ? ClusterOperation(pause: absence, kind: .forget, nodes: others)
                : ClusterOperation(pause: absence, kind: .restart, nodes: others, keepsData: true),
            ClusterOperation(pause: random.time(in: .zero ... .seconds(5)), kind: .wake, nodes: [sleeper], time: .seconds(10)),
        ]
        scenario.operations = OperationPlan(founders: sleeper + 1, seedCount: 1, checks: [], operations: operations)
        scenario.shared = profile
        return scenario
    }
}
