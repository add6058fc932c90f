// SPDX-License-Identifier: Apache-2.0
// How fast a node that joins has everything.

internal import ArgumentParser
internal import CGoferBrokeBench
internal import GoferBroke

/// `gofer bench sync`
struct BenchSync: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync",
        abstract: "Measures how long a joining node takes to receive all values.",
        discussion: "One process holds the keys, which have 16 bytes each. A node in another process joins and waits for the last one."
    )

    @Option(name: .long, help: "The number of keys, 2 to 1000000. (default: 100000)", transform: ValueInput.count)
    var keys = 100_000
    @Option(name: .long, help: "Bytes of each value, 8 to 4194304. (default: 100)", transform: ValueInput.count)
    var valueBytes = 100
    @Flag(name: .long, help: BenchTransport.help) var tls = false
    @Flag(name: .long, help: "Print JSON.") var json = false

    func run() async throws {
        try BenchCommand.check(self.keys, 2...1_000_000, "--keys")
        try BenchCommand.check(self.valueBytes, 8...4_194_304, "--value-bytes")
        let roundTrip = gb_bench_rtt_us()
        let temporary = try TemporaryTransport(usesTLS: self.tls)
        defer { temporary.close() }
        let transport = temporary.transport
        let loopback = gb_bench_loopback_gb_s()
        let found = try await self.join(transport)
        let seconds = found["seconds", default: 0]
        let valueBytes = Double((self.keys - 1) * self.valueBytes + Int(GB_BENCH_PROBE_SIZE))
        let bytes = found["bytes", default: 0]
        let overhead = found["growth_bytes", default: 0] - valueBytes - Double(self.keys * Int(GB_BENCH_KEY_SIZE))
        var report = BenchReport(
            bench: "sync",
            transport: transport,
            title: "\(self.keys) values of \(self.valueBytes) bytes, two processes"
        )
        report.add("keys", Double(self.keys))
        let share = loopback > 0 ? "; \(Int(valueBytes / seconds / loopback / 1e7)) % of loopback" : ""
        report.add("seconds", seconds, beside: "from the first dial to the last value")
        report.add("keys_per_s", Double(self.keys) / seconds, beside: BenchReport.perRoundTrip(Double(self.keys) / seconds, roundTrip))
        report.add("mb_s", valueBytes / seconds / 1e6, beside: "values alone\(share)")
        report.add(
            "bytes_on_wire",
            bytes,
            beside:
                "\(self.tls ? "before encryption" : "payload of TCP"), both ways; \(SimulationText.number(bytes / valueBytes)) times the values"
        )
        report.add("peak_rss_mb", found["peak_mb", default: 0], beside: "of the node that joined")
        report.add("overhead_bytes_per_key", overhead / Double(self.keys), beside: "memory that it took, less keys and values")
        report.add("yardstick_loopback_gb_s", loopback, beside: "libuv alone")
        report.addYardstick(roundTrip: roundTrip)
        try report.show(isJSON: self.json)
    }

    /// What the joining process found.
    private func join(_ transport: BenchTransport) async throws -> [String: Double] {
        let progress = ProgressBar(isShown: true)
        defer { progress.end() }
        progress.show(note: "one node sets \(self.keys) keys")
        let holder = try BenchHost("holder", transport: transport)
        // The last one is the probe, which the joiner waits for.
        try holder.fill(keys: self.keys - 1, valueBytes: self.valueBytes)
        progress.show(0.5)
        progress.show(note: "another joins")
        return try await BenchProcess(["bench", "joiner", "\(holder.port)", "\(self.keys)"] + transport.childOptions).figures()
    }
}

/// `gofer bench joiner`: the other process of `gofer bench sync`.
struct BenchJoiner: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "joiner", shouldDisplay: false)

    @Argument var port: UInt16
    @Argument var keys: Int
    @Option(name: .long) var authority: String?

    func run() async throws {
        let transport = BenchTransport(authority: self.authority)
        // Issuing the certificate is not part of the measurement.
        _ = try transport.credentials(for: "joiner")
        let memory = OwnMemory.kilobytes
        let clock = ContinuousClock()
        let begin = clock.now
        let joiner = try BenchHost("joiner", seedPort: self.port, transport: transport)
        guard BenchHost.hear([joiner], within: .seconds(120)) != nil else {
            throw CommandFailure(.failed, .failed, "the last value did not arrive within two minutes")
        }
        let seconds = (clock.now - begin) / .seconds(1)
        let peak = OwnMemory.peakKilobytes
        let growth = OwnMemory.kilobytes - memory
        guard joiner.count(of: "holder") == self.keys else {
            throw CommandFailure(.failed, .failed, "\(joiner.count(of: "holder")) keys came, of \(self.keys)")
        }
        // Counters are up to half a second old.
        try await Task.sleep(for: .milliseconds(600))
        var report = BenchReport(bench: "joiner")
        report.add("seconds", seconds)
        report.add("bytes", Double(joiner.counters.bytes))
        report.add("peak_mb", peak * 1_024 / 1e6)
        report.add("growth_bytes", growth * 1_024)
        try report.show(isJSON: true)
    }
}
