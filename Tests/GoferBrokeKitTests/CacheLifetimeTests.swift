// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeSimulation
import Logging
import Testing

@testable import GoferBrokeKit

@Suite(.cpuBound) struct CacheLifetimeTests {
    @Test func aStopEndsReadsAndFreesTheName() async throws {
        let test = try await CacheCluster(nodes: 2)
        let cache = try test.cache(0)
        try await test.change("k", on: 0)
        test.source.withLock { $0.delay = .seconds(20) }
        let reads = try (test.keys(1, ownedBy: 0) + test.keys(100, ownedBy: 1)).map { try test.startRead($0, on: 0) }
        try await test.cluster.run(for: .seconds(1.5))
        try await test.cluster.run {
            await cache.stop()
            await cache.stop()
        }
        #expect(try await test.finish(reads + [test.startRead("k", on: 0)]) == Array(repeating: "closed", count: 102))
        let error = await #expect(throws: GoferBrokeError.self) { try await test.change("k", on: 0) }
        #expect(error?.code == .closed)
        try await test.settle()
        #expect(test.nodes[1].member(named: "n0")?.tags == [:])
        #expect(test.nodes[1].delta(group: "kit.cache.test", key: "invalidations", from: "n0", lane: .user) == nil)

        // The owner forgets the claims that were not collected.
        try await test.cluster.run(for: .seconds(20))
        #expect(try test.cache(1).state.withLock { $0.claims.isEmpty })

        test.source.withLock { $0.delay = .zero }
        try test.startCache(on: test.nodes[0])
        try await test.cluster.run { await cache.stop() }
        try await test.settle()
        #expect(try await test.read(test.keys(2, ownedBy: 0)[1], on: 1) == 3)
        #expect(try test.cache(0).statistics.loads == 1)
    }

    @Test func aStoppedCacheIsDeallocated() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let node = try cluster.add("a")
        weak var released: ClusterCache<String>?
        do {
            let cache = try ClusterCache<String>(on: node, name: "c") { $0 }
            released = cache
            try await cluster.run {
                _ = try await cache.value(for: "k")
                await cache.stop()
            }
        }
        try await cluster.run(for: .seconds(1))
        #expect(released == nil)
    }

    @Test func aRealNodeExportsTheMetricsUntilTheCacheStops() async throws {
        let logger = Logger(label: "a") { _ in SwiftLogNoOpLogHandler() }
        let node = try GossipNode(configuration: .init(cluster: "cache", name: "a", seeds: []), logger: logger)
        try node.start()
        func lines() throws -> [String] {
            String(decoding: try node.metricsText(), as: UTF8.self).split(separator: "\n").map(String.init)
                .filter { $0.hasPrefix("goferbroke_cache_") }
        }
        let cache = try ClusterCache<String>(on: node, name: "users") { $0 }
        for _ in 0..<2 {
            #expect(try await cache.value(for: "k") == "k")
        }
        let exported = try lines()
        #expect(exported.count == 16)
        #expect(exported.contains("goferbroke_cache_reads_total{name=\"users\"} 2"))
        #expect(exported.contains("goferbroke_cache_loads_total{name=\"users\"} 1"))
        await cache.stop()
        #expect(try lines() == [])
        let next = try ClusterCache<String>(on: node, name: "users") { $0 }
        await node.shutdown()
        await next.stop()
    }
}
