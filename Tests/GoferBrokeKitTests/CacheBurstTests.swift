// SPDX-License-Identifier: Apache-2.0

import Foundation
import GoferBroke
import GoferBrokeSimulation
import Testing

@testable import GoferBrokeKit

private let isLong = ProcessInfo.processInfo.environment["GB_TEST_LONG"] != nil
private let seeds: [UInt64] = isLong ? [1, 2, 3, 4, 5] : [1]

@Suite(.cpuBound) struct CacheBurstTests {
    private let echo = RequestKey<Int, Int>("echo")

    /// Sends plain requests between all nodes while the cluster runs. Any failure fails the test.
    private func sendPlainRequests(in test: CacheCluster, for time: Duration) async throws {
        for node in test.nodes {
            try node.serve(self.echo) { number, _ in number }
        }
        try await test.cluster.run {
            for round in 0..<10 {
                for (index, node) in test.nodes.enumerated() {
                    let answer = try await node.request(self.echo, round, to: "n\((index + 1) % test.nodes.count)")
                    #expect(answer == round)
                }
                try await test.cluster.sleep(for: time / 10)
            }
        }
    }

    @Test(arguments: seeds)
    func threeColdNodesLoadEachOf2400KeysOnce(seed: UInt64) async throws {
        let test = try await CacheCluster(nodes: 3, seed: seed) { $0 = CacheOptions() }
        test.source.withLock { $0.delay = .seconds(0.8) }
        let start = test.cluster.now
        let reads = try (0..<7200).map { try test.startRead("k\($0 / 3)", on: $0 % 3) }
        try await self.sendPlainRequests(in: test, for: .seconds(0.8))
        #expect(try await test.finish(reads) == (0..<7200).map { "k\($0 / 3)@1" })
        print("cache: 2,400 cold keys on each of 3 nodes: \(test.loads) loads in \(test.cluster.now - start)")
        #expect(test.loads == 2400)
        #expect(test.cluster.now - start < .seconds(1.6))
        #expect(try (0..<3).allSatisfy { try test.cache($0).statistics.ownerFailures == 0 })
        #expect(!test.cluster.trace.contains { $0.contains("has the problem") })
    }

    @Test(.enabled(if: isLong, "runs in scripts/test long"))
    func manyReadersLeaveRoomAtOneOwner() async throws {
        let test = try await CacheCluster(nodes: 20)
        let keys = test.keys(100, ownedBy: 0)
        test.source.withLock { $0.delay = .seconds(3) }
        let reads = try (1..<20).flatMap { node in try keys.map { try test.startRead($0, on: node) } }
        try await self.sendPlainRequests(in: test, for: .seconds(3))
        #expect(try await test.finish(reads).allSatisfy { $0.hasSuffix("@1") })
        #expect(test.loads == 100)
    }

    @Test(.enabled(if: isLong, "runs in scripts/test long"))
    func theCachesOfANodeShareOneBudget() async throws {
        let test = try await CacheCluster(nodes: 2)
        let (keys, loads) = (test.keys(70, ownedBy: 1), Mutex(0))
        let caches = try (0..<20).map { index in
            try test.nodes.map { node in
                try ClusterCache<String>(on: node, name: "c\(index)") { key in
                    loads.withLock { $0 += 1 }
                    try await test.cluster.sleep(for: .seconds(1))
                    return key
                }
            }[0]
        }
        try await test.settle()
        let reads = caches.flatMap { cache in keys.map { test.startRead($0, in: cache) } }
        try await self.sendPlainRequests(in: test, for: .seconds(1))
        #expect(try await test.finish(reads) == caches.flatMap { _ in keys })
        #expect(loads.withLock { $0 } == 1400)
        #expect(caches.allSatisfy { $0.statistics.deferredFetches == 0 })
    }

    @Test(.enabled(if: isLong, "runs in scripts/test long"))
    func aBurstOfInvalidationsLeavesRoomForPlainRequests() async throws {
        let test = try await CacheCluster(nodes: 2)
        let (cache, confirmed) = (try test.cache(0), Mutex(0))
        test.cluster.freeze(test.nodes[1], for: .seconds(0.5))
        for key in 0..<1500 {
            cache.runtime.spawn { if (try? await cache.invalidate("k\(key)")) == ["n0", "n1"] { confirmed.withLock { $0 += 1 } } }
        }
        try await self.sendPlainRequests(in: test, for: .seconds(3))
        #expect(confirmed.withLock { $0 } == 1500)
    }

    /// The long run moves more bytes than the node's budget has, and more than the owner can keep.
    @Test func largeValuesArriveInPieces() async throws {
        let test = try await CacheCluster(nodes: 2)
        let (keys, loads) = (test.keys(isLong ? 40 : 2, ownedBy: 1), Mutex(0))
        let value: @Sendable (String) -> String = { String(repeating: $0 + ".", count: 3_000_000 / ($0.count + 1)) }
        let caches = try test.nodes.map { node in
            try ClusterCache<String>(on: node, name: "large") { key in
                loads.withLock { $0 += 1 }
                try await test.cluster.sleep(for: .seconds(0.1))
                return value(key)
            }
        }
        try await test.settle()
        let isRight = try await test.finish(keys.map { test.startRead($0, in: caches[0]) }) == keys.map(value)
        #expect(isRight)
        #expect(loads.withLock { $0 } == keys.count)
        #expect(caches[0].statistics.deferredFetches == 0)
        #expect(caches[1].state.withLock { $0.claims.isEmpty })
    }

