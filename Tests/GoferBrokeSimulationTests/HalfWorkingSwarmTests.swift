// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import Testing

@testable import GoferBrokeSimulation

/// The swarm with half-working members. `scripts/test simulate` runs its random seeds, in the build with optimization.
@Suite(.hangLimit, .cpuBound) struct HalfWorkingSwarmTests {
    private func run(_ lines: String..., calmAt: Int = 16) throws -> FaultOutcome {
        let text = ["seed 1", "nodes 4", "half-working from 4.0s acts-every 0.3s"] + lines + ["\(calmAt).0s calm"]
        return try FaultScenario(text.joined(separator: "\n")).run()
    }

    @Test(arguments: ClusterLayout.allCases) func aScenarioIsReadBack(layout: ClusterLayout) throws {
        for seed in UInt64(1)...40 {
            let scenario = FaultScenario.randomWithHalfWorkingMembers(seed: seed, layout: layout)
            #expect(try FaultScenario(scenario.description) == scenario, "seed \(seed)")
            #expect(scenario.steps.contains { if case .start = $0.fault { true } else { false } }, "seed \(seed)")
        }
    }

    @Test(arguments: ["sick 4 slow 1000", "sick 2 slow 0", "sick 2 crash-loop 0.0s 0.0s", "regions a d", "calls-every 0.1s"])
    func aWrongLineIsRefused(line: String) {
        #expect(throws: FaultScenarioError.self) { try self.run(line) }
    }

    @Test func aHealthyClusterPassesEveryCheck() throws {
        let outcome = try self.run("joiner 3", "8.0s start 3 without-data in-place")
        #expect(outcome.violations.isEmpty)
        for name in ["values", "calls", "syncs", "synced_writes", "synced_sources", "receipts_of_most"] {
            #expect(outcome.operations["healthy_\(name)", default: 0] > 0, "\(name)")
        }
    }

    @Test func theSameScenarioGivesTheSameRun() throws {
        let lines = "sick 3 slow 30000\nsteady-writer 20 4000 50"
        #expect(try self.run(lines, calmAt: 8).fingerprint == self.run(lines, calmAt: 8).fingerprint)
    }

    @Test func aLateValueOrCallIsReported() throws {
        let outcome = try self.run("limits delivery 1.0s sync 7.0s suspicions 3", "5.0s freeze 2 3.0s")
        let violation = try #require(outcome.violations.first)
        #expect(violation.kind == .lag)
        #expect(violation.observer == "n2")
    }

    @Test func aLateSyncIsReported() throws {
        let lines = ["limits delivery 5.0s sync 2.0s suspicions 3", "joiner 3", "5.0s split 0,1,2|3", "6.0s start 3 without-data in-place"]
        let outcome = try self.run(lines.joined(separator: "\n"))
        #expect(outcome.violations.first?.text.hasPrefix("half-working sync: is not synced") == true)
    }

    @Test func theDeathOfAHealthyMemberIsReported() throws {
        let outcome = try self.run("limits delivery 60.0s sync 7.0s suspicions 100", "5.0s freeze 2 20.0s", calmAt: 30)
        #expect(outcome.violations.first?.text == "half-working death: considers the healthy n2 dead")
    }

    @Test func anMTUHoleStopsOnlyLargeValues() throws {
        let simulation = FaultScenario(seed: 1, nodes: 2).makeSimulation()
        let writer = simulation.addPlace("writer")
        let reader = simulation.addPlace("reader")
        simulation.start(writer, .init())
        simulation.start(reader, .init(seeds: [writer.slot]))
        simulation.run(for: .seconds(2))
        reader.largestSegment = 1_200
        func arrives(_ key: DeltaLabel, size: Int) throws -> Bool {
            try simulation.set(writer, group: "test", key: key, bytes: [UInt8](number: 1, size: size))
            return simulation.run(within: .seconds(3)) { reader.engine?.delta(lane: .user, group: "test", key: key, from: "writer") != nil }
        }
        #expect(try arrives("small", size: 500))
        #expect(try !arrives("large", size: 2_000))
    }

    @Test func streamsShareANarrowLink() {
        var link = NarrowLink(bytesPerSecond: 1_000)
        let bulk = StreamName(connection: 0, use: 1, side: 0)
        let heartbeats = StreamName(connection: 1, use: 1, side: 0)
        #expect(link.pass(5_000, of: bulk, at: 0) == 5_000_000)
        #expect(link.pass(10, of: heartbeats, at: 0) == 20_000)
        #expect(link.pass(1_000, of: bulk, at: 0) == 6_000_000)
    }
}
