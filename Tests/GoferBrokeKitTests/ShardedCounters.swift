// SPDX-License-Identifier: Apache-2.0
// An application on `Shards.run(start:stop:)`, for real and simulated nodes. Tests choose what its loads and saves do.

import GoferBroke
import GoferBrokeKit
import GoferBrokeSimulation
import ServiceLifecycle
import Testing

/// Each shard has one count, which is in memory from its start to its stop.
final class ShardedCounters: Sendable {
    struct DatabaseDown: Error, CustomStringConvertible {
        var description = "the database is down"
    }

    struct Hooks: Sendable {
        var start: @Sendable (Process, ShardStart) async throws -> Void = { _, _ in }
        var stop: @Sendable (Process, ShardStop) async throws -> Void = { _, _ in }
    }

    final class Process: Service {
        let name: String
        let shards: Shards
        let runtime: any NodeRuntime
        let counts = Mutex([Int: Int]())
        private let application: ShardedCounters

        fileprivate init(on node: any ClusterNode, of application: ShardedCounters) throws {
            self.name = node.name
            self.shards = try Shards(on: node, options: application.options)
            self.runtime = try node.requireRuntime(for: "count")
            self.application = application
        }

        func run() async throws {
            try self.shards.serve(ShardedCounters.add) { key, amount in
                let shard = self.shards.shard(of: key)
                return try #require(
                    self.counts.withLock { counts in
                        counts[shard]? += amount
                        return counts[shard]
                    }
                )
            }
            try await self.shards.run { start in
                try await self.application.hooks.withLock { $0 }.start(self, start)
                let count = self.application.database.withLock { $0[start.shard, default: 0] }
                self.counts.withLock { $0[start.shard] = count }
                self.application.starts.withLock { $0.append((self.name, start)) }
            } stop: { stop in
                let count = self.counts.withLock { $0[stop.shard] }
                #expect(count != nil, "a shard that has not started is stopped")
                try await self.application.hooks.withLock { $0 }.stop(self, stop)
                if stop.role == .primary, !stop.isTakenOver { self.application.database.withLock { $0[stop.shard] = count } }
                if !stop.isDemotion { self.counts.withLock { $0[stop.shard] = nil } }
                self.application.stops.withLock { $0.append((self.name, stop)) }
            }
        }

        @discardableResult
        func add(_ amount: Int, to shard: Int, timeout: Duration = .seconds(10)) async throws(GoferBrokeError) -> Int {
            let key = (0...).lazy.map { "k\($0)" }.first { self.shards.shard(of: $0) == shard } ?? ""
            return try await self.shards.request(ShardedCounters.add, key: key, amount, timeout: timeout)
        }

        func waitIgnoringCancellation(for body: @escaping @Sendable () async -> Void) async {
            await self.runtime.spawn(body).value
        }

        /// The outcome of one request to each shard.
        func addToAll(_ amount: Int) async -> [Result<Int, GoferBrokeError>] {
            await withTaskGroup(of: (Int, Result<Int, GoferBrokeError>).self) { group in
                for shard in 0..<self.shards.options.count {
                    group.addTask {
                        do throws(GoferBrokeError) {
                            return (shard, .success(try await self.add(amount, to: shard)))
                        } catch {
                            return (shard, .failure(error))
                        }
                    }
                }
                return await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }.map(\.1)
            }
        }
    }

    static let add = RequestKey<Int, Int>("add")

    let options: Shards.Options
    let hooks = Mutex(Hooks())
    let database = Mutex([Int: Int]())
    /// The calls that have succeeded, in their order.
    let starts = Mutex([(node: String, call: ShardStart)]())
    let stops = Mutex([(node: String, call: ShardStop)]())
    private let processes = Mutex([String: Process]())

    init(_ options: Shards.Options) {
        self.options = options
    }

    /// A process that is never run makes requests without getting shards.
    func process(on node: any ClusterNode) throws -> Process {
        let process = try Process(on: node, of: self)
        self.processes.withLock { $0[node.name] = process }
        return process
    }

    func process(_ node: SimulatedNode) throws -> Process {
        try #require(self.processes.withLock { $0[node.name] })
    }

    func add(_ names: [String], to cluster: SimulatedCluster) throws -> [SimulatedNode] {
        try names.map { name in try cluster.addApplication(name) { [try self.process(on: $0)] } }
    }

    func onStart(_ hook: @escaping @Sendable (Process, ShardStart) async throws -> Void) {
        self.hooks.withLock { $0.start = hook }
    }

    func onStop(_ hook: @escaping @Sendable (Process, ShardStop) async throws -> Void) {
        self.hooks.withLock { $0.stop = hook }
    }
}

extension [Result<Int, GoferBrokeError>] {
    var failedShards: [Int] { self.indices.filter { (try? self[$0].get()) == nil } }
    var counts: [Int?] { self.map { try? $0.get() } }
}
