// SPDX-License-Identifier: Apache-2.0
// The bounded queue of runs of one handler.

internal import GoferBrokeConfiguration
internal import Logging

/// Starts the runs of one handler in order, a bounded number at a time, and logs those that fail or are dropped.
actor ScriptQueue {
    typealias Outcome = Result<ScriptRun.Output, ScriptFailure>

    /// A submitted run.
    struct Ticket: Sendable {
        fileprivate let number: UInt64
        fileprivate let outcomes: AsyncStream<Outcome>

        /// Waits for the end of the run. It is nil if the task was cancelled or the run was abandoned.
        var outcome: Outcome? {
            get async { await self.outcomes.first { _ in true } }
        }
    }

    private struct Job {
        let number: UInt64
        var event: ScriptEvent
        let reply: AsyncStream<Outcome>.Continuation
    }

    /// The most bytes of input that may wait.
    private static let waitingSizeMax = 16 << 20

    private let command: String
    private let width: Int
    private let limits: NodeConfiguration.Scripts
    private let environment: ScriptEnvironment
    private let logger: Logger
    private var waiting: [Job] = []
    private var waitingSize = 0
    private var running: [UInt64: Task<Void, Never>] = [:]
    private var lastNumber: UInt64 = 0
    private var droppedCount = 0
    private var isStopped = false

    /// Creates a queue in which `width` scripts can run at the same time.
    init(command: String, width: Int, limits: NodeConfiguration.Scripts, environment: ScriptEnvironment, logger: Logger) {
        self.command = command
        self.width = width
        self.limits = limits
        self.environment = environment
        self.logger = logger
    }

    /// Adds a run, or drops it if the queue is full.
    ///
    /// - Parameter isPaced: The caller waits for each run before it submits the next, so the run is never dropped.
    @discardableResult
    func submit(_ event: ScriptEvent, isPaced: Bool = false) -> Ticket {
        let (outcomes, reply) = AsyncStream<Outcome>.makeStream(bufferingPolicy: .bufferingOldest(1))
        self.lastNumber += 1
        let hasRoom = self.waitingSize + event.input.count <= Self.waitingSizeMax
        if self.isStopped {
            reply.finish()
        } else if hasRoom, let last = self.waiting.indices.last, self.waiting[last].event.merge(event) {
            self.waitingSize += event.input.count
            reply.finish()
        } else if isPaced || (hasRoom && self.waiting.count < self.limits.queueLengthMax) {
            self.waiting.append(Job(number: self.lastNumber, event: event, reply: reply))
            self.waitingSize += event.input.count
            self.startWaitingJobs()
        } else {
            let limit = hasRoom ? "MaxHandlerQueueLength = \(self.limits.queueLengthMax)" : "\(Self.waitingSizeMax) bytes"
            if self.droppedCount == 0 {
                self.logger.warning("handler queue is full; dropping events", metadata: ["event": "\(event.kind)", "limit": "\(limit)"])
            }
            self.droppedCount += 1
            reply.yield(.failure(ScriptFailure(description: "the handler's queue is full (\(limit))", isOverload: true)))
        }
        return Ticket(number: self.lastNumber, outcomes: outcomes)
    }

    /// Drops a query that has not started. A running script goes on, because it may be halfway through a change.
    func withdraw(_ ticket: Ticket) {
        guard let index = self.waiting.firstIndex(where: { $0.number == ticket.number }) else { return }
        let job = self.waiting.remove(at: index)
        self.waitingSize -= job.event.input.count
        job.reply.finish()
        self.logger.warning("handler not run; the query ended while it waited", metadata: Self.metadata(job.event))
    }

    /// Drops the waiting runs, and returns when the running scripts have been killed.
    func stop() async {
        self.isStopped = true
        self.droppedCount += self.waiting.count
        for job in self.waiting {
            job.reply.finish()
        }
        self.waiting = []
        self.logDropped()
        for task in self.running.values {
            task.cancel()
        }
        for task in self.running.values {
            await task.value
        }
    }

    private func startWaitingJobs() {
        while self.running.count < self.width, !self.waiting.isEmpty {
            let job = self.waiting.removeFirst()
            self.waitingSize -= job.event.input.count
            self.running[job.number] = Task { await self.run(job) }
        }
        if self.waiting.isEmpty { self.logDropped() }
    }

    private func run(_ job: Job) async {
        var outcome = await ScriptRun.output(
            of: self.command,
            environment: self.environment.variables(for: job.event),
            input: job.event.input,
            timeout: self.limits.timeout,
            outputSizeMax: self.limits.outputSizeMax
        )
        if job.event.kind == "query", case .success(let output) = outcome, output.isTruncated {
            let reason = "the script printed more than \(self.limits.outputSizeMax) bytes (MaxHandlerOutputSize)"
            outcome = .failure(ScriptFailure(description: reason))
        }
        var metadata = Self.metadata(job.event)
        switch outcome {
        case .success(let output):
            metadata["output"] = "\(String(decoding: output.bytes.suffix(1_024), as: UTF8.self))"
            self.logger.debug("handler finished", metadata: metadata)
        case .failure(let failure):
            metadata["error"] = "\(failure)"
            self.logger.warning("handler failed", metadata: metadata)
        }
        job.reply.yield(outcome)
        self.running[job.number] = nil
        self.startWaitingJobs()
    }

    private func logDropped() {
        guard self.droppedCount > 0 else { return }
        self.logger.warning("handler missed events", metadata: ["count": "\(self.droppedCount)"])
        self.droppedCount = 0
    }

    private static func metadata(_ event: ScriptEvent) -> Logger.Metadata {
        var metadata: Logger.Metadata = ["event": "\(event.kind)"]
        let name = event.serfVariables["USER_EVENT"] ?? event.serfVariables["QUERY_NAME"] ?? event.ownVariables["CHANGE_GROUP"]
        metadata["name"] = name.map { .string($0) }
        return metadata
    }
}
