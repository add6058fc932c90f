// SPDX-License-Identifier: Apache-2.0

import GoferBrokeConfiguration
import Testing

@testable import GoferBroke
@testable import GoferBrokeSimulation

@Suite(.hangLimit, .cpuBound) struct OperationTests {
    /// Three nodes that agree. Each has stored s0 and s1, and n0 is the seed.
    private struct Cluster {
        let simulation: Simulation
        let clusterOperator: ClusterOperator

        init(checking check: ApplicationCheck) throws {
            let scenario = try FaultScenario("seed 3\nnodes 3\nfounders 3\nchecks \(check.rawValue)\n0s calm")
            self.simulation = scenario.makeSimulation()
            for number in 0..<3 {
                _ = self.simulation.addPlace(FaultScenario.name(of: number))
            }
            self.clusterOperator = ClusterOperator(self.simulation, scenario: scenario)
            self.clusterOperator.found()
            self.simulation.run(for: .seconds(2))
            try #require(self.simulation.isAgreed() && self.simulation.violations.isEmpty)
        }

        var application: Application { self.clusterOperator.application }

        func process(_ node: Int) throws -> ApplicationProcess {
            try #require(self.application.process(at: self.simulation.places[node]))
        }

        /// Does something that the checks are not told of, and that therefore looks like a fault of the core.
        func provoke(_ check: ApplicationCheck) throws {
            let (simulation, owner, watcher) = (self.simulation, self.simulation.places[0], try self.process(1))
            let engine = try #require(owner.engine)
            switch check {
            case .deletion: try simulation.delete(owner, group: ValueLedger.group, key: "s0")
            case .get:
                watcher.place.watchedGroups = []
                try simulation.delete(owner, group: ValueLedger.group, key: "s0")
            case .unchanged: try simulation.set(owner, group: ValueLedger.group, key: "s0", bytes: [UInt8](number: 1, size: 99))
            case .listing:
                watcher.place.watchedGroups = []
                self.application.store(key: 5, size: 8, at: owner)
                simulation.run(for: .seconds(1))
                self.application.checkCalm()
            case .expiry:
                self.application.lease(for: .seconds(1), at: owner)
                simulation.run(for: .milliseconds(500))
                watcher.place.watchedGroups = []
            case .resurrection:
                let number = self.application.ledger.nextNumber
                self.application.lease(for: .seconds(1), at: owner)
                simulation.run(for: .seconds(2))
                try simulation.set(owner, group: ValueLedger.group, key: DeltaLabel("t\(number)"), bytes: [UInt8](number: number, size: 8))
            case .tags:
                try engine.deleteTag("role", now: owner.clock(simulation.now))
                simulation.settle(owner)
            case .address:
                var member = try #require(watcher.entry(for: try self.process(0)))
                member.address = Endpoint(host: "former", port: 1)
                simulation.onCommand?(watcher.place, .memberChanged(member, .restarted))
            case .leave:
                self.application.noteLeave(of: try self.process(0))
                simulation.kill(owner)
                simulation.run(for: .seconds(15))
            case .seeds:
                simulation.changePaths { $0.split([[], [owner]]) }
                self.clusterOperator.perform(.init(kind: .restart, nodes: [0]))
            case .configuration:
                self.application.configure(through: try self.process(0))
                simulation.run(for: .seconds(1))
                try simulation.changeConfiguration(ConfigurationLedger.key, to: ConfigurationLedger.text(of: 0), through: owner)
            case .sync:
                simulation.changePaths { $0.split([[], [watcher.place]]) }
                self.clusterOperator.perform(.init(kind: .roll, nodes: [1]))
            }
            if simulation.violations.isEmpty { simulation.run(for: .seconds(3)) }
        }
    }

