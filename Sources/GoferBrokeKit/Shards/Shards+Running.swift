// SPDX-License-Identifier: Apache-2.0
// Runs the application's start and stop for each shard on its own.

public import GoferBroke

/// A shard that this node must start; see ``Shards/run(start:stop:)``.
public struct ShardStart: Sendable, Hashable {
    /// The shard's number, from 0.
    public let shard: Int
    /// The ``Shards/epoch(of:)`` of this ownership.
    public let epoch: UInt64
    /// The role that begins. With one replica, it is always `primary`.
    public let role: Shards.Role
    /// The shard already runs here as a replica, and becomes the primary.
    public let isPromotion: Bool
    /// The handoff reached a time limit, so the old owner may still be active.
    public let isTimedOut: Bool

    init(_ shard: Int, _ entry: ShardLedger.Entry, isPromotion: Bool) {
        self.shard = shard
        self.epoch = entry.announcedEpoch
        self.role = entry.announced == .primary ? .primary : .replica
        self.isPromotion = isPromotion
        self.isTimedOut = entry.isForced
    }
}

/// A shard that this node must stop; see ``Shards/run(start:stop:)``.
public struct ShardStop: Sendable, Hashable {
    /// The shard's number, from 0.
    public let shard: Int
    /// The ``Shards/epoch(of:)`` of the ownership that ends.
    public let epoch: UInt64
    /// The role that ends. With one replica, it is always `primary`.
    public let role: Shards.Role
    /// The shard stays here as a replica, and only stops being the primary.
    public let isDemotion: Bool
    /// A newer owner had the shard meanwhile, as in a partition, or will not wait for a stop that has kept failing. Do not save this
    /// node's state over that owner's.
    public let isTakenOver: Bool

    init(_ shard: Int, _ entry: ShardLedger.Entry, isTooLate: Bool) {
        self.shard = shard
        self.epoch = entry.announcedEpoch
        self.role = entry.held == .primary ? .primary : .replica
        self.isDemotion = entry.announced == .replica
        self.isTakenOver = entry.isTakenOver || isTooLate
    }
}

extension Shards {
    /// Takes shards, and calls `start` and `stop` for each, until they are handed over. Call it from the `run()` of a service.
    ///
    /// ```swift
    /// try await shards.run { start in
    ///     try await state.load(start.shard, epoch: start.epoch)
    /// } stop: { stop in
    ///     if !stop.isTakenOver { try await state.save(stop.shard, epoch: stop.epoch) }
    ///     await state.drop(stop.shard)
    /// }
    /// ```
    ///
    /// Different shards start and stop concurrently, up to ``Options/concurrencyLimit``. One shard has one call at a time.
    /// Both closures may make requests by key to other shards.
    ///
    /// At a graceful shutdown, and when the node leaves, every shard is stopped. The service may be listed before or after the node.
    /// In a `ServiceGroup` the call returns only once its service is shut down or cancelled. Elsewhere it returns when the node or the
    /// shards have stopped. If the task is cancelled, it hands nothing over, and logs the shards that it still had.
    ///
    /// - Parameters:
    ///   - start: The shard serves requests once this has returned. If it throws, it is called again after 0.1 to 5 s, and the shard's
    ///     requests fail with its error meanwhile. No `stop` follows a `start` that threw. It is cancelled if the shard moves away.
    ///   - stop: It is called when the shard's handlers have returned, and the shard is released once it has returned. If it throws, it
    ///     is called again after 0.1 to 5 s, so keep the state until it is saved. After `handoffTimeout - settleTimeLimit` (25 s) of
    ///     failures, or when the node has left, a last call has ``ShardStop/isTakenOver``, and the shard is reported as unsaved.
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `busy` if another loop reads the changes.
    public func run(
        start: @escaping @Sendable (ShardStart) async throws -> Void,
        stop: @escaping @Sendable (ShardStop) async throws -> Void
    ) async throws(GoferBrokeError) {
        try self.becomeConsumer()
        self.state.withLock { $0.beginCalls() }
        self.signals.review.raise()
        await self.handingOverAtShutdown {
            await self.makeCalls { input in
                switch input {
                case .start(let shard): try await start(shard)
                case .stop(let shard): try await stop(shard)
                }
            }
        }
        self.logUnreleased()
        self.update { $0.endCalls(now: $1) }
        await ServiceTurn.wait()
    }

    private typealias Application = @Sendable (ShardScheduler.Call.Input) async throws -> Void

    private func makeCalls(to application: @escaping Application) async {
        await withDiscardingTaskGroup { group in
            while !Task.isCancelled {
                let (plan, isOver) = self.update { state, now in (state.planCalls(now: now), state.isLoopOver(now: now)) }
                if plan.change.revokedCount > 0 { self.reportTakeover(of: plan.change.revokedCount) }
                for cancellation in plan.cancellations { cancellation.fulfill(()) }
                for call in plan.calls {
                    group.addTask { self.end(call, with: await self.make(call, to: application)) }
                }
                if isOver { return }
                await self.waitForWork(until: plan.due)
            }
        }
    }

    private func waitForWork(until due: Duration?) async {
        if let due {
            _ = await self.runtime.withTimeout(max(due - self.runtime.now, .zero)) { await self.signals.consumer.wait() }
        } else {
            _ = await self.signals.consumer.wait()
        }
    }

    /// Waits for the closure even after its cancellation, because the shard must not be released while it runs.
    private func make(_ call: ShardScheduler.Call, to application: @escaping Application) async -> ShardScheduler.Outcome {
        await withTaskGroup(of: ShardScheduler.Outcome?.self) { group in
            group.addTask {
                do {
                    try await ShardCaller(call, of: self).run { try await application(call.input) }
                    return .returned
                } catch {
                    return Task.isCancelled ? .cancelled : .failed(cause: StartFailure.cause(of: error))
                }
            }
            group.addTask {
                await call.cancellation.value()
                return nil
            }
            for await outcome in group {
                group.cancelAll()
                if let outcome { return outcome }
            }
            return .cancelled
        }
    }

    private func end(_ call: ShardScheduler.Call, with outcome: ShardScheduler.Outcome) {
        let (verdict, needsReview) = self.update { state, now in
            let verdict = state.end(call, with: outcome, now: now)
            return (verdict, state.scheduler.isIdle || state.handoff.ledger.entries[call.shard].wait != nil)
        }
        self.report(outcome, of: call, verdict: verdict)
        self.signals.consumer.raise()
        // A review walks all shards, so it does not follow each call.
        if needsReview { self.signals.review.raise() }
    }
}
