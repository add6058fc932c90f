// SPDX-License-Identifier: Apache-2.0
// The scenarios by name.

/// A scenario that can be run by its name.
public struct Scenario: Sendable {
    /// Its name, as `gofer simulate` takes it.
    public let name: String
    /// One line of what it shows.
    public let summary: String
    /// How many nodes it has unless told otherwise.
    public let defaultNodes: Int
    /// The fewest nodes with which its figures mean something.
    public let leastNodes: Int
    /// Whether ``ScenarioOptions/duration`` is the length of its main part. Others end by themselves, and are watched for that long afterwards.
    public let takesDuration: Bool
    /// Whether it is one of the paper's, and takes keys, limit, order and push of ``ScenarioOptions/extra``.
    public let isOfPaper: Bool
    let body: @Sendable (ScenarioRun) -> Void

    init(
        _ name: String,
        _ summary: String,
        nodes: Int,
        atLeast leastNodes: Int = 2,
        takesDuration: Bool = false,
        isOfPaper: Bool = false,
        _ body: @escaping @Sendable (ScenarioRun) -> Void
    ) {
        self.name = name
        self.summary = summary
        self.defaultNodes = nodes
        self.leastNodes = leastNodes
        self.takesDuration = takesDuration
        self.isOfPaper = isOfPaper
        self.body = body
    }

    /// All of them, in the order in which they are listed.
    public static let all: [Scenario] = [
        .idle, .killedProcess, .silentHost, .freezes, .loss, .lossyMinority, .flipFlop, .massCrash, .rackCrash, .startStorm, .splitHeal,
        .sickAccuser, .ghosts, .linkChurn, .bigJoiner, .regions, .zones, .query, .paperReconciliation, .paperFlowControl, .memberChanges,
        .rackFailure, .slowLink, .detour,
    ]

    /// The scenario with that name; nil if there is none.
    public static func named(_ name: String) -> Scenario? {
        self.all.first { $0.name == name }
    }

    /// Runs it to its end. The same options give the same result, but for the time it takes.
    public func run(_ options: ScenarioOptions) -> ScenarioResult {
        let run = ScenarioRun(options, nodeCount: options.nodes ?? self.defaultNodes)
        run.timeAfterwards = self.takesDuration ? .zero : options.duration ?? .zero
        let clock = ContinuousClock()
        let wall = clock.measure { self.body(run) }
        run.report("payload_bytes", Double(run.bytesSent))
        return ScenarioResult(
            scenario: self.name,
            nodes: run.nodeCount,
            seed: options.seed,
            virtualSeconds: run.virtualSeconds,
            wallSeconds: wall.inSeconds,
            violations: run.violations,
            falseDeathsAtHealthy: run.falseDeaths,
            metrics: run.metrics
        )
    }
}
