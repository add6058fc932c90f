// SPDX-License-Identifier: Apache-2.0
// Queues spans, sends them in batches, retries, and reports problems.

internal import GoferBroke
internal import NIOCore
internal import Tracing

/// Sends one batch at a time. Any thread may use `queue`; all other state belongs to the event loop.
/// NIO still runs a timer that is cancelled in the turn in which it is due, so a timer first checks that it is still set.
final class OTLPExporter: @unchecked Sendable {
    private static let attemptCountMax = 8
    private static let backoffSecondsMax = 30
    private static let retryAfterSecondsMax = 300

    private struct Queue {
        /// Encoded, because that applies the limits on a span's size.
        var spans: [[UInt8]] = []
        var droppedCount = 0
    }

    private struct Batch {
        let body: ByteBuffer
        let spanCount: Int
        var attemptCount = 0
    }

    private let settings: OTLPSettings
    private let loop: any EventLoop
    private let queue = Mutex(Queue())

    private var resource: SpanAttributes?
    private var runtime: (any NodeRuntime)?
    /// The batch that is being sent or waits for a retry.
    private var batch: Batch?
    private var batchTimer: Scheduled<Void>?
    /// Set during a backoff, which the exit may cut short. It is not set for a wait that the collector asked for.
    private var backoffTimer: Scheduled<Void>?
    /// Why export fails, or nil while it works.
    private var failure: String?
    private var failureTimer: RepeatedTask?
    private var reportedDropCount = 0
    private var isFinishing = false
    private var finished: EventLoopPromise<Int>?

    init(settings: OTLPSettings, loop: any EventLoop) {
        self.settings = settings
        self.loop = loop
    }

    /// Spans wait in the queue until this is called.
    func start(resource: SpanAttributes, runtime: (any NodeRuntime)?) {
        self.loop.execute {
            self.resource = resource
            self.runtime = runtime
            self.plan()
        }
    }

    /// Never waits. A span that finds the queue full is dropped and counted.
    func add(_ span: SpanRecord) {
        let encoded = self.settings.encoding.encode(OTLPMessages.span(span))
        let needsPlan = self.queue.withLock { queue in
            guard queue.spans.count < self.settings.queueSize else {
                queue.droppedCount += 1
                return false
            }
            queue.spans.append(encoded)
            return queue.spans.count == 1 || queue.spans.count == self.settings.batchSize
        }
        if needsPlan { self.loop.execute { self.plan() } }
    }

    /// Sends what is left, until the first failure or the time limit. The result counts all spans that were never exported.
    func finish(within limit: TimeAmount) -> EventLoopFuture<Int> {
        let promise = self.loop.makePromise(of: Int.self)
        self.loop.execute {
            self.isFinishing = true
            self.finished = promise
            self.loop.scheduleTask(in: limit) { self.completeFinish() }
            if self.backoffTimer == nil { self.plan() } else { self.send() }
        }
        return promise.futureResult
    }

    private func completeFinish() {
        let lostCount = self.queue.withLock { $0.droppedCount + $0.spans.count }
        self.finished.take()?.succeed(lostCount + (self.batch?.spanCount ?? 0))
    }

    private func plan() {
        guard self.batch == nil else { return }
        let count = self.queue.withLock { $0.spans.count }
        if count == 0 || self.resource == nil {
            self.completeFinish()
        } else if count >= self.settings.batchSize || self.isFinishing {
            self.beginBatch()
        } else if self.batchTimer == nil {
            self.batchTimer = self.loop.scheduleTask(in: .milliseconds(Int64(self.settings.delayMilliseconds))) {
                if self.batchTimer != nil { self.beginBatch() }
            }
        }
    }

    private func beginBatch() {
        self.batchTimer.take()?.cancel()
        let spans = self.queue.withLock { queue in
            let spans = Array(queue.spans.prefix(self.settings.batchSize))
            queue.spans.removeFirst(spans.count)
            return spans
        }
        let request = OTLPMessages.request(resource: self.resource ?? [:], version: CoreVersion.text, spans: spans)
        self.batch = Batch(body: ByteBuffer(bytes: self.settings.encoding.encode(request)), spanCount: spans.count)
        self.send()
    }

    private func send() {
        self.backoffTimer.take()?.cancel()
        self.batch?.attemptCount += 1
        guard let batch = self.batch else { return }
        OTLPRequest.post(batch.body, settings: self.settings, on: self.loop)
            .whenSuccess { self.handle($0, of: batch) }
    }

    private func handle(_ outcome: OTLPOutcome, of batch: Batch) {
        switch outcome {
        case .accepted(let rejectedCount):
            self.failure = nil
            self.failureTimer.take()?.cancel()
            self.endBatch(droppedCount: min(max(rejectedCount, 0), batch.spanCount))
            self.reportDrops()
            self.plan()
        case .retry(let reason, let seconds) where batch.attemptCount < Self.attemptCountMax && !self.isFinishing:
            // One failure that a retry repairs needs no operator.
            if batch.attemptCount > 1 || seconds ?? 0 > Self.backoffSecondsMax { self.noteFailure(reason) }
            let ceiling = 1000 * min(1 << (batch.attemptCount - 1), Self.backoffSecondsMax)
            let asked = 1000 * min(seconds ?? 0, Self.retryAfterSecondsMax)
            let wait = asked + Int.random(in: ceiling / 2...ceiling)
            let timer = self.loop.scheduleTask(in: .milliseconds(Int64(wait))) {
                if asked > 0 || self.backoffTimer != nil { self.send() }
            }
            if asked == 0 { self.backoffTimer = timer }
        case .retry(let reason, _), .failed(let reason):
            self.endBatch(droppedCount: batch.spanCount)
            guard !self.isFinishing else { return self.completeFinish() }
            self.noteFailure(reason)
            self.plan()
        }
    }

    private func endBatch(droppedCount: Int) {
        self.batch = nil
        self.queue.withLock { $0.droppedCount += droppedCount }
    }

    /// A problem ends when it is no longer reported, so a timer repeats the report until an export succeeds.
    private func noteFailure(_ reason: String) {
        self.failure = reason
        guard self.failureTimer == nil else { return }
        self.failureTimer = self.loop.scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) { _ in
            guard let failure = self.failure else { return }
            let droppedCount = self.queue.withLock { $0.droppedCount }
            self.runtime?.report(
                Problem.Code(rawValue: "otlp_export_failing"),
                message: "cannot export spans to the OpenTelemetry collector",
                detail: "\(self.settings.endpoint.authority): \(failure); spans dropped so far: \(droppedCount)",
                advice: "check the collector, and that OTEL_EXPORTER_OTLP_ENDPOINT has its HTTP port (usually 4318) without /v1/traces",
                quietTime: .seconds(4)
            )
        }
    }

    private func reportDrops() {
        let droppedCount = self.queue.withLock { $0.droppedCount }
        guard droppedCount > self.reportedDropCount else { return }
        self.reportedDropCount = droppedCount
        self.runtime?.report(
            Problem.Code(rawValue: "otlp_spans_dropped"),
            message: "spans were lost because the export queue was full or the collector did not take them",
            detail: "spans dropped so far: \(droppedCount)",
            advice: "Read the collector's log. Sample fewer traces with OTEL_TRACES_SAMPLER, or raise OTEL_BSP_MAX_QUEUE_SIZE.",
            quietTime: .seconds(60)
        )
    }
}
