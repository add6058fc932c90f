// SPDX-License-Identifier: Apache-2.0
// What shared values cost, compared with ordinary ones.

internal import ArgumentParser
internal import GoferBroke
internal import Histogram

/// `gofer bench shared`
struct BenchShared: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shared",
        abstract: "Compares the latency, memory and idle traffic of shared values with those of ordinary values.",
        discussion: """
            Each node is a `gofer node` process. One cluster times ordinary and shared writes in turns, until a client of every node \
            has seen them. Two further clusters are filled, one with ordinary keys and one with shared keys.
            """
    )

    @Option(name: .long, help: "The number of nodes, 2 to 64. (default: 16)", transform: ValueInput.count)
    var nodes = 16
    @Option(name: .long, help: "The number of writes of each kind, 1 to 100000. (default: 400)", transform: ValueInput.count)
    var trials = 400
    @Option(name: .long, help: "The number of keys, 1 to 200000. (default: 100000)", transform: ValueInput.count)
    var keys = 100_000
    @Option(name: .long, help: "Seconds of each count of idle traffic, 1 to 3600. (default: 20)", transform: ValueInput.seconds)
    var seconds = 20
    @Flag(name: .long, help: BenchTransport.help) var tls = false
    @Flag(name: .long, help: "Print JSON.") var json = false

    /// The writes of one kind before the other has its turn.
    private static let batchSize = 50
    /// The second copy of a shared value follows its write, and must not slow the next turn.
    private static let pause = Duration.milliseconds(300)
    private static let fillPatience = Duration.seconds(300)
    private static let group: DeltaLabel = "bench"

    private struct Cost {
        /// The memory that the keys added on each node.
        var kilobytes: [Double]
        var fillSeconds: Double
        /// Payload bytes per node and second, without and with the keys.
        var idleBytes: (empty: Double, filled: Double)?

        var meanKilobytes: Double { self.kilobytes.reduce(0, +) / Double(self.kilobytes.count) }
    }

    func run() async throws {
        try BenchCommand.check(self.nodes, 2...64, "--nodes")
        try BenchCommand.check(self.trials, 1...100_000, "--trials")
        try BenchCommand.check(self.keys, 1...200_000, "--keys")
        try BenchCommand.check(self.seconds, 1...3_600, "--seconds")
        let temporary = try TemporaryTransport(usesTLS: self.tls)
        defer { temporary.close() }
        let transport = temporary.transport
        let times = try await self.propagation(transport)
        let ordinary = try await self.cost(isShared: false, transport)
        let shared = try await self.cost(isShared: true, transport)

        var report = BenchReport(bench: "shared", transport: transport, title: "\(self.nodes) processes, \(self.keys) keys")
        func compare(_ name: String, _ ordinary: Double?, _ shared: Double?, ratio: String, _ note: String) {
            report.add("ordinary_\(name)", ordinary, beside: note)
            report.add("shared_\(name)", shared)
            report.add(ratio, ordinary.flatMap { base in base > 0 ? shared.map { $0 / base } : nil })
        }
        func median(_ result: PropagationTrials.Result) -> Double? {
            result.missing < self.trials ? Double(result.times.valueAtPercentile(50)) / 1_000 : nil
        }
        report.add("nodes", Double(self.nodes))
        report.add("trials", Double(self.trials))
        report.add("keys", Double(self.keys))
        compare("median_ms", median(times.ordinary), median(times.shared), ratio: "time_ratio", "until a write has reached all")
        report.add("missing", Double(times.ordinary.missing + times.shared.missing), beside: "writes that did not reach all")
        compare("fill_s", ordinary.fillSeconds, shared.fillSeconds, ratio: "fill_ratio", "until all nodes have all keys")
        compare("kb_per_node", ordinary.meanKilobytes, shared.meanKilobytes, ratio: "memory_ratio", "memory that the keys add, mean")
        compare("kb_max", ordinary.kilobytes.max(), shared.kilobytes.max(), ratio: "memory_max_ratio", "the same, on the largest node")
        report.add("idle_bytes_per_node_s_empty", shared.idleBytes?.empty, beside: "payload, before the shared keys are set")
        report.add("idle_bytes_per_node_s_shared", shared.idleBytes?.filled, beside: "afterwards")
        try report.show(isJSON: self.json)
    }

    private func propagation(_ transport: BenchTransport) async throws
        -> (ordinary: PropagationTrials.Result, shared: PropagationTrials.Result)
    {
        let cluster = try await ProcessCluster(count: self.nodes, transport: transport)
        try await Task.sleep(for: PropagationTrials.settling)
        let trials = PropagationTrials(nodes: self.nodes)
        for isShared in [false, true] {
            cluster.watchNumbers(Self.group, "trial", isShared: isShared) { trials.saw($0, at: $1) }
        }
        var results = [PropagationTrials.Result(), PropagationTrials.Result()]
        var first = 0
        for done in stride(from: 0, to: self.trials, by: Self.batchSize) {
            for kind in results.indices {
                let last = first + min(Self.batchSize, self.trials - done)
                try await trials.run(first...last, into: &results[kind], progress: nil) { [first] trial in
                    let place = (done + trial - first) % self.nodes
                    try await cluster.setNumber(Self.group, "trial", isShared: kind == 1, to: trial, at: place)
                }
                first = last + 1
                try await Task.sleep(for: Self.pause)
            }
        }
        return (results[0], results[1])
    }

    /// Each kind gets new processes, because memory that one has freed would hide the growth of the other.
    private func cost(isShared: Bool, _ transport: BenchTransport) async throws -> Cost {
        let cluster = try await ProcessCluster(count: self.nodes, transport: transport)
        try await Task.sleep(for: PropagationTrials.settling)
        let empty = isShared ? try await self.idleBytes(of: cluster) : nil
        let (before, begin) = (cluster.kilobytes, ContinuousClock.now)
        try await self.fill(cluster, isShared: isShared)
        let fillSeconds = (.now - begin) / .seconds(1)
        try await Task.sleep(for: PropagationTrials.settling)
        try await self.waitForAgreement(cluster, isShared: isShared)
        var cost = Cost(kilobytes: zip(cluster.kilobytes, before).map { $0 - $1 }, fillSeconds: fillSeconds)
        if let empty { cost.idleBytes = (empty, try await self.idleBytes(of: cluster)) }
        return cost
    }

    /// One node writes all keys, as in a restore. Keys and values have 16 bytes each.
    private func fill(_ cluster: ProcessCluster, isShared: Bool) async throws {
        let session = try await cluster.session(0)
        for first in stride(from: 0, to: self.keys, by: ClientDoor.requestCountMax) {
            let requests = try (first..<min(first + ClientDoor.requestCountMax, self.keys)).map { number in
                let key = BenchHost.key(number).key
                let type: any ValueRequest.Type = isShared ? Requests.SharedSet.self : Requests.SetValue.self
                let message = type.init(group: Self.group, key: key, value: .text("\(key)"))
                return try ClientJSON.encode(message)
            }
            if let refusal = try session.askAll(requests).compactMap(NodeSession.refusal).first { throw CommandFailure(refusal) }
        }
        try await self.waitForAgreement(cluster, isShared: isShared)
    }

    private func waitForAgreement(_ cluster: ProcessCluster, isShared: Bool) async throws {
        let end = ContinuousClock.now + Self.fillPatience
        while true {
            let infos = try await cluster.infos()
            let haveAll = infos.allSatisfy { (isShared ? $0.shared?.keys ?? 0 : $0.map.keys) >= self.keys && $0.load.pending == 0 }
            if haveAll, Set(infos.map(\.map.hash)).count == 1 { return }
            guard .now < end else { throw CommandFailure(.failed, .failed, "the nodes did not get all keys within \(Self.fillPatience)") }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    private func idleBytes(of cluster: ProcessCluster) async throws -> Double {
        func sent() async throws -> Double { try await cluster.infos().reduce(0) { $0 + Double($1.traffic.bytesSent) } }
        let before = try await sent()
        try await ProgressBar(isShown: true).show(during: .seconds(self.seconds)) { try await Task.sleep(for: .seconds(self.seconds)) }
        return (try await sent() - before) / Double(self.nodes * self.seconds)
    }
}