    /// Most of these reads have no open request when their load ends, and the owner keeps neither a failure nor an expired value.
    @Test(arguments: [true, false])
    func queuedReadsGetResultsThatAreNotCached(fails: Bool) async throws {
        let test = try await CacheCluster(nodes: 2) { $0.timeToLive = .seconds(1) }
        let keys = test.keys(100, ownedBy: 1)
        test.source.withLock { ($0.delay, $0.fails) = (.seconds(2.5), fails) }
        #expect(try await test.finish(keys.map { try test.startRead($0, on: 0) }) == keys.map { fails ? "handler-failed" : "\($0)@1" })
        #expect(test.loads == 100)
    }

    @Test func readersQueueForAFullOwner() async throws {
        let test = try await CacheCluster(nodes: 3) { $0.concurrentLoadLimit = 8 }
        let keys = test.keys(16, ownedBy: 2)
        test.source.withLock { $0.delay = .seconds(1) }
        let reads = try keys.enumerated().map { try test.startRead($1, on: $0 % 2) }
        try await test.cluster.run(for: .seconds(0.5))
        #expect(test.loads == 4)
        #expect(try await test.finish(reads) == keys.map { "\($0)@1" })
        #expect(try [test.loads, test.cache(2).statistics.loads] == [16, 16] as [Int])
    }

    @Test func aReadBeyondTheBoundOrTheTimeLimitIsRefusedAndReported() async throws {
        let test = try await CacheCluster(nodes: 2) { ($0.concurrentLoadLimit, $0.loadTimeout) = (3, .seconds(3)) }
        test.source.withLock { $0.delay = .seconds(2) }
        let keys = test.keys(4, ownedBy: 1)
        let results = try await test.finish(keys.map { try test.startRead($0, on: 0) })
        #expect(results.count { $0.hasSuffix("@1") } == 2)
        #expect(results.count { $0 == "overloaded" } == 2)
        #expect(try [test.cache(0).statistics.loads, test.cache(0).statistics.refusedReads] == [0, 2] as [Int])
        #expect(test.cluster.trace.contains { $0.contains("n0 has the problem cache_overloaded") })
    }

    /// Both owners have as many loads for the other member as they admit, and each of those reads a key of the other member.
    @Test func loadersThatReadOtherKeysDoNotWaitForEachOther() async throws {
        let test = try await CacheCluster(nodes: 2)
        let keys = (0..<2).map { test.keys(200, ownedBy: $0) }
        let inner = Dictionary(uniqueKeysWithValues: (0..<2).flatMap { zip(keys[$0].prefix(100), keys[1 - $0].suffix(100)) })
        let caches = Mutex<[ClusterCache<String>]>([])
        var options = CacheOptions()
        options.concurrentLoadLimit = 200
        for (index, node) in test.nodes.enumerated() {
            let cache = try ClusterCache<String>(on: node, name: "nested", options: options) { key in
                try await test.cluster.sleep(for: .seconds(0.2))
                guard let next = inner[key] else { return key }
                return try await caches.withLock { $0[index] }.value(for: next)
            }
            caches.withLock { $0.append(cache) }
        }
        try await test.settle()
        let (start, made) = (test.cluster.now, caches.withLock { $0 })
        let reads = (0..<2).flatMap { owner in keys[owner].prefix(100).map { test.startRead($0, in: made[1 - owner]) } }
        #expect(try await test.finish(reads) == Array(keys[1].suffix(100) + keys[0].suffix(100)))
        #expect(made.map(\.statistics.loads) == [200, 200])
        #expect(test.cluster.now - start < .seconds(2))
    }

    @Test(arguments: [true, false])
    func queuedReadsMoveToTheNextOwnerTogether(isFrozen: Bool) async throws {
        let test = try await CacheCluster(nodes: 3)
        let keys = test.keys(isLong ? 1000 : 150, ownedBy: 2)
        if isFrozen { test.cluster.freeze(test.nodes[2], for: .seconds(100)) } else { test.cluster.kill(test.nodes[2]) }
        let start = test.cluster.now
        let reads = try (0..<2).flatMap { node in try keys.map { try test.startRead($0, on: node) } }
        #expect(try await test.finish(reads) == (keys + keys).map { "\($0)@1" })
        #expect(test.loads == keys.count)
        #expect(test.cluster.now - start < .seconds(3.5))
    }

    @Test func aCancelledWaitGivesUpItsPlaceInTheQueue() async throws {
        let test = try await CacheCluster(nodes: 1)
        let (budget, runtime, turns) = try (test.cache(0).budget, test.cache(0).runtime, Mutex<[Int]>([]))
        #expect(budget === CacheBudget.shared(by: test.nodes[0], runtime: runtime))
        let held = try #require(await budget.take(.asking, count: 2, for: "a", share: 2, within: .zero))
        let tasks = (0..<3).map { index in
            runtime.spawn {
                guard let slots = await budget.take(.asking, count: 2, for: "a", share: 2, within: nil) else { return }
                turns.withLock { $0.append(index) }
                budget.release(slots)
            }
        }
        try await test.cluster.run(for: .seconds(0.1))
        tasks[1].cancel()
        try await test.cluster.run(for: .seconds(0.1))
        #expect(turns.withLock { $0.isEmpty })
        budget.release(held)
        try await test.cluster.run(for: .seconds(0.1))
        #expect(turns.withLock { $0 } == [0, 2])
    }
}
