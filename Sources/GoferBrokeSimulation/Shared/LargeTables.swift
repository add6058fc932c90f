// SPDX-License-Identifier: Apache-2.0
// Tables of thousands of shared values: bulk writes over narrow links, and crashes during the backlog.

internal import GoferBroke
internal import GoferBrokeMembership

extension SharedWorkload {
    /// An import hands the node so many writes in one turn.
    private static let batchSize = 250
    /// Without faults, a purge must succeed within this time although a member keeps crashing.
    static let purgeBound = Duration.seconds(30)

    /// Sets every key of the table. With a `timeout`, it then waits for a receipt of the last one.
    func rewriteTable(at place: NodePlace, timeout: Duration) {
        guard let last = self.writeTable(0..<self.profile.tableKeys, size: self.profile.tableValueSize, at: place),
            timeout > .zero, let process = self.checker.process(at: place)
        else { return }
        self.receipts.ask(for: last, at: process, timeout: min(timeout, Call.timeoutMax))
        self.simulation.settle(place)
        _ = self.simulation.run(within: timeout, step: .milliseconds(50)) { !self.receipts.isOpen(last) }
    }

    /// Deletes enough of the table's keys for a purge.
    func eraseFromTable(at place: NodePlace) {
        let count = min(self.profile.tombstoneLimit * 3 / 2, self.profile.tableKeys)
        let first = self.random.below(self.profile.tableKeys - count + 1)
        _ = self.writeTable(first..<first + count, size: nil, at: place)
    }

    /// Returns the last write.
    private func writeTable(_ numbers: Range<Int>, size: Int?, at place: NodePlace) -> SharedWriteFacts? {
        var last: SharedWriteFacts?
        for first in stride(from: numbers.lowerBound, to: numbers.upperBound, by: Self.batchSize) {
            guard let process = self.checker.process(at: place), self.canWrite(process), self.simulation.violations.isEmpty else {
                return nil
            }
            for number in first..<min(first + Self.batchSize, numbers.upperBound) {
                last = self.checker.write(DeltaLabel("t\(number)"), size: size, at: process)
            }
            self.simulation.settle(place)
        }
        return last
    }

    /// A running process, other than those at `places`, that has more tombstones than the limit.
    func processAwaitingPurge(except places: [NodePlace]) -> SharedProcess? {
        self.checker.running.first { process in
            !places.contains { $0 === process.place } && self.checker.hasTombstoneLimit(process)
                && self.checker.tombstoneCount(at: process) > self.checker.tombstoneLimit
        }
    }
}

extension ClusterOperator {
    /// Each process lives for up to two seconds.
    func runCrashLoop(_ places: [NodePlace], _ operation: ClusterOperation) {
        let end = self.simulation.now + operation.time.positiveMicros
        var awaiting = self.shared?.processAwaitingPurge(except: places)
        while self.simulation.now < end, self.simulation.violations.isEmpty {
            self.crash(places, downFor: self.simulation.roll { $0.time(in: .milliseconds(100) ... .seconds(1)) }, operation)
            self.wait(self.simulation.roll { $0.time(in: .milliseconds(200) ... .seconds(2)) })
            if awaiting != nil { awaiting = self.shared?.processAwaitingPurge(except: places) }
        }
        guard let awaiting, let shared = self.shared, !shared.hasFaults, operation.time >= SharedWorkload.purgeBound else { return }
        shared.checker.report(.purge, at: awaiting, "has had too many tombstones throughout a crash loop of \(operation.time.text)")
    }

    func crash(_ places: [NodePlace], downFor time: Duration, _ operation: ClusterOperation) {
        for place in places {
            self.simulation.kill(place)
        }
        // Without a data directory, a process that started in the same millisecond would get the same generation.
        self.wait(max(time, .milliseconds(1)))
        for place in places {
            self.start(place, keepsData: operation.keepsData, isMoved: operation.isMoved)
        }
    }
}

extension FaultScenario {
    /// A small cluster with narrow links, whose nodes rewrite a large table and crash before it has spread.
    static func randomWithLargeTable(seed: UInt64) -> FaultScenario {
        var maker = LargeTableMaker(seed: seed)
        return maker.make()
    }
}

private struct LargeTableMaker {
    private let seed: UInt64
    private var random: SimulationRandom
    private var operations: [ClusterOperation] = []
    /// The nodes that should run.
    private var fleet: [Int] = []
    private var nodeCount = 0
    /// How long a node needs to send the table to one other.
    private var transferTime = Duration.zero

