// SPDX-License-Identifier: Apache-2.0
// The bounded queue of queries of one handler.

internal import GoferBrokeConfiguration
internal import Logging

/// Starts the queries of one handler in order, a bounded number at a time.
actor QueryQueue {
    typealias Outcome = ScriptRunner.Outcome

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
        let event: ScriptEvent
        let reply: AsyncStream<Outcome>.Continuation
    }

    private let runner: ScriptRunner
    private var waiting: [Job] = []
    private var waitingSize = 0
    private var running: [UInt64: Task<Void, Never>] = [:]
    private var lastNumber: UInt64 = 0
    private var isStopped = false

    init(runner: ScriptRunner) {
        self.runner = runner
    }

    /// Adds a run, or drops it if the queue is full.
    func submit(_ event: ScriptEvent) -> Ticket {
        let (outcomes, reply) = AsyncStream<Outcome>.makeStream(bufferingPolicy: .bufferingOldest(1))
        self.lastNumber += 1
        let (lengthMax, hasRoom) = (self.runner.limits.queueLengthMax, self.waitingSize + event.input.count <= HandlerBacklog.inputSizeMax)
        if self.isStopped {
            reply.finish()
        } else if hasRoom, self.waiting.count < lengthMax {
            self.waiting.append(Job(number: self.lastNumber, event: event, reply: reply))
            self.waitingSize += event.input.count
            self.startWaitingJobs()
        } else {
            let limit = hasRoom ? "MaxHandlerQueueLength = \(lengthMax)" : "\(HandlerBacklog.inputSizeMax) bytes"
            self.runner.refuse(.query, limit: limit)
            reply.yield(.failure(ScriptFailure(reason: "the handler's queue is full (\(limit))", isOverload: true)))
        }
        return Ticket(number: self.lastNumber, outcomes: outcomes)
    }

    /// Drops a query that has not started. A running script is not stopped, because it may be halfway through a change.
    func withdraw(_ ticket: Ticket) {
        guard let index = self.waiting.firstIndex(where: { $0.number == ticket.number }) else { return }
        let job = self.waiting.remove(at: index)
        self.waitingSize -= job.event.input.count
        job.reply.finish()
        self.runner.logger.warning("handler not run; the query ended while it waited", metadata: ScriptRunner.metadata(job.event))
        self.runner.drop(.query, because: "the query ended while it waited")
    }

    /// Drops the waiting runs, and ends the scripts that still run at the deadline.
    func stop(at deadline: ContinuousClock.Instant) async {
        self.isStopped = true
        self.runner.drop(.query, count: self.waiting.count, because: "the node stopped")
        for job in self.waiting {
            job.reply.finish()
        }
        self.waiting = []
        self.runner.logDropped(.query)
        while !self.running.isEmpty, .now < deadline, (try? await Task.sleep(for: .milliseconds(10))) != nil {}
        for task in self.running.values {
            task.cancel()
        }
        for task in self.running.values {
            await task.value
        }
    }

    private func startWaitingJobs() {
        while self.running.count < self.runner.limits.concurrentQueriesMax, !self.waiting.isEmpty {
            let job = self.waiting.removeFirst()
            self.waitingSize -= job.event.input.count
            self.running[job.number] = Task { await self.run(job) }
        }
        if self.waiting.isEmpty { self.runner.logDropped(.query) }
    }

    private func run(_ job: Job) async {
        job.reply.yield(await self.runner.run(job.event))
        self.running[job.number] = nil
        self.startWaitingJobs()
    }
}
