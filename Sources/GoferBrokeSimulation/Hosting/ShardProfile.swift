// SPDX-License-Identifier: Apache-2.0
// The settings of a scenario with shards, and random scenarios of that kind. The application is in `gofer simulate`.

internal import GoferBrokeMembership

/// The options of the shards, and how the application behaves. A scenario file has them in one line:
///
///     shards 8 replicas 1 settle 1.0s handoff 30.0s founding 6.0s alone 20.0s release 0.7s slow-release 0.0s
package struct ShardProfile: Sendable, Hashable {
    package var count = 8
    package var replicas = 1
    package var settleTime = Duration.seconds(1)
    package var handoffTimeout = Duration.seconds(30)
    package var foundingTime = Duration.seconds(6)
    package var aloneTime = Duration.seconds(20)
    /// The longest that the application takes to stop shards.
    package var releaseTime = Duration.zero
    /// Until the calm, a quarter of the releases take this long instead. Zero means none.
    package var slowReleaseTime = Duration.zero

    var settingLine: String {
        "shards \(self.count) replicas \(self.replicas) settle \(self.settleTime.text) handoff \(self.handoffTimeout.text) "
            + "founding \(self.foundingTime.text) alone \(self.aloneTime.text) "
            + "release \(self.releaseTime.text) slow-release \(self.slowReleaseTime.text)"
    }
}

extension ShardProfile {
    init?(_ words: inout ScenarioWords) {
        guard let count = words.natural(), (1...65_536).contains(count), words.next() == "replicas", let replicas = words.natural(),
            (1...16).contains(replicas)
        else { return nil }
        self.init(count: count, replicas: replicas)
        let times: [(String, WritableKeyPath<Self, Duration>)] = [
            ("settle", \.settleTime), ("handoff", \.handoffTimeout), ("founding", \.foundingTime), ("alone", \.aloneTime),
            ("release", \.releaseTime), ("slow-release", \.slowReleaseTime),
        ]
        while let word = words.next() {
            guard let path = times.first(where: { $0.0 == word })?.1, let time = words.duration(), time >= .zero, time <= .seconds(3_600)
            else { return nil }
            self[keyPath: path] = time
        }
    }
}

extension FaultScenario {
    /// A small cluster with random operations, and in about half of the seeds random faults, whose nodes all run shards.
    package static func randomWithShards(seed: UInt64) -> FaultScenario {
        var scenario = Self.randomWithOperations(seed: seed, isSmall: true)
        var random = SimulationRandom(seed: seed ^ 0x54a2_d554_a2d5_54a2)
        // Only Swift nodes have the Kit. The checks of values and tags have a swarm of their own.
        scenario.withBuiltInDetector = []
        (scenario.operations.checks, scenario.operations.values, scenario.operations.writeInterval) = ([], [:], .zero)
        scenario.steps.removeAll { step in
            switch step.fault {
            case .write, .delete: true
            default: false
            }
        }
        var profile = ShardProfile(count: 4 + random.below(9), replicas: random.pick([1, 1, 1, 2, 2, 3]) ?? 1)
        profile.settleTime = random.pick([.zero, .milliseconds(200), .seconds(1), .seconds(1), .seconds(3)]) ?? .zero
        profile.releaseTime = random.pick([.zero, .milliseconds(50), .milliseconds(1_500)]) ?? .zero
        if !scenario.steps.isEmpty, random.chance(0.3) {
            (profile.handoffTimeout, profile.slowReleaseTime) = (.seconds(6), .seconds(9))
        }
        scenario.shards = profile
        // In most seeds the shards have owners before anything happens.
        if random.chance(0.85) {
            scenario.operations.operations[0].pause += profile.foundingTime + .seconds(1)
            scenario.steps = scenario.steps.map { Step(time: $0.time + .seconds(4), fault: $0.fault) }
            scenario.calmAt += .seconds(4)
        }
        return scenario
    }
}