    init(seed: UInt64) {
        self.seed = seed
        self.random = SimulationRandom(seed: seed ^ 0x1a26_e7ab_1a26_e7ab)
    }

    mutating func make() -> FaultScenario {
        let founders = 3 + self.random.below(2)
        self.nodeCount = founders
        self.fleet = Array(0..<founders)
        self.transferTime = self.random.time(in: .milliseconds(300) ... .milliseconds(1_500))
        let profile = self.makeProfile()
        self.add(.rewrite, self.anyNode(), after: .seconds(1), time: .seconds(30))
        for _ in 0...self.random.below(2) {
            self.addRound()
        }
        if self.random.chance(0.25) {
            let nodes = self.random.sample(2, of: self.fleet)
            self.add(.erase, nodes[0], after: .seconds(5))
            self.add(.crashLoop, nodes[1], after: .seconds(1), time: SharedWorkload.purgeBound, keepsData: self.random.chance(0.7))
        }
        var scenario = FaultScenario.random(seed: self.seed, nodes: self.nodeCount...self.nodeCount, favorsSeparation: true)
        scenario.operations = OperationPlan(founders: founders, seedCount: 2, checks: [], operations: self.operations)
        scenario.shared = profile
        // A record has about 60 bytes besides its value.
        scenario.bandwidth = Int(Double(profile.tableKeys * (profile.tableValueSize + 60)) / self.transferTime.inSeconds)
        scenario.isPaperMode = false
        scenario.behindNAT = []
        scenario.withoutDetector = []
        scenario.steps = scenario.steps.prefix(self.random.chance(0.3) ? 5 + self.random.below(30) : 0).filter { step in
            switch step.fault {
            case .write, .delete: false
            default: true
            }
        }
        scenario.calmAt = scenario.steps.last.map { $0.time + .seconds(1) } ?? .zero
        if scenario.steps.isEmpty { scenario.forgetInterval = .zero }
        return scenario
    }

    private mutating func makeProfile() -> SharedProfile {
        var profile = SharedProfile()
        profile.tableKeys = 1_100 + self.random.below(self.random.chance(0.25) ? 3_000 : 1_200)
        profile.tableValueSize = 40 + self.random.below(300)
        profile.tombstoneLimit = 20 + self.random.below(100)
        profile.writeInterval = self.random.pick([.zero, .seconds(1)]) ?? .zero
        profile.zoneCount = self.random.pick([0, 0, 2]) ?? 0
        profile.clockSpread = self.random.pick([.zero, .zero, .seconds(2), .seconds(3_600)]) ?? .zero
        profile.backupShare = self.random.pick([0, 0, 0.5]) ?? 0
        return profile
    }

    /// One node rewrites the table up to three times and crashes. A purge comes before or after that.
    private mutating func addRound() {
        let purgesFirst = self.random.chance(0.5)
        if purgesFirst { self.add(.erase, self.anyNode(), after: self.random.time(in: .zero ... .seconds(3))) }
        let writer = self.anyNode()
        self.add(.rewrite, writer, after: self.random.time(in: .zero ... .seconds(12)))
        for _ in 0..<(self.random.pick([0, 1, 1, 1, 2]) ?? 0) {
            let node = self.random.chance(0.85) ? writer : self.anyNode()
            self.add(.rewrite, node, after: self.random.time(in: .zero...(self.transferTime / 2)))
        }
        let backlog = self.random.time(in: .zero...(self.transferTime * 2))
        let isForGood = self.fleet.count > 2 && self.random.chance(0.35)
        if isForGood {
            self.fleet.removeAll { $0 == writer }
            self.add(.fail, writer, after: backlog)
        } else {
            self.add(.crash, writer, after: backlog, time: self.random.time(in: .zero ... .seconds(8)), keepsData: self.random.chance(0.4))
        }
        if !purgesFirst { self.add(.erase, self.anyNode(), after: self.random.time(in: .zero ... .seconds(5))) }
        guard self.random.chance(isForGood ? 0.7 : 0.2) else { return }
        self.add(.scaleUp, self.nodeCount, after: self.random.time(in: .zero ... .seconds(10)))
        self.fleet.append(self.nodeCount)
        self.nodeCount += 1
    }

    private mutating func anyNode() -> Int {
        self.random.pick(self.fleet) ?? 0
    }

    private mutating func add(
        _ kind: ClusterOperation.Kind,
        _ node: Int,
        after pause: Duration,
        time: Duration = .zero,
        keepsData: Bool = false
    ) {
        self.operations.append(ClusterOperation(pause: pause, kind: kind, nodes: [node], time: time, keepsData: keepsData))
    }
}
