// SPDX-License-Identifier: Apache-2.0
// How fast a node answers a client on its Unix socket.

internal import ArgumentParser
internal import GoferBroke

/// `gofer bench client`
struct BenchClient: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "client",
        abstract: "Measures get and set through the Unix socket of another process.",
        discussion: """
            One client sets and gets 3-byte values under 1,000 keys. It first waits for each answer. It then pipelines: it sends \
            64 requests at once and waits for their answers, as redis-benchmark -P 64 -c 1 does.
            """
    )

    @Option(name: .long, help: "The number of node processes in the cluster, 1 to 64. (default: 1)", transform: ValueInput.count)
    var nodes = 1
    @Option(name: .long, help: "The duration of each of the four measurements, 1 to 60. (default: 2)", transform: ValueInput.count)
    var seconds = 2
    @Flag(name: .long, help: "Print JSON.") var json = false

    private static let keyCount = 1_000

    func run() async throws {
        try BenchCommand.check(self.nodes, 1...64, "--nodes")
        try BenchCommand.check(self.seconds, 1...60, "--seconds")
        let cluster = try await ProcessCluster(count: self.nodes, transport: BenchTransport())
        defer { withExtendedLifetime(cluster) {} }
        let session = try await cluster.session(0)
        let keys = (0..<Self.keyCount).map { DeltaLabel("key:\($0)") }
        let sets = try keys.map { try ClientJSON.encode(Requests.SetValue(group: "bench", key: $0, value: .text("xyz"))) }
        let gets = try keys.map { try ClientJSON.encode(Requests.Get(group: "bench", key: $0)) }
        // A slow machine might not reach every key in the measured time.
        for set in sets { try Self.ask([set], in: session) }

        var report = BenchReport(bench: "client", title: "one client, \(self.nodes) \(self.nodes == 1 ? "node" : "nodes")")
        report.add("nodes", Double(self.nodes))
        report.add("set_us", 1e6 / (try self.rate(of: sets, depth: 1, in: session)), beside: "mean round trip")
        report.add("get_us", 1e6 / (try self.rate(of: gets, depth: 1, in: session)), beside: "mean round trip")
        report.add("pipelined_set_per_s", try self.rate(of: sets, depth: ClientDoor.requestCountMax, in: session))
        report.add("pipelined_get_per_s", try self.rate(of: gets, depth: ClientDoor.requestCountMax, in: session))
        try report.show(isJSON: self.json)
    }

    /// Answers per second, with `depth` requests at a time.
    private func rate(of requests: [[UInt8]], depth: Int, in session: NodeSession) throws(CommandFailure) -> Double {
        let begin = ContinuousClock.now
        var count = 0
        while true {
            try Self.ask((count..<count + depth).map { requests[$0 % requests.count] }, in: session)
            count += depth
            let elapsed = ContinuousClock.now - begin
            if elapsed >= .seconds(self.seconds) { return Double(count) / (elapsed / .seconds(1)) }
        }
    }

    private static func ask(_ requests: [[UInt8]], in session: NodeSession) throws(CommandFailure) {
        for answer in try session.askAll(requests) {
            if let failure = NodeSession.refusal(in: answer) { throw CommandFailure(failure) }
        }
    }
}
