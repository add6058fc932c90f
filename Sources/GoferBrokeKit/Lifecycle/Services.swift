// SPDX-License-Identifier: Apache-2.0
// The parts of the Kit as services of a ServiceGroup.

internal import GoferBroke
public import ServiceLifecycle

extension BalancedServer: Service {
    /// Lasts until a graceful shutdown, and then drains for at most 30 s. List the server before or after its node.
    ///
    /// It keeps serving until the node stops. The call returns at once when it is cancelled, and outside a group when the node stops.
    public func run() async throws {
        await ServiceTurn.run(on: self.runtime) { await self.drainForShutdown(timeout: .seconds(30)) }
    }
}

extension ClusterCache: Service {
    /// Lasts until a graceful shutdown, and then finishes its loads for other members, for at most 3 s. List the cache before or after
    /// its node.
    ///
    /// It can be read until the node stops. The call returns at once when it is cancelled, and outside a group when the node stops.
    public func run() async throws {
        await ServiceTurn.run(on: self.runtime) { await self.drain() }
    }
}

extension FileStore: Service {
    /// Lasts until a graceful shutdown, and then waits at most 5 s for the members that still need its files. List the store before or
    /// after its node.
    ///
    /// It can be used until the node stops. The call returns at once when it is cancelled, and outside a group when the node stops.
    public func run() async throws {
        await ServiceTurn.run(on: self.runtime) { await self.handOver() }
    }
}

extension Shards {
    /// Takes shards, and calls `apply` for each change, until they are handed over. Prefer ``run(start:stop:)``.
    ///
    /// The shards of a change wait for each other. So `apply` must not throw for one shard, or make a request by key.
    ///
    /// ```swift
    /// func run() async throws {
    ///     try await shards.run { change in
    ///         for shard in change.lost { await stop(shard, save: !change.takenOver.contains(shard)) }
    ///         for shard in change.gained { try await start(shard) }
    ///     }
    /// }
    /// ```
    ///
    /// The lost shards are released when `apply` returns. At a graceful shutdown, and when the node leaves, `apply` gets all shards
    /// as lost. The service may be listed before or after the node, and requests by key keep working until the node stops.
    ///
    /// In a `ServiceGroup` it returns only once its service is shut down or cancelled. Elsewhere it returns when the node or the shards
    /// have stopped. If the task is cancelled or `apply` throws, it hands nothing over, and logs the shards that it still had.
    ///
    /// - Throws: What `apply` throws; ``/GoferBroke/GoferBrokeError`` with the code `busy` if another loop reads the changes.
    public func run(isolation: isolated (any Actor)? = #isolation, _ apply: (ShardChange) async throws -> Void) async throws {
        let changes = self.changes.makeAsyncIterator()
        while let change = try await changes.next() {
            do {
                try await apply(change)
            } catch {
                changes.logUnreleased()
                throw error
            }
        }
        await ServiceTurn.wait()
    }
}
