// SPDX-License-Identifier: Apache-2.0
// The swarm of shared values: that it reaches its cases, and that each of its checks can fail.

import GoferBrokeConfiguration
import Testing

@testable import GoferBroke
@testable import GoferBrokeSimulation

@Suite(.hangLimit, .cpuBound) struct SharedSwarmTests {
    /// Three nodes that agree, and write only when the test does.
    private struct Cluster {
        let simulation: Simulation
        let clusterOperator: ClusterOperator
        let workload: SharedWorkload

        init(_ settings: String = "tombstones 100") throws {
            let scenario = try FaultScenario("seed 3\nnodes 3\nfounders 3\nchecks\nshared \(settings)\n0s calm")
            self.simulation = scenario.makeSimulation()
            for number in 0..<3 {
                _ = self.simulation.addPlace(FaultScenario.name(of: number))
            }
            self.clusterOperator = ClusterOperator(self.simulation, scenario: scenario)
            self.workload = SharedWorkload(self.simulation, scenario: scenario, profile: try #require(scenario.shared))
            self.clusterOperator.found()
            self.simulation.run(for: .seconds(2))
            try #require(self.simulation.isAgreed() && self.simulation.violations.isEmpty)
        }

        var checker: SharedChecker { self.workload.checker }

        func process(_ node: Int) throws -> SharedProcess {
            try #require(self.checker.process(at: self.simulation.places[node]))
        }

        @discardableResult
        func write(_ key: DeltaLabel = "k", size: Int? = 16, at node: Int) throws -> SharedWriteFacts {
            let write = try #require(self.checker.write(key, size: size, at: try self.process(node)))
            self.simulation.settle(self.simulation.places[node])
            self.simulation.run(for: .milliseconds(300))
            return write
        }

        func cutOff(_ node: Int) {
            self.simulation.changePaths { $0.split([[], [self.simulation.places[node]]]) }
        }

        /// Makes the checker believe something that the engines do not bear out, which looks like a fault of the core.
        func provoke(_ check: SharedCheck) throws {
            let first = try self.write(at: 0)
            switch check {
            case .convergence:
                self.cutOff(2)
                try self.write("other", size: nil, at: 0)
                self.checker.checkCalm()
            case .loss:
                self.cutOff(2)
                let write = try self.write("other", at: 2)
                try self.process(0).handOver(write)
                self.simulation.kill(self.simulation.places[2])
                self.checker.checkCalm()
            case .receipt:
                let second = try #require(self.checker.write("k", size: 16, at: try self.process(0)))
                self.simulation.onTurn = nil
                self.simulation.onSharedSave = nil
                self.workload.receipts.ask(for: second, at: try self.process(0))
                self.simulation.settle(self.simulation.places[0])
                self.simulation.run(for: .seconds(1))
            case .undeletion:
                try self.process(1).lost.insert(first.number + 1)
                try self.write(at: 0)
            case .order:
                try self.process(1).raiseFloor(to: Self.unbeatable(like: first))
                try self.write(at: 0)
            case .watch:
                try self.process(1).place.engine?.watch(.nothing)
                try self.write("other", at: 0)
            case .causality:
                try self.process(1).raiseFloor(to: Self.unbeatable(like: first))
                try self.write(at: 1)
            case .copies:
                let engines = self.simulation.running.compactMap { place in place.engine.map { (place, $0) } }
                let bystander = try #require(engines.first { $0.1.sharedCopies(of: $0.0.name).isEmpty })
                for place in self.simulation.places {
                    place.configuredTags["zone"] = place === bystander.0 ? "a" : "b"
                }
                self.checker.checkCalm()
            case .cost:
                // Members keep the copies of a dead node that lacks this flag.
                try self.simulation.delete(self.simulation.places[0], lane: .system, group: "shared/", key: "republishes")
                for number in 0..<10 {
                    try self.write(DeltaLabel("k\(number)"), at: 0)
                }
                self.simulation.kill(self.simulation.places[0])
                self.simulation.run(for: .seconds(15))
                self.checker.checkCalm()
            case .clock:
                self.simulation.places[0].timeOfDayAhead = -3_600_000
                try self.write("other", at: 0)
            case .sync:
                let place = self.simulation.places[3]
                self.clusterOperator.start(place, keepsData: false, isMoved: false)
                try self.process(3).sources = [SharedSource(process: try self.process(0), values: [Self.unbeatable(like: first)])]
                self.simulation.run(for: .seconds(2))
            case .revert:
                let process = try self.process(1)
                process.timelines = SharedTimelines(lastSavedNumber: first.number, former: [])
                try self.write(at: 1)
                process.allowGreaterStamp(for: Self.unbeatable(like: self.checker.writes[1]))
                self.checker.checkCalm()
            case .identity:
                let engine = try #require(self.simulation.places[0].engine)
                var bytes = try #require(engine.delta(lane: .system, group: SharedRecord.group, key: "k", from: "n0")).bytes
                // The id follows the writer's name and the type.
                bytes[11 + first.rank.writer.bytes.count] ^= 1
                let copy = try #require(SharedRecord(group: SharedRecord.group.bytes, key: first.key.bytes, value: bytes))
                _ = self.checker.write(of: copy, at: try self.process(1))
                self.checker.checkCalm()
            case .purge:
                self.checker.tombstoneLimit = 2
                for key: DeltaLabel in ["a", "b", "c"] {
                    try self.write(key, size: nil, at: 0)
                }
                self.checker.checkCalm()
            }
        }

        private static func unbeatable(like write: SharedWriteFacts) -> SharedWriteFacts {
            let rank = SharedRank(stamp: .max, writer: "n9", process: 0)
            return SharedWriteFacts(number: write.number, key: write.key, keyIndex: write.keyIndex, rank: rank, isDeletion: false)
        }

        func calmDown() {
            self.simulation.beginCalm()
            _ = self.simulation.run(within: .seconds(60), step: .milliseconds(250)) { self.simulation.isAgreed() }
            self.workload.checkCalm(self.clusterOperator)
        }

        /// Deletes "k" through n0, and then enough other keys for a purge.
        func deleteAndPurge() throws {
            for key: DeltaLabel in ["k", "a", "b", "c"] {
                try self.write(key, size: nil, at: 0)
            }
            let purger = try self.process(0)
            try #require(self.simulation.run(within: .seconds(60)) { purger.statistics.purgedUntil > 0 })
        }
    }

