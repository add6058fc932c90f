// SPDX-License-Identifier: Apache-2.0
// The stream of gained and lost shards.

public import GoferBroke
internal import ServiceLifecycle

/// A change of the shards that this node owns. It has either gains and promotions, or losses and demotions. Each list is ascending.
public struct ShardChange: Sendable, Hashable {
    /// The shards to start.
    public internal(set) var gained: [Int] = []
    /// The shards to stop. They are released when you ask for the next change.
    public internal(set) var lost: [Int] = []
    /// The shards of which this node becomes the primary, including those that it gains as the primary.
    public internal(set) var promoted: [Int] = []
    /// The shards of which this node stops being the primary, including lost ones. The role is released like a lost shard.
    public internal(set) var demoted: [Int] = []
    /// The gained or promoted shards whose handoff reached a time limit. The old owner may still be active.
    public internal(set) var timedOut: [Int] = []
    /// The lost shards that a newer owner had meanwhile, for example during a partition or a pause of this process. What this node has
    /// in memory for them may be out of date, so do not save it over that owner's data.
    public internal(set) var takenOver: [Int] = []
    /// The lost shards that any other member had meanwhile, including those of which this node is the newer owner.
    var revokedCount = 0

    /// Adds what the announcement of this entry will change.
    mutating func add(_ entry: ShardLedger.Entry, of shard: Int) {
        if entry.announced == .unowned { self.gained.append(shard) }
        if entry.granted == .unowned { self.lost.append(shard) }
        if entry.granted == .primary { self.promoted.append(shard) }
        if entry.announced == .primary { self.demoted.append(shard) }
        if entry.hasGain, entry.isForced { self.timedOut.append(shard) }
        if entry.isRevoked { self.revokedCount += 1 }
        if entry.isTakenOver { self.takenOver.append(shard) }
    }
}

/// The changes of the shards that this node owns; see ``Shards/changes``.
public struct ShardChanges: AsyncSequence, Sendable {
    /// One change.
    public typealias Element = ShardChange

    let shards: Shards

    /// Makes an iterator. It continues where an earlier one stopped, and only one may be in use at a time.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(self.shards)
    }

    /// Iterates over the changes. Dropping it releases no shard.
    public final class AsyncIterator: AsyncIteratorProtocol {
        private let shards: Shards
        private var isConsumer = false
        private var hasLogged = false

        fileprivate init(_ shards: Shards) {
            self.shards = shards
        }

        deinit {
            guard self.isConsumer else { return }
            // Otherwise another loop may continue.
            if Task.isCancelled || Task.isShuttingDownGracefully { self.logUnreleased() }
            self.shards.state.withLock { $0.hasConsumer = false }
        }

        func logUnreleased() {
            guard !exchange(&self.hasLogged, with: true) else { return }
            self.shards.logUnreleased()
        }

        /// Releases the losses of the previous change, and waits for the next one.
        ///
        /// - Returns: Nil if the task is cancelled, or after the last shards were reported as lost.
        /// - Throws: ``/GoferBroke/GoferBrokeError``: `busy` if another iterator is in use.
        public func next() async throws(GoferBrokeError) -> ShardChange? {
            if !self.isConsumer { try self.shards.becomeConsumer() }
            self.isConsumer = true
            let change = await self.shards.handingOverAtShutdown { await self.shards.nextChange() }
            if change == nil { self.logUnreleased() }
            return change
        }
    }
}

extension Shards {
    /// Only one loop may start and stop the shards.
    func becomeConsumer() throws(GoferBrokeError) {
        guard self.state.withLock({ exchange(&$0.hasConsumer, with: true) }) else { return }
        let reason = "another loop is already reading them; call `run` or read `changes` in one task only"
        throw GoferBrokeError(code: .busy, operation: "read shard changes", reason: reason)
    }

    /// Runs `body`, and begins the handover if the calling service is shut down gracefully.
    func handingOverAtShutdown<Value>(_ body: () async -> Value) async -> Value {
        await withGracefulShutdownHandler {
            await body()
        } onGracefulShutdown: {
            self.reduceParticipation(to: .routingOnly)
            // A simulated node waits before its leave only for code that the shutdown wakes.
            self.signals.consumer.raise()
        }
    }
}
