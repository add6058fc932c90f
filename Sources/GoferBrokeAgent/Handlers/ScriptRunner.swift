// SPDX-License-Identifier: Apache-2.0
// Runs one handler's command, and reports its failures and losses in the log, the metrics and the node's problems.

internal import GoferBroke
internal import GoferBrokeConfiguration
internal import Logging

/// The command of one handler, with its counters.
final class ScriptRunner: Sendable {
    typealias Outcome = Result<ScriptRun.Output, ScriptFailure>

    /// The kinds of event that can be dropped.
    enum Sheddable: String, CaseIterable {
        case user, query
    }

    private struct Counts {
        var runs = 0
        var failures = 0
        var waiting = 0
        var dropped: [Sheddable: Int] = [:]
        /// The drops since the queue was last empty.
        var unlogged: [Sheddable: Int] = [:]
    }

    /// How long a problem stays after the last failure or loss.
    private static let quietTime = Duration.seconds(300)

    let limits: NodeConfiguration.Scripts
    let logger: Logger
    /// Reports have the handler's position instead of its command, which can contain credentials.
    private let position: Int
    private let command: String
    private let environment: ScriptEnvironment
    private let runtime: (any NodeRuntime)?
    private let counts = Mutex(Counts())

    init(command: String, position: Int, node: GossipNode, environment: ScriptEnvironment, logger: Logger) {
        var logger = logger
        logger[metadataKey: "handler"] = "\(position)"
        (self.command, self.position, self.environment, self.logger) = (command, position, environment, logger)
        (self.limits, self.runtime) = (node.nodeConfiguration.scripts, node.runtime)
    }

    /// Cancelling the task ends the script.
    func run(_ event: ScriptEvent) async -> Outcome {
        var outcome = await ScriptRun.output(
            of: self.command,
            environment: self.environment.variables(for: event),
            input: event.input,
            timeout: self.limits.timeout,
            outputSizeMax: self.limits.outputSizeMax
        )
        if event.kind == "query", case .success(let output) = outcome, output.isTruncated {
            let reason = "the script printed more than \(self.limits.outputSizeMax) bytes (MaxHandlerOutputSize)"
            outcome = .failure(ScriptFailure(reason: reason))
        }
        self.counts.withLock { $0.runs += 1 }
        var metadata = Self.metadata(event)
        switch outcome {
        case .success(let output):
            metadata["output"] = "\(String(decoding: output.bytes.suffix(1_024), as: UTF8.self))"
            self.logger.debug("handler finished", metadata: metadata)
        case .failure(let failure):
            metadata["error"] = "\(failure)"
            self.logger.warning("handler failed", metadata: metadata)
            self.counts.withLock { $0.failures += 1 }
            // Every member can read problems, so the script's output stays in the log.
            self.runtime?.report(
                Problem.Code(rawValue: "handler_failed"),
                message: "a handler's script failed",
                detail: "handler \(self.position), event \(event.kind): \(failure.reason)",
                advice: "search the node's log for \"handler failed\", and correct the script",
                quietTime: Self.quietTime
            )
        }
        return outcome
    }

    /// Records that the script will not run for some events.
    func drop(_ kind: Sheddable, count: Int = 1, because reason: String) {
        guard count > 0 else { return }
        self.counts.withLock {
            $0.dropped[kind, default: 0] += count
            $0.unlogged[kind, default: 0] += count
        }
        self.runtime?.report(
            Problem.Code(rawValue: "handler_events_dropped"),
            message: "a handler missed user events or queries",
            detail: "handler \(self.position), event \(kind.rawValue): \(reason)",
            advice: "make the script faster, send fewer events, or raise MaxHandlerQueueLength",
            quietTime: Self.quietTime
        )
    }

    /// Records an event that a full queue refused.
    func refuse(_ kind: Sheddable, limit: String) {
        if self.counts.withLock({ $0.unlogged[kind] == nil }) {
            self.logger.warning("handler queue is full; dropping events", metadata: ["event": "\(kind.rawValue)", "limit": "\(limit)"])
        }
        self.drop(kind, because: "the queue is full, \(limit)")
    }

    /// Logs the number of drops since the last call.
    func logDropped(_ kind: Sheddable) {
        guard let count = self.counts.withLock({ $0.unlogged.removeValue(forKey: kind) }) else { return }
        self.logger.warning("handler missed events", metadata: ["count": "\(count)", "event": "\(kind.rawValue)"])
    }

    func setWaitingCount(_ count: Int) {
        self.counts.withLock { $0.waiting = count }
    }

    var metrics: [MetricFamily] {
        let (counts, handler) = (self.counts.withLock { $0 }, "\(self.position)")
        func family(_ name: String, _ kind: MetricFamily.Kind, _ help: String, _ value: Int) -> MetricFamily {
            MetricFamily(name: name, kind: kind, help: help, samples: [.init(Double(value), labels: ["handler": handler])])
        }
        let dropped = Sheddable.allCases.map {
            MetricFamily.Sample(Double(counts.dropped[$0] ?? 0), labels: ["handler": handler, "kind": $0.rawValue])
        }
        return [
            family("script_runs", .counter, "Runs of a handler's script that have ended.", counts.runs),
            family("script_failures", .counter, "Runs that failed, timed out or could not start.", counts.failures),
            family("script_events_waiting", .gauge, "Members, instances, keys and user events that wait for a handler.", counts.waiting),
            MetricFamily(
                name: "script_events_dropped",
                kind: .counter,
                help: "User events and queries that were missed.",
                samples: dropped
            ),
        ]
    }

    static func metadata(_ event: ScriptEvent) -> Logger.Metadata {
        var metadata: Logger.Metadata = ["event": "\(event.kind)"]
        let name = event.serfVariables["USER_EVENT"] ?? event.serfVariables["QUERY_NAME"] ?? event.ownVariables["CHANGE_GROUP"]
        metadata["name"] = name.map { .string($0) }
        return metadata
    }
}