    @Test(arguments: SharedCheck.allCases) func eachCheckCanFail(_ check: SharedCheck) throws {
        let cluster = try Cluster()
        try cluster.provoke(check)
        let text = cluster.simulation.violations.first?.text ?? "no violation"
        #expect(text.hasPrefix("shared \(check.rawValue): "), "\(text)")
    }

    @Test(arguments: [false, true]) func onlyAWriteThatNoNodeSawLoseMaySurviveADeletion(wasSeen: Bool) throws {
        let cluster = try Cluster("tombstones 2")
        cluster.cutOff(2)
        let write = try cluster.write(at: 2)
        for node in wasSeen ? [0, 1] : [] {
            try cluster.process(node).lost.insert(write.number)
        }
        try cluster.deleteAndPurge()
        cluster.calmDown()
        #expect(cluster.simulation.violations.map(\.kind) == (wasSeen ? [.resurrection] : []))
        #expect(cluster.checker.counts["exempt_below_a_purged_deletion"] == (wasSeen ? nil : 1))
    }

    @Test func anOldDirectoryThatStartsFirstBringsNothingBack() throws {
        let cluster = try Cluster("tombstones 2")
        try cluster.write(at: 2)
        let kept = try cluster.write("kept", at: 2)
        cluster.simulation.kill(cluster.simulation.places[2])
        try cluster.deleteAndPurge()
        cluster.clusterOperator.perform(.init(kind: .forget, nodes: [0, 1]))
        cluster.clusterOperator.perform(.init(kind: .coldStart, nodes: [2, 0, 1], time: .seconds(8), keepsData: true))
        cluster.calmDown()
        #expect(cluster.simulation.violations == [])
        let shown = cluster.checker.running.map { $0.keys.compactMap(\.shown?.number) }
        #expect(shown == Array(repeating: [kept.number], count: 4))
    }

