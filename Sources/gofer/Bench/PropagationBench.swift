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

    private static let key = DeltaKey<Int>("bench", "trial")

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
        report.add("missing", Double(found.missing), beside: "of \(self.trials), not everywhere within \(PropagationTrials.patience)")
        report.addYardstick(roundTrip: roundTrip)
        try report.show(isJSON: self.json)
        guard times != nil else { throw CommandFailure(.failed, .failed, "no change was everywhere within \(PropagationTrials.patience)") }
    }

    private func inOneProcess(_ transport: BenchTransport) async throws -> PropagationTrials.Result {
        let progress = ProgressBar(isShown: true)
        let cluster = try await BenchCluster(of: BenchCluster.makeNodes(count: self.nodes, transport: transport), progress: progress)
        try await Task.sleep(for: PropagationTrials.settling)
        let trials = PropagationTrials(nodes: self.nodes)
        let watchers = cluster.nodes.map { node in
            Task {
                for await change in node.changes(of: Self.key) {
                    if let trial = change.value { trials.saw(trial, at: .now) }
                }
            }
        }
        var found = PropagationTrials.Result()
        try await trials.run(0...self.trials, into: &found, progress: progress) { trial in
            try await cluster.nodes[trial % cluster.nodes.count].set(Self.key, to: trial)
        }
        watchers.forEach { $0.cancel() }
        await cluster.stop()
        return found
    }

    private func acrossProcesses(_ transport: BenchTransport) async throws -> PropagationTrials.Result {
        let cluster = try await ProcessCluster(count: self.nodes, transport: transport)
        try await Task.sleep(for: PropagationTrials.settling)
        let trials = PropagationTrials(nodes: self.nodes)
        cluster.watchNumbers(Self.key.group, Self.key.key) { trials.saw($0, at: $1) }
        var found = PropagationTrials.Result()
        try await trials.run(0...self.trials, into: &found, progress: ProgressBar(isShown: true)) { trial in
            try await cluster.setNumber(Self.key.group, Self.key.key, to: trial, at: trial % self.nodes)
        }
        return found
    }
}
