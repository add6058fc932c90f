// SPDX-License-Identifier: Apache-2.0
// Chooses the nodes of a random scenario that run the C library's built-in failure detector.

internal import GoferBrokeMembership

/// Which failure detectors the nodes of a scenario run.
package enum DetectorMix: String, Sendable, CaseIterable {
    case swift
    case builtIn = "built-in"
    case mixed
}

extension FaultScenario {
    /// The same scenario with other detectors. A mixed cluster has at least one node of each kind.
    package func using(_ detectors: DetectorMix) -> FaultScenario {
        var scenario = self
        let all = Array(0..<self.nodes)
        switch detectors {
        case .swift: scenario.withBuiltInDetector = []
        case .builtIn: scenario.withBuiltInDetector = all
        case .mixed:
            var random = SimulationRandom(seed: self.seed ^ 0xde7e_c702_de7e_c702)
            let count = 1 + random.below(max(self.nodes - 1, 1))
            scenario.withBuiltInDetector = random.sample(count, of: all).sorted()
        }
        return scenario
    }
}
