// SPDX-License-Identifier: Apache-2.0
// How long a query to every node takes, compared with an update.

internal import ArgumentParser
internal import GoferBroke

/// `gofer bench query`
struct BenchQuery: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "query",
        abstract: "Measures how long a query takes to be answered by every node.",
        discussion: """
            The nodes run in one process and are linked by TCP. They take turns. In each trial a node sets a value and waits until an \
            application on every node has seen it. Then it sends a query and waits until a handler on every node has answered.
            """
    )

    @Option(name: .long, help: "The number of nodes, 2 to 1000. (default: 64)", transform: ValueInput.count)
    var nodes = 64
    @Option(name: .long, help: "The number of queries, 1 to 100000. (default: 200)", transform: ValueInput.count)
    var trials = 200
    @Flag(name: .long, help: BenchTransport.help) var tls = false
    @Flag(name: .long, help: "Print JSON.") var json = false

    /// A cluster that has just formed closes its links to seeds.
    private static let settling = Duration.seconds(5)
    private static let patience = Duration.seconds(30)
    /// Lets the acknowledgements and duplicates of one step drain before the next is timed.
    private static let pause = Duration.milliseconds(10)
    private static let key = DeltaKey<Int>("bench", "trial")
    private static let question = RequestKey<Int, Int>("echo")

    private enum Sighting: Sendable {
        case seen(trial: Int, at: ContinuousClock.Instant)
        case gaveUp
    }

    func run() async throws {
        try BenchCommand.check(self.nodes, 2...1_000, "--nodes")
        try BenchCommand.check(self.trials, 1...100_000, "--trials")
        let temporary = try TemporaryTransport(usesTLS: self.tls)
        defer { temporary.close() }
        let transport = temporary.transport
        let progress = ProgressBar(isShown: true)
        let cluster = try await BenchCluster(of: BenchCluster.makeNodes(count: self.nodes, transport: transport), progress: progress)
        for node in cluster.nodes { try node.serve(Self.question) { trial, _ in trial } }
        try await Task.sleep(for: Self.settling)
        let (updates, queries) = try await self.measure(cluster.nodes, progress)
        await cluster.stop()

        var report = BenchReport(bench: "query", transport: transport, title: "\(self.nodes) nodes in one process, \(self.trials) queries")
        report.add("nodes", Double(self.nodes))
        report.add("trials", Double(self.trials))
        report.add("update_median_ms", updates.median / 1_000, beside: "until every node has seen one change")
        report.add("query_median_ms", queries.median / 1_000, beside: "until the asker has every answer")
        report.add("query_p99_ms", queries.microseconds(atPercentile: 99) / 1_000)
        report.add("ratio", queries.median / updates.median, beside: "of the medians; target: at most 4")
        try report.show(isJSON: self.json)
    }

    private func measure(_ nodes: [GossipNode], _ progress: ProgressBar) async throws -> (updates: BenchTimes, queries: BenchTimes) {
        let (sightings, sink) = AsyncStream.makeStream(of: Sighting.self)
        let watchers = nodes.map { node in
            Task {
                for await change in node.changes(of: Self.key) {
                    if let trial = change.value { sink.yield(.seen(trial: trial, at: .now)) }
                }
            }
        }
        defer {
            watchers.forEach { $0.cancel() }
            progress.end()
        }
        var (updates, queries) = ([UInt64](), [UInt64]())
        // Trial 0 is not counted: the watchers are still starting.
        for trial in 0...self.trials {
            let node = nodes[trial % nodes.count]
            let update = try await self.update(trial, from: node, sightings, sink)
            try await Task.sleep(for: Self.pause)
            let query = try await self.query(trial, from: node)
            try await Task.sleep(for: Self.pause)
            if trial == 0 { continue }
            updates.append(UInt64(update / .nanoseconds(1)))
            queries.append(UInt64(query / .nanoseconds(1)))
            progress.show(Double(trial) / Double(self.trials))
        }
        return (BenchTimes(updates), BenchTimes(queries))
    }

    private func update(
        _ trial: Int,
        from node: GossipNode,
        _ sightings: AsyncStream<Sighting>,
        _ sink: AsyncStream<Sighting>.Continuation
    ) async throws -> Duration {
        let alarm = Task {
            try await Task.sleep(for: Self.patience)
            sink.yield(.gaveUp)
        }
        defer { alarm.cancel() }
        let begin = ContinuousClock.now
        try await node.set(Self.key, to: trial)
        var (count, last) = (0, begin)
        for await sighting in sightings {
            guard case .seen(let seen, let time) = sighting else { break }
            if seen == trial { (count, last) = (count + 1, max(last, time)) }
            if count == self.nodes { return last - begin }
        }
        throw CommandFailure(.failed, .failed, "a change reached only \(count) of \(self.nodes) nodes within \(Self.patience)")
    }

    private func query(_ trial: Int, from node: GossipNode) async throws -> Duration {
        let begin = ContinuousClock.now
        var count = 0
        for try await answer in try node.query(Self.question, trial, timeout: Self.patience) {
            if case .success(trial) = answer.result { count += 1 }
        }
        let time = ContinuousClock.now - begin
        guard count == self.nodes else { throw CommandFailure(.failed, .failed, "only \(count) of \(self.nodes) nodes answered a query") }
        return time
    }
}
