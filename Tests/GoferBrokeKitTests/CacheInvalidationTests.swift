// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeSimulation
import Testing

@testable import GoferBrokeKit

@Suite(.cpuBound) struct CacheInvalidationTests {
    @Test func ownersAndCopiesDropTheKeyWhateverTheirClocksSay() async throws {
        let test = try await CacheCluster(nodes: 3)
        test.cluster.jumpClock(of: test.nodes[1], by: .zero, timeOfDay: .seconds(-86_400))
        test.cluster.jumpClock(of: test.nodes[2], by: .seconds(0.5), timeOfDay: .seconds(86_400))
        for node in 0..<3 {
            try await test.read("k", on: node, times: 60)
            #expect(try test.cache(node).statistics.entries == 1)
        }
        try await test.read("other", on: 0)
        #expect(try await test.change("k", on: 2) == ["n0", "n1", "n2"])
        for node in 0..<3 {
            #expect(try await test.read("k", on: node) == 2)
            #expect(try await test.read("other", on: node) == 1)
        }
        #expect(test.loads == 3)
    }

    @Test func aLoadThatBeganBeforeTheInvalidationIsNeitherJoinedNorKept() async throws {
        let test = try await CacheCluster(nodes: 3)
        let key = try test.key(ownedBy: 1)
        test.source.withLock { $0.delay = .seconds(0.8) }
        let early = try [0, 1].map { try test.startRead(key, on: $0) }
        try await test.cluster.run(for: .seconds(0.2))
        test.source.withLock { $0.delay = .zero }
        try await test.change(key, on: 2)
        #expect(try await test.read(key, on: 0) == 2)
        #expect(try await test.finish(early) == ["\(key)@1", "\(key)@1"])
        #expect(try await [test.read(key, on: 0), test.read(key, on: 1)] == [2, 2])
    }

