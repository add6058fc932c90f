// SPDX-License-Identifier: Apache-2.0
// How long a node's end takes to be known everywhere.

internal import ArgumentParser
internal import CGoferBrokeBench
internal import GoferBroke
internal import Histogram

/// `gofer bench detect`
struct BenchDetect: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "detect",
        abstract: "Measures how long all nodes take to detect a crashed or silent node.",
        discussion: """
            Each node is a `gofer node` process. One of them is killed (crash) or paused like a hung host (silence). A trial ends \
            when the last other node has declared it dead. The node then returns for the next trial.
            """
    )

    /// What befalls a node.
    enum Mode: String, ExpressibleByArgument, CaseIterable {
        case crash, silence
    }

    @Option(name: .long, help: "The number of nodes, 3 to 64. (default: 16)", transform: ValueInput.count)
    var nodes = 16
    @Option(name: .long, help: "The number of trials, 1 to 1000. (default: 5)", transform: ValueInput.count)
    var trials = 5
    @Option(name: .long, help: "The kind of failure: crash or silence.") var mode = Mode.crash
    @Flag(name: .long, help: BenchTransport.help) var tls = false
    @Flag(name: .long, help: "Print JSON.") var json = false

    /// A death that nobody has heard of by then is missing.
    private static let patience = Duration.seconds(30)

    func run() async throws {
        try BenchCommand.check(self.nodes, 3...64, "--nodes")
        try BenchCommand.check(self.trials, 1...1_000, "--trials")
        let roundTrip = gb_bench_rtt_us()
        let temporary = try TemporaryTransport(usesTLS: self.tls)
        defer { temporary.close() }
        let transport = temporary.transport
        let progress = ProgressBar(isShown: true)
        let cluster = try await ProcessCluster(count: self.nodes, transport: transport)
        var times = Histogram<UInt64>(highestTrackableValue: 60_000_000, numberOfSignificantValueDigits: .three)
        for trial in 0..<self.trials {
            let victim = 1 + trial % (self.nodes - 1)
            let begin = ContinuousClock.now
            cluster.strike(victim, self.mode)
            let last = try await cluster.waitForDeath(of: victim, until: begin.advanced(by: Self.patience))
            times.record(UInt64((last - begin) / .microseconds(1)))
            try await cluster.revive(victim, self.mode)
            progress.show(Double(trial + 1) / Double(self.trials))
        }
        progress.end()
        var report = BenchReport(
            bench: "detect",
            transport: transport,
            title: "\(self.mode.rawValue), \(self.nodes) processes, \(self.trials) trials"
        )
        let median = Double(times.valueAtPercentile(50))
        let roundTrips = BenchReport.inRoundTrips(microseconds: median, roundTrip)
        report.add("detect_ms_median", median / 1_000, beside: "until the last node detected it; \(roundTrips)")
        report.add("detect_ms_max", Double(times.max) / 1_000)
        report.add("false_positives", Double(cluster.wrongDeaths), beside: "running nodes that were declared dead")
        report.addYardstick(roundTrip: roundTrip)
        try report.show(isJSON: self.json)
    }
}