    @Test func aValueThatWasReplacedWithAReceiptFromAllMustNotEndAsTheWinner() throws {
        let cluster = try Cluster()
        let first = try cluster.write(at: 0)
        let second = try cluster.write(at: 1)
        cluster.workload.receipts.ask(for: second, at: try cluster.process(1))
        cluster.simulation.settle(cluster.simulation.places[1])
        cluster.simulation.run(for: .seconds(1))
        #expect(cluster.checker.running.map(\.overruled) == Array(repeating: [first.number], count: 3))
        try cluster.process(2).overruled.insert(second.number)
        cluster.checker.checkCalm()
        #expect(cluster.simulation.violations.map(\.kind) == [.resurrection])
    }

    @Test func aLargeTableSurvivesCrashesOfItsWriter() throws {
        let scenario = try FaultScenario(
            """
            seed 2
            nodes 3
            bandwidth 200000
            founders 3
            checks
            operation 1s rewrite 2 30s
            operation 0s rewrite 2 0s
            operation 0.1s crash 2 1s
            operation 5s erase 0 0s
            operation 0s crash-loop 1 4s with-data
            operation 0s fail 2 0s
            shared tombstones 20 table 300 100
            0s calm
            """
        )
        let outcome = scenario.run()
        #expect(outcome.violations == [])
        #expect(outcome.operations["shared_sets"] == 600)
        #expect(outcome.operations["shared_receipts_from_all"] == 1)
        #expect(outcome.operations["seeds_with_purges"] == 1)
    }

    @Test func aScenarioPassesAndRepeatsItself() throws {
        let scenario = try FaultScenario(
            """
            seed 2
            nodes 6
            founders 3
            checks
            operation 8s replace 3,4,5 0s
            operation 0s forget 3,4,5 0s
            shared write-every 0.3s tombstones 4 zones 2 clocks 3600s backups 0.3 upgraded 1
            0s calm
            """
        )
        let outcome = scenario.run()
        #expect(outcome.violations == [])
        for name in ["purges", "released_nodes", "two_zones", "checked_handovers", "operation_forget"] {
            #expect(outcome.operations["seeds_with_\(name)"] == 1, "\(name)")
        }
        #expect(scenario.run().fingerprint == outcome.fingerprint)
    }

    @Test(arguments: ["", "silent clock-back", "down 20s forgotten"]) func aProcessGoesBackInTime(_ circumstances: String) throws {
        let scenario = try FaultScenario(
            """
            seed 2
            nodes 3
            built-in-detector 2
            founders 3
            checks
            shared tombstones 100
            revert 2 at 5s after 2s lost 20 blind 30 \(circumstances)
            30s calm
            """
        )
        let outcome = scenario.run()
        #expect(outcome.violations == [])
        #expect(outcome.operations["seeds_with_a_revert"] == 1)
        #expect(outcome.operations["seeds_with_checked_later_writes"] == 1)
        #expect(scenario.run().fingerprint == outcome.fingerprint)
    }

    @Test func aPrintedScenarioIsReadBack() throws {
        for seed in UInt64(1)...30 {
            for scenario in [FaultScenario.randomWithSharedValues(seed: seed), .randomWithSickNodes(seed: seed)] {
                #expect(try FaultScenario(scenario.description) == scenario)
            }
        }
    }

    @Test(arguments: [
        "shared tombstones 1", "shared released 3", "shared write-every 0.001s", "shared backups 2", "shared table 0 9", "shared fast",
        "revert 1 at 1s",
    ])
    func aWrongLineIsRefused(_ line: String) {
        #expect(throws: FaultScenarioError.self) { try FaultScenario("seed 1\nnodes 3\nfounders 3\n\(line)\n0s calm") }
    }
}
