// SPDX-License-Identifier: Apache-2.0
// How long a change takes to be known everywhere.

internal import ArgumentParser
internal import CGoferBrokeBench
internal import GoferBroke
internal import Histogram

/// `gofer bench propagation`
struct BenchPropagation: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "propagation",
        abstract: "Measures how long a change takes to reach an application on every node.",
        discussion: """
            The nodes run in one process and are linked by TCP. They take turns setting a value. A trial ends when an application \
            on every other node has seen it. With --processes, each node is a `gofer node` process with a client.
            """
    )

    @Option(name: .long, help: "The number of nodes, 2 to 1000. (default: 64)", transform: ValueInput.count)
    var nodes = 64
    @Option(name: .long, help: "The number of changes, 1 to 100000. (default: 200)", transform: ValueInput.count)
    var trials = 200
    @Flag(name: .long, help: "Run each node in its own process (at most 64).") var processes = false
    @Flag(name: .long, help: BenchTransport.help) var tls = false
    @Flag(name: .long, help: "Print JSON.") var json = false

    /// A cluster that has just formed closes its links to seeds, and changes take other ways for a moment.
    private static let settling = Duration.seconds(5)
    /// A change that has not arrived by then is missing.
    private static let patience = Duration.seconds(5)
    private static let key = DeltaKey<Int>("bench", "trial")

    private enum News: Sendable {
        case seen(trial: Int, at: ContinuousClock.Instant)
        case gaveUp(trial: Int)
    }

    func run() async throws {
        try BenchCommand.check(self.nodes, 2...(self.processes ? 64 : 1_000), "--nodes")
        try BenchCommand.check(self.trials, 1...100_000, "--trials")
        let roundTrip = gb_bench_rtt_us()
        let temporary = try TemporaryTransport(usesTLS: self.tls)
        defer { temporary.close() }
        let transport = temporary.transport
        let found = try await self.processes ? self.acrossProcesses(transport) : self.inOneProcess(transport)
        let place = self.processes ? "a process each" : "in one process"
        var report = BenchReport(bench: "propagation", transport: transport, title: "\(self.nodes) nodes \(place), \(self.trials) changes")
        report.add("nodes", Double(self.nodes))
        report.add("trials", Double(self.trials))
        let times = found.missing < self.trials ? found.times : nil
        let median = times.map { Double($0.valueAtPercentile(50)) / 1_000 }
        let roundTrips = median.map { BenchReport.inRoundTrips(microseconds: $0 * 1_000, roundTrip) }
        report.add("median_ms", median, beside: roundTrips ?? "")
        report.add("p99_ms", times.map { Double($0.valueAtPercentile(99)) / 1_000 })
        report.add("max_ms", times.map { Double($0.max) / 1_000 })
        report.add("missing", Double(found.missing), beside: "of \(self.trials), not everywhere within \(Self.patience)")
        report.addYardstick(roundTrip: roundTrip)
        try report.show(isJSON: self.json)
        guard times != nil else { throw CommandFailure(.failed, .failed, "no change was everywhere within \(Self.patience)") }
    }

    private func inOneProcess(_ transport: BenchTransport) async throws -> Found {
        let progress = ProgressBar(isShown: true)
        let cluster = try await BenchCluster(of: BenchCluster.makeNodes(count: self.nodes, transport: transport), progress: progress)
        try await Task.sleep(for: Self.settling)
        let (news, sink) = AsyncStream.makeStream(of: News.self)
        let watchers = cluster.nodes.map { node in
            Task {
                for await change in node.changes(of: Self.key) {
                    if let trial = change.value { sink.yield(.seen(trial: trial, at: .now)) }
                }
            }
        }
        let found = try await self.measure(news, sink, progress) { trial in
            try await cluster.nodes[trial % cluster.nodes.count].set(Self.key, to: trial)
        }
        watchers.forEach { $0.cancel() }
        await cluster.stop()
        return found
    }

    private func acrossProcesses(_ transport: BenchTransport) async throws -> Found {
        let cluster = try await ProcessCluster(count: self.nodes, transport: transport)
        try await Task.sleep(for: Self.settling)
        let (news, sink) = AsyncStream.makeStream(of: News.self)
        cluster.watchNumbers(Self.key.group, Self.key.key) { trial, time in sink.yield(.seen(trial: trial, at: time)) }
        return try await self.measure(news, sink, ProgressBar(isShown: true)) { trial in
            try await cluster.setNumber(Self.key.group, Self.key.key, to: trial, at: trial % self.nodes)
        }
    }

    private typealias Found = (times: Histogram<UInt64>, missing: Int)

    /// One change after the other, once everybody listens; the times are in microseconds.
    private func measure(
        _ news: AsyncStream<News>,
        _ sink: AsyncStream<News>.Continuation,
        _ progress: ProgressBar,
        set: (Int) async throws -> Void
    ) async throws -> Found {
        var times = Histogram<UInt64>(highestTrackableValue: 60_000_000, numberOfSignificantValueDigits: .three)
        var missing = 0
        var iterator = news.makeAsyncIterator()
        defer { progress.end() }
        // Watchers begin with what is there: the first change reaches those who begin after it, too.
        for trial in 0...self.trials {
            let begin = ContinuousClock.now
            let alarm = Task {
                try await Task.sleep(for: Self.patience)
                sink.yield(.gaveUp(trial: trial))
            }
            try await set(trial)
            var (count, last) = (0, begin)
            wait: while count < self.nodes, let next = await iterator.next() {
                switch next {
                case .seen(trial, let at): (count, last) = (count + 1, max(last, at))
                case .gaveUp(trial): break wait
                case .seen, .gaveUp: continue
                }
            }
            alarm.cancel()
            if trial == 0 { continue }
            if count == self.nodes {
                times.record(UInt64((last - begin) / .microseconds(1)))
            } else {
                missing += 1
            }
            progress.show(Double(trial) / Double(self.trials))
        }
        return (times, missing)
    }
}
