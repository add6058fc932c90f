// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeSimulation
import Testing

@testable import GoferBrokeKit

/// A simulated cluster with a cache on each node, in front of a source whose values are "KEY@VERSION".
final class CacheCluster: Sendable {
    struct Source {
        var version = 1
        var loads = 0
        var delay = Duration.zero
        var fails = false
    }

    struct SourceIsDown: Error {}

    typealias Read = (task: Task<Void, Never>, result: NodePromise<Result<String, GoferBrokeError>>)

    let cluster: SimulatedCluster
    let source = Mutex(Source())
    private let options: CacheOptions
    private let caches = Mutex<[String: ClusterCache<String>]>([:])

    init(nodes: Int, seed: UInt64 = 1, configure: (inout CacheOptions) -> Void = { _ in }) async throws {
        var options = CacheOptions()
        options.timeToLive = .seconds(3600)
        configure(&options)
        self.options = options
        self.cluster = SimulatedCluster(seed: seed)
        for index in 0..<nodes {
            try self.startCache(on: self.cluster.add("n\(index)"))
        }
        try await self.settle()
    }

    var nodes: [SimulatedNode] { self.cluster.nodes }
    var loads: Int { self.source.withLock { $0.loads } }

    func cache(_ index: Int) throws -> ClusterCache<String> {
        try #require(self.caches.withLock { $0["n\(index)"] })
    }

    func startCache(on node: SimulatedNode) throws {
        let cache = try ClusterCache<String>(on: node, name: "test", options: self.options) { key in
            let source = self.source.withLock { source in
                source.loads += 1
                return source
            }
            if source.delay > .zero { try await self.cluster.sleep(for: source.delay) }
            if source.fails { throw SourceIsDown() }
            return "\(key)@\(source.version)"
        }
        self.caches.withLock { $0[node.name] = cache }
    }

    func restart(_ index: Int) throws {
        self.cluster.restart(self.nodes[index])
        try self.startCache(on: self.nodes[index])
    }

    /// Waits until the nodes agree, and then for two rounds of the caches' synchronisation.
    func settle() async throws {
        try #require(try await self.cluster.run(until: { self.cluster.isAgreed }, within: .seconds(120)))
        try await self.cluster.run(for: .seconds(2.5))
    }

    /// Splits the network and waits until each side considers the other dead.
    func split(_ left: [Int], _ right: [Int]) async throws {
        let sides = [left, right].map { $0.map { self.nodes[$0] } }
        self.cluster.split(sides)
        let isSplit: @Sendable () -> Bool = {
            sides.allSatisfy { side in side.allSatisfy { $0.members(matching: .live).count == side.count } }
        }
        try #require(try await self.cluster.run(until: isSplit, within: .seconds(120)))
    }

    /// A key for which these nodes have the greatest scores, in this order.
    func key(ownedBy order: Int..., among count: Int? = nil) throws -> String {
        let members = (0..<(count ?? self.nodes.count)).map { Member(name: "n\($0)", generation: 1) }
        let key = (0..<1000).lazy.map { "key-\($0)" }.first { key in
            members.sorted { $0.score(for: key) > $1.score(for: key) }.map(\.name).starts(with: order.map { "n\($0)" })
        }
        return try #require(key)
    }

    func keys(_ count: Int, ownedBy owner: Int) -> [String] {
        let members = self.nodes.map { Member(name: $0.name, generation: 1) }
        var keys: [String] = []
        for index in 0... where ClusterCache<String>.best(of: members, for: CacheKey(Array("key-\(index)".utf8)))?.name == "n\(owner)" {
            keys.append("key-\(index)")
            if keys.count == count { break }
        }
        return keys
    }

    /// The version that a node reads. Many reads make a local copy almost certain.
    @discardableResult
    func read(_ key: String, on index: Int, times: Int = 1) async throws -> Int? {
        try await self.cluster.run {
            var value = ""
            for _ in 0..<times {
                value = try await self.cache(index).value(for: key)
            }
            return value.split(separator: "@").last.flatMap { Int($0) }
        }
    }

    /// Changes the source, then invalidates.
    @discardableResult
    func change(_ key: String, on index: Int) async throws -> [String] {
        self.source.withLock { $0.version += 1 }
        return try await self.cluster.run { try await self.cache(index).invalidate(key) }
    }

    /// Starts a read that goes on while the cluster runs.
    func startRead(_ key: String, on index: Int) throws -> Read {
        self.startRead(key, in: try self.cache(index))
    }

    func startRead(_ key: String, in cache: ClusterCache<String>) -> Read {
        let result = NodePromise<Result<String, GoferBrokeError>>()
        let task = cache.runtime.spawn {
            do throws(GoferBrokeError) {
                result.fulfill(.success(try await cache.value(for: key)))
            } catch {
                result.fulfill(.failure(error))
            }
        }
        return (task, result)
    }

    /// The value of each read, or the code of its error.
    func finish(_ reads: [Read]) async throws -> [String] {
        try await self.cluster.run {
            var texts: [String] = []
            for read in reads {
                switch await read.result.value() {
                case .success(let value): texts.append(value)
                case .failure(let error): texts.append("\(error.code)")
                case nil: texts.append("no result")
                }
            }
            return texts
        }
    }
}
