// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeConfiguration
import Testing

@testable import GoferBrokeSimulation

/// Histories, and the comparison with a new cluster. `scripts/test simulate` runs their random seeds, in the build with optimization.
@Suite(.hangLimit, .cpuBound) struct ComparisonTests {
    private func run(nodes: Int, _ operations: String...) throws -> FaultOutcome {
        let settings = ["seed 1", "nodes \(nodes)", "retention 8.0s", "founders \(nodes)", "history", "checks", "comparison on"]
        return try FaultScenario((settings + operations.map { "operation \($0)" } + ["0.0s calm"]).joined(separator: "\n")).run()
    }

    /// Compares three members, after `harm` was done to them.
    private func compare(after harm: (Simulation) throws -> Void) throws -> String {
        let scenario = FaultScenario(seed: 1, nodes: 3)
        var outcome = FaultOutcome(violations: [], virtualTime: .zero, nodeSeconds: 0, fingerprint: 0)
        let simulation = scenario.makeSimulation()
        for number in 0..<3 {
            simulation.start(simulation.addPlace("n\(number)"), .init(seeds: number == 0 ? [] : [0]))
        }
        simulation.requireAgreement()
        try harm(simulation)
        ClusterComparison.run(on: simulation, adding: &outcome)
        return outcome.violations.first?.text ?? "equal"
    }

    @Test(arguments: [false, true]) func aHistoryIsReadBack(hasRings: Bool) throws {
        for seed in UInt64(1)...40 {
            let scenario = FaultScenario.randomHistory(seed: seed, hasRings: hasRings)
            #expect(try FaultScenario(scenario.description) == scenario, "seed \(seed)")
        }
    }

    @Test func theComparisonLeavesTheRunBeforeItUnchanged() {
        var scenario = FaultScenario(seed: 3, nodes: 3)
        scenario.calmAt = .seconds(4)
        let plain = scenario.run()
        scenario.isCompared = true
        let compared = scenario.run()
        #expect(compared.violations.isEmpty)
        #expect(compared.operations["comparison_made"] == 1)
        #expect(compared.fingerprint == plain.fingerprint)
    }

    @Test func aMajorityOfCrashedMembersNeedsTheCommandOfTheProblem() throws {
        let outcome = try self.run(nodes: 4, "2.0s fail 2,3 0.0s")
        #expect(outcome.violations.isEmpty)
        #expect(outcome.operations["comparison_after_forget_missing"] == 1)
    }

    @Test func aMajorityThatLeftNeedsNoCommand() throws {
        let outcome = try self.run(nodes: 5, "2.0s stop 1 0.0s", "1.0s scale-down 2,3,4 0.0s", "0.0s start 1 0.0s with-data")
        #expect(outcome.violations.isEmpty)
        #expect(outcome.operations["comparison_made"] == 1)
        #expect(outcome.operations["comparison_after_forget_missing"] == nil)
    }

    @Test func aSeedThatOnlyTheEngineKnowsIsReported() throws {
        let text = try self.compare { simulation in
            let place = simulation.places[1]
            try place.engine?.setSeeds([Simulation.unusedAddress], now: place.clock(simulation.now))
        }
        #expect(text.hasPrefix("aged dials: dials unused"))
    }

    @Test func moreIdleTrafficIsReported() throws {
        let text = try self.compare { simulation in
            var configuration = simulation.options.cluster
            configuration.heartbeatInterval = .milliseconds(500)
            for place in simulation.places {
                place.engine?.configure(EngineSettings(configuration, leaveTimeout: .seconds(2)), now: place.clock(simulation.now))
            }
        }
        #expect(text.hasPrefix("aged traffic:"))
    }

    @Test func aWriteThatOnlyTheAgedClusterCannotConfirmIsReported() throws {
        let text = try self.compare { simulation in
            simulation.kill(simulation.places[2])
            simulation.run(for: .seconds(1))
            simulation.onStart = { _, engine, _ in engine.disableCalls() }
            simulation.start(simulation.places[2], .init(seeds: [0]))
        }
        #expect(text.hasPrefix("aged writes:"))
    }
}