    @Test(arguments: ApplicationCheck.allCases) func eachCheckCanFail(_ check: ApplicationCheck) throws {
        let cluster = try Cluster(checking: check)
        try cluster.provoke(check)
        let violation = try #require(cluster.simulation.violations.first)
        #expect(violation.kind == check.kind && violation.text.hasPrefix("\(check.rawValue): "), "\(violation)")
    }

    @Test func aSyncedNodeMustListTheMembersOfItsSeed() throws {
        let cluster = try Cluster(checking: .sync)
        cluster.clusterOperator.perform(.init(kind: .roll, nodes: [1]))
        try #require(cluster.simulation.violations.isEmpty)
        let (other, joiner) = (cluster.simulation.places[2], try cluster.process(1))
        try other.engine?.deleteTag("role", now: other.clock(cluster.simulation.now))
        cluster.simulation.settle(other)
        cluster.simulation.run(for: .seconds(1))
        cluster.application.checkSyncedMembers(of: joiner)
        #expect(cluster.simulation.violations.first?.text.hasPrefix("sync: is synced without n2") == true)
    }

    @Test func everyOperationRunsAndThePremisesOfTheChecksHold() throws {
        let scenario = try FaultScenario(
            """
            seed 2
            nodes 8
            built-in-detector 1 4
            founders 3
            values 0 12 12000
            write-every 0.2s
            operation 1s configure 0 0s
            operation 1s roll 0,1,2 0.1s with-data moved
            operation 1s failed-restart 0 0.004s with-data
            operation 1s restart 0 1s
            operation 1s replace 3,4,5 0s
            operation 1s scale-up 6,7 0s
            operation 1s scale-down 3,4,5,6 0s
            0s calm
            """
        )
        let outcome = scenario.run()
        #expect(outcome.violations == [])
        // SharedSwarmTests, the regressions of shared values and the histories run the others.
        let kinds = Set(ClusterOperation.Kind.allCases).subtracting([
            .forget, .coldStart, .sick, .crash, .crashLoop, .fail, .rewrite, .erase, .slowJoin, .awaitSync, .sleep, .wake,
            .split, .powerOff, .stop, .start, .join,
        ])
        #expect(outcome.operations.keys.count { $0.hasPrefix("operation_") } == kinds.count)
        for premise in ["leaves", "returns", "expiries", "restored_values", "synced_members", "synced_configurations"] {
            #expect(outcome.operations["checked_\(premise)"] != nil, "\(premise)")
        }
        #expect(scenario.run().fingerprint == outcome.fingerprint)
    }

    @Test func aPrintedScenarioIsReadBack() throws {
        for seed in UInt64(1)...50 {
            let scenario = FaultScenario.randomWithOperations(seed: seed)
            #expect(try FaultScenario(scenario.description) == scenario)
        }
    }

    @Test(arguments: [
        "operation 1s roll 3 0s", "operation 1s roll 0, 0s", "operation -1s roll 0 0s", "operation 1s fly 0 0s",
        "operation 1s roll 0 0s fast",
        "founders 4", "founders 0", "values 0 10000 4000000", "write-every 0s", "checks everything",
    ])
    func aWrongLineIsRefused(_ line: String) {
        #expect(throws: FaultScenarioError.self) { try FaultScenario("seed 1\nnodes 3\nfounders 3\n\(line)\n0s calm") }
    }

    @Test func shrinkingKeepsOnlyWhatTheFailureNeeds() throws {
        // No node can sync in 10 s at this latency.
        let scenario = try FaultScenario(
            """
            seed 2
            nodes 4
            latency 20s
            founders 1
            write-every 0.5s
            operation 1s configure 0 0s
            operation 1s scale-up 1,2,3 0s
            2s write 0 1 8 0s
            3s calm
            """
        )
        let small = scenario.shrunk()
        #expect(small.steps.isEmpty && small.operations.writeInterval == .zero)
        #expect(small.operations.operations.map(\.nodes.count) == [1])
        #expect(small.run().violations.first?.text.hasPrefix("sync: ") == true)
    }
}
