// SPDX-License-Identifier: Apache-2.0
// Nodes that start with a wrong clock or directory, run apart from the cluster, and return.

internal import GoferBroke
internal import GoferBrokeMembership

/// The faults that a `sick` operation gives its nodes.
enum Sickness: String, Sendable, CaseIterable {
    case hoursAhead = "hours-ahead"
    case hoursBehind = "hours-behind"
    case yearsAhead = "years-ahead"
    case yearsBehind = "years-behind"
    /// The file of shared values has lost its end.
    case cutShort = "cut-short"
    /// The directory has a part of another member's table.
    case halfDownloaded = "half-downloaded"
    /// The directory is an earlier backup.
    case old
    /// The first of the nodes is its own only seed, and the seed of the others.
    case ownSeed = "own-seed"
    /// A new node has the directory of another unnamed cluster. It tries to join, and is then removed.
    case foreign

    var clockError: Duration {
        switch self {
        case .hoursAhead: .seconds(2 * 3_600)
        case .hoursBehind: .seconds(-2 * 3_600)
        case .yearsAhead: .seconds(3 * 365 * 86_400)
        case .yearsBehind: .seconds(-3 * 365 * 86_400)
        default: .zero
        }
    }
}

extension SharedDirectory {
    /// The checker reports its value on any member, because no node of the cluster wrote it.
    static func foreign() -> SharedDirectory {
        let other = Simulation(SimulationOptions(seed: 1))
        let place = other.addPlace("foreign")
        other.start(place, .init())
        let write = SharedWrite(SharedName(group: SharedChecker.group, key: "foreign"), value: (.bytes, [1]), timeToLive: nil)
        try? place.engine?.writeShared(write, now: place.clock(other.now))
        other.saveShared(at: place)
        return SharedDirectory(records: place.shared.directory.records, clusterIDs: [UInt8](repeating: 7, count: 8))
    }
}

extension ClusterOperator {
    func runForeign(_ places: [NodePlace], for time: Duration) {
        // A node that is not in a cluster yet would rightly become a member of the other one.
        let seeds = self.simulation.running.filter { ($0.engine?.members.count ?? 0) > 1 }
        for place in places where !seeds.isEmpty {
            place.shared.sicknesses = [.foreign]
            self.start(place, seeds: seeds, keepsData: true, isMoved: false)
            self.wait(time)
            self.simulation.kill(place)
        }
    }

    /// The clocks are corrected some seconds after the nodes have returned.
    func runSick(_ places: [NodePlace], _ operation: ClusterOperation) {
        guard let first = places.first else { return }
        let clockError = operation.sicknesses.reduce(Duration.zero) { $0 + $1.clockError }
        self.stop(places, over: .zero)
        if operation.time > .zero { self.apply(.split([[], places.map { Int($0.slot) }]), valueNumber: 0) }
        for place in places where !place.isRunning {
            place.timeOfDayAhead += clockError.micros / 1_000
            place.shared.sicknesses = operation.sicknesses
            if operation.sicknesses.contains(.ownSeed) { place.keptAddresses = [] }
            let seeds = operation.sicknesses.contains(.ownSeed) ? [first] : self.seeds + places
            self.start(place, seeds: seeds, keepsData: operation.keepsData, isMoved: false)
            self.simulation.schedule(after: operation.time + .seconds(5)) {
                $0.jumpClock(of: place, by: .zero, timeOfDay: .zero - clockError)
            }
        }
        self.wait(operation.time)
        self.apply(.heal, valueNumber: 0)
        self.wait(.seconds(6))
    }
}

extension FaultScenario {
    /// A cluster with shared values in which one or two nodes at a time are sick.
    package static func randomWithSickNodes(seed: UInt64) -> FaultScenario {
        var random = SimulationRandom(seed: seed ^ 0x51c4_0de5_51c4_0de5)
        var scenario = Self.randomWithSharedValues(seed: seed, isSmall: true)
        scenario.shared?.tombstoneLimit = 2 + random.below(6)
        if random.chance(0.6) { scenario.shared?.clockSpread = .zero }
        let founders = Array(0..<scenario.operations.founders)
        for _ in 0...random.below(2) {
            let nodes = random.sample(founders.count > 2 && random.chance(0.4) ? 2 : 1, of: founders)
            var operation = ClusterOperation(pause: random.time(in: .seconds(5) ... .seconds(15)), kind: .sick, nodes: nodes)
            operation.time = random.chance(0.2) ? .zero : random.time(in: .seconds(8) ... .seconds(20))
            operation.sicknesses = Set(random.sample(1 + random.below(2), of: Sickness.allCases.filter { $0 != .foreign }))
            // Often make the node its own seed, because a node purges only after it has joined or started a cluster.
            if random.chance(0.6) { operation.sicknesses.insert(.ownSeed) }
            operation.keepsData = operation.sicknesses != [.ownSeed] || random.chance(0.5)
            // Later operations may replace the founders.
            let end = scenario.operations.operations.prefix { $0.kind != .replace && $0.kind != .scaleDown }.count
            scenario.operations.operations.insert(operation, at: random.below(end + 1))
        }
        if scenario.steps.isEmpty, random.chance(0.4) {
            let operation = ClusterOperation(
                pause: .seconds(8),
                kind: .sick,
                nodes: [scenario.nodes],
                time: .seconds(3),
                sicknesses: [.foreign]
            )
            scenario.operations.operations.insert(operation, at: random.below(2))
            scenario.nodes += 1
            scenario.isUnnamed = true
        }
        return scenario
    }
}
