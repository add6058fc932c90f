// SPDX-License-Identifier: Apache-2.0
// The swarm of services: that it reaches its cases, and that its scenarios can be replayed. Planted bugs show that it can fail.

import Testing

@testable import GoferBrokeSimulation

@Suite(.hangLimit, .cpuBound) struct ServiceSwarmTests {
    @Test func rollingRestartNeedsNoExemption() throws {
        let scenario = try FaultScenario("seed 3\nnodes 3\nfounders 3\nchecks\nservices-every 0.5s\noperation 4s roll 0,1,2 0.2s\n0s calm")
        let outcome = scenario.run()
        #expect(outcome.violations.isEmpty)
        #expect(outcome.operations["services_checked_in_a_grace"] != nil && outcome.operations["services_checked_settled_hosts"] != nil)
        #expect(!outcome.operations.keys.contains { $0.hasPrefix("services_exempt") })
        #expect(scenario.run().fingerprint == outcome.fingerprint)
    }

    @Test func scenariosAreReadBack() throws {
        for scenario in [FaultScenario.randomWithOperations(seed: 1).withServices(), .randomWithSickNodes(seed: 1).withServices()] {
            #expect(try FaultScenario(scenario.description) == scenario)
        }
        #expect(throws: FaultScenarioError.self) { try FaultScenario("seed 1\nnodes 3\nservices-every 1s\n0s calm") }
    }
}
