// SPDX-License-Identifier: Apache-2.0
// How many changes of one node others can follow.

internal import ArgumentParser
internal import CGoferBrokeBench
internal import GoferBroke
internal import Histogram

/// `gofer bench throughput`
struct BenchThroughput: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "throughput",
        abstract: "Measures how many changes a second reach other nodes.",
        discussion: """
            One node changes its keys in turn, as fast as it accepts changes. Two nodes run in separate processes, and more nodes \
            share one. Only values that arrive at another node count; a slow node skips to the newest. Values have 16 bytes. The \
            lag is measured by an application that watches up to 256 evenly spread keys.
            """
    )

    @Option(name: .long, help: "The duration in seconds, 1 to 3600. (default: 10)", transform: ValueInput.seconds)
    var seconds = 10
    @Option(name: .long, help: "How many keys are changed in turn, 1 to 999000. (default: 100000)", transform: ValueInput.count)
    var keys = 100_000
    @Option(name: .long, help: "The number of nodes, the writer included, 2 to 64. (default: 2)", transform: ValueInput.count)
    var nodes = 2
    @Option(
        name: .long,
        help: "Changes a second, 0 to 10000000. 0 means as many as the node accepts. (default: 0)",
        transform: ValueInput.count
    )
    var rate = 0
    @Flag(name: .long, help: "Cut a link of a random node each second.") var cutLinks = false
    @Flag(name: .long, help: BenchTransport.help) var tls = false
    @Flag(name: .long, help: "Print JSON.") var json = false

    /// Until everybody is linked and the first keys have come.
    static let warmUp = Duration.seconds(2)

    func run() async throws {
        try BenchCommand.check(self.seconds, 1...3_600, "--seconds")
        try BenchCommand.check(self.keys, 1...999_000, "--keys")
        try BenchCommand.check(self.nodes, 2...Int(GB_BENCH_HOSTS_MAX), "--nodes")
        try BenchCommand.check(self.rate, 0...10_000_000, "--rate")
        let roundTrip = gb_bench_rtt_us()
        let temporary = try TemporaryTransport(usesTLS: self.tls)
        defer { temporary.close() }
        let transport = temporary.transport
        let writer = try BenchHost("writer", transport: transport)
        let duration = Duration.seconds(self.seconds)
        let figures = try await ProgressBar(isShown: true).show(during: Self.warmUp + duration) {
            self.nodes == 2 && !self.cutLinks ? try await self.besideAnother(writer, duration) : try await self.among(writer, duration)
        }
        let conditions = (self.rate > 0 ? ", \(self.rate) changes a second" : "") + (self.cutLinks ? ", a link cut each second" : "")
        let title = "\(self.keys) keys changed in turn, \(self.nodes) nodes, \(self.seconds) s\(conditions)"
        var report = BenchReport(bench: "throughput", transport: transport, title: title)
        let updates = figures["updates_per_s", default: 0]
        report.add("updates_per_s", updates, beside: "distinct values, mean of the nodes; \(BenchReport.perRoundTrip(updates, roundTrip))")
        report.add("updates_per_s_min_node", figures["updates_per_s_min_node", default: 0])
        report.add("offered_per_s", figures["offered_per_s", default: 0], beside: "accepted by the writing node")
        report.add("lag_ms_p99", figures["lag_ms_p99"], beside: "from a change until it, or a later one, reaches another node")
        report.add("rss_growth_mb", figures["rss_growth_mb", default: 0], beside: "of all nodes, while it lasted")
        report.addYardstick(roundTrip: roundTrip)
        try report.show(isJSON: self.json)
    }

    /// The other node in a process of its own.
    private func besideAnother(_ writer: BenchHost, _ duration: Duration) async throws -> [String: Double] {
        let hearer = try BenchProcess(["bench", "hearer", "\(writer.port)", "\(self.seconds)"] + writer.transport.childOptions)
        async let offered = writer.write(keys: self.keys, for: duration + Self.warmUp + .seconds(1), rate: self.rate)
        try await Task.sleep(for: Self.warmUp)
        let memory = OwnMemory.kilobytes
        var figures = try await hearer.figures()
        figures["rss_growth_mb", default: 0] += (OwnMemory.kilobytes - memory) / 1_000
        figures["offered_per_s"] = await offered
        return figures
    }

    /// All of them in this process, on one loop.
    private func among(_ writer: BenchHost, _ duration: Duration) async throws -> [String: Double] {
        let others = try (1..<self.nodes).map {
            try BenchHost("n\($0)", seedPort: writer.port, beside: writer, transport: writer.transport)
        }
        async let offered = writer.write(keys: self.keys, for: duration + Self.warmUp + .seconds(1), rate: self.rate)
        _ = HeardUpdates(others, for: Self.warmUp)
        let heard = HeardUpdates(others, for: duration) {
            if self.cutLinks {
                others.randomElement()?.dropLink()
            }
        }
        var figures = heard.figures
        figures["offered_per_s"] = await offered
        return figures
    }
}

/// `gofer bench hearer`: the other process of `gofer bench throughput`.
struct BenchHearer: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "hearer", shouldDisplay: false)

    @Argument var port: UInt16
    @Argument var seconds: Int
    @Option(name: .long) var authority: String?

    func run() async throws {
        let hearer = try BenchHost("hearer", seedPort: self.port, transport: BenchTransport(authority: self.authority))
        _ = HeardUpdates([hearer], for: BenchThroughput.warmUp)
        var report = BenchReport(bench: "hearer")
        for (name, value) in HeardUpdates([hearer], for: .seconds(self.seconds)).figures {
            report.add(name, value)
        }
        try report.show(isJSON: true)
    }
}

extension HeardUpdates {
    /// As `gofer bench throughput` prints them; without a lag where no probe came.
    var figures: [String: Double] {
        var figures = [
            // Rounding can put the mean of equal rates below their minimum.
            "updates_per_s": max(self.perSecond.reduce(0, +) / Double(max(self.perSecond.count, 1)), self.perSecond.min() ?? 0),
            "updates_per_s_min_node": self.perSecond.min() ?? 0,
            "rss_growth_mb": self.growthKilobytes / 1_000,
        ]
        if self.lag.totalCount > 0 {
            figures["lag_ms_p99"] = Double(self.lag.valueAtPercentile(99)) / 1_000
        }
        return figures
    }
}