    /// Only node 0 knows the invalidation, and node 1 holds the old value as the owner or as the previous owner.
    @Test(arguments: [true, false])
    func aMemberThatMissedTheInvalidationCannotHandOverItsValue(isOwner: Bool) async throws {
        let test = try await CacheCluster(nodes: 2)
        let key = try test.key(ownedBy: 1)
        try await test.read(key, on: 1)
        if !isOwner { try await test.nodes[1].setTag("draining", to: "true") }
        try await test.settle()
        test.source.withLock { $0.version = 2 }
        // The query fails before it sends anything.
        await #expect(throws: GoferBrokeError.self) {
            try await test.cluster.run { try await test.cache(0).invalidate(key, timeout: .zero) }
        }
        #expect(try await test.read(key, on: 1) == 1)
        #expect(try await test.read(key, on: 0) == 2)
        #expect(try test.cache(isOwner ? 1 : 0).statistics.ownerFailures == 0)
        #expect(try test.cache(0).statistics.loads == (isOwner ? 0 : 1))
    }

    @Test func aLiveMemberThatDoesNotConfirmIsAnErrorAndCatchesUp() async throws {
        let test = try await CacheCluster(nodes: 3)
        let key = try test.key(ownedBy: 1)
        try await test.read(key, on: 1)
        test.source.withLock { $0.version = 2 }
        test.cluster.freeze(test.nodes[1], for: .seconds(1))
        let error = await #expect(throws: GoferBrokeError.self) {
            try await test.cluster.run { try await test.cache(0).invalidate(key, timeout: .seconds(0.3)) }
        }
        #expect(error?.code == .notVisible)
        #expect(error?.reason.hasSuffix("n1 (timed-out)") == true)
        try await test.cluster.run(for: .seconds(3))
        #expect(try await test.read(key, on: 1) == 2)
    }

    @Test(arguments: ["stays", "dies", "restarts"])
    func anInvalidationCrossesAHealedPartition(invalidator: String) async throws {
        let test = try await CacheCluster(nodes: 4)
        let (key, kept) = try (test.key(ownedBy: 2, 0), test.key(ownedBy: 2, 1))
        try await test.read(key, on: 3, times: 60)
        try await test.read(kept, on: 2)
        try await test.split([0, 1], [2, 3])
        #expect(try await test.change(key, on: 0) == ["n0", "n1"])
        if invalidator != "stays" { test.cluster.kill(test.nodes[0]) }
        if invalidator == "restarts" { try test.restart(0) }
        try await test.cluster.run(for: .seconds(5))
        #expect(try await test.read(key, on: 3) == 1)
        test.cluster.heal()
        // A node that knows the invalidation never reads the old value, not even while the sides merge.
        try await test.cluster.run(within: .seconds(120)) {
            while test.nodes[1].member(named: "n2")?.status != .alive {
                try await test.cluster.sleep(for: .milliseconds(20))
            }
        }
        #expect(try await test.read(key, on: 1) == 2)
        try await test.settle()
        for node in (invalidator == "dies" ? 1 : 0)..<4 {
            #expect(try await test.read(key, on: node) == 2)
        }
        #expect(try await test.read(kept, on: 2) == 1)
    }

    @Test func aJoinerPassesOnAnInvalidationAfterAllItsReceiversAreGone() async throws {
        let test = try await CacheCluster(nodes: 2)
        let key = try test.key(ownedBy: 1, among: 3)
        try await test.read(key, on: 1)
        try await test.split([0], [1])
        try await test.change(key, on: 0)
        try test.startCache(on: test.cluster.add("n2", seeds: test.nodes))
        try await test.cluster.run(for: .seconds(5))
        test.cluster.kill(test.nodes[0])
        #expect(try await test.read(key, on: 1) == 1)
        test.cluster.heal()
        try await test.settle()
        #expect(try await test.read(key, on: 1) == 2)
    }

    @Test func bothSidesOfAPartitionInvalidateTheSameKey() async throws {
        let test = try await CacheCluster(nodes: 2)
        let key = try test.key(ownedBy: 0)
        try await test.split([0], [1])
        for _ in 0..<3 {
            try await test.change(key, on: 0)
        }
        #expect(try await test.read(key, on: 0) == 4)
        try await test.change(key, on: 1)
        test.cluster.heal()
        try await test.settle()
        #expect(try await [test.read(key, on: 0), test.read(key, on: 1)] == [5, 5])
    }

    @Test func repeatedInvalidationsTakeOneRecordAndNoKeysOfTheNode() async throws {
        let test = try await CacheCluster(nodes: 2)
        for version in 2...30 {
            try await test.change("k", on: 0)
            #expect(try await test.read("k", on: version % 2) == version)
        }
        #expect(try test.cache(1).statistics.invalidations == 1)
        for key in 0..<50 {
            try await test.change("k\(key)", on: 0)
        }
        try await test.settle()
        #expect(test.nodes[0].deltas(of: "n0", lane: .user)?.count == 1)
    }

    @Test func beyondTheLimitOnlyAMemberThatMissedInvalidationsEmptiesItsCache() async throws {
        let test = try await CacheCluster(nodes: 3) { $0.invalidationLimit = 8 }
        let (key, kept) = try (test.key(ownedBy: 2), test.key(ownedBy: 1))
        try await test.read(key, on: 2)
        try await test.read(kept, on: 1)
        try await test.split([0, 1], [2])
        try await test.change(key, on: 0)
        for other in 0..<30 {
            try await test.change("other-\(other)", on: 0)
            #expect(try test.cache(1).statistics.invalidations <= 8)
        }
        test.cluster.kill(test.nodes[0])
        test.cluster.heal()
        try await test.settle()
        #expect(try await [test.read(key, on: 2), test.read(kept, on: 1)] == [32, 1])
        #expect(try [test.cache(1).statistics.flushes, test.cache(2).statistics.flushes] == [0, 1] as [Int])
        #expect(test.cluster.trace.contains { $0.contains("cache_invalidation_limit") })
    }

    @Test func anInvalidationIsForgottenAfterTheTimeToLive() async throws {
        let test = try await CacheCluster(nodes: 2) { ($0.timeToLive, $0.loadTimeout) = (.seconds(10), .seconds(5)) }
        try await test.change("k", on: 0)
        try await test.cluster.run(for: .seconds(10))
        #expect(try test.cache(1).statistics.invalidations == 1)
        try await test.cluster.run(for: .seconds(4))
        for node in 0..<2 {
            #expect(try test.cache(node).state.withLock { $0.log.vector.isEmpty })
        }
        #expect(try await test.read("k", on: 1) == 2)
        try await test.change("k", on: 0)
        #expect(try await test.read("k", on: 1) == 3)
        #expect(try test.cache(1).statistics.flushes == 0)
    }

    @Test func tooManyOriginsBecomeAnInvalidationOfEverything() {
        var log = InvalidationLog(limit: 10_000, timeToLive: .seconds(60), origin: 0)
        let history = InvalidationLog.History(through: 1, keys: [7: .init(sequence: 1, time: .zero)])
        let effects = (1...4097).map { log.apply(.init(origin: $0, since: 0, history: history), now: .zero) }
        #expect(effects.suffix(2) == [.keys([7]), .everything])
        var other = InvalidationLog(limit: 10_000, timeToLive: .seconds(60), origin: .max)
        #expect(log.updates(after: [:], floorsOnly: false, now: .zero).prefix(1).map { other.apply($0, now: .zero) } == [.everything])
    }

    @Test func updatesWithAGapOrWithoutKeysAreSafe() {
        var (sender, receiver) = (
            InvalidationLog(limit: 9, timeToLive: .seconds(9), origin: 1), InvalidationLog(limit: 9, timeToLive: .seconds(9), origin: 2)
        )
        _ = sender.invalidate(7, now: .zero)
        #expect(receiver.apply(sender.invalidate(8, now: .zero), now: .zero) == .gap)
        #expect(sender.updates(after: [:], floorsOnly: true, now: .zero).map { receiver.apply($0, now: .zero) } == [.everything])
        #expect(receiver.requirements(for: 7, now: .zero) == [1: 2])
        #expect(receiver.digest == sender.digest)
    }
}
