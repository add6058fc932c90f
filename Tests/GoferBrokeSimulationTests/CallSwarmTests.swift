// SPDX-License-Identifier: Apache-2.0

import Testing

@testable import GoferBrokeSimulation

/// The swarm with calls. `scripts/test simulate` runs its random seeds, in the build with optimization.
@Suite(.hangLimit, .cpuBound) struct CallSwarmTests {
    /// In classic Scuttlebutt mode every write is paced.
    private static let paced = "seed 2\nnodes 3\nmode paper\ncalls-every 0.1s\nordered-writes ORDER\n8.0s calm\n"

    @Test func aScenarioWithCallsIsReadBack() throws {
        for seed in UInt64(1)...40 {
            let scenario = FaultScenario.randomWithCalls(seed: seed)
            #expect(try FaultScenario(scenario.description) == scenario, "seed \(seed)")
        }
    }

    @Test func plainWritesInPlaceOfOrderedOnesAreCaught() throws {
        let plain = try FaultScenario(Self.paced.replacing("ORDER", with: "plain")).run()
        #expect(plain.violations.first?.text.contains("but not its earlier write") == true)
        let ordered = try FaultScenario(Self.paced.replacing("ORDER", with: "ordered")).run()
        #expect(ordered.violations.isEmpty)
    }
}
