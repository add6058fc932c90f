// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeSimulation
import Synchronization
import Testing

/// A handler that counts its starts and ticks, and then does what a test wants.
final class Ticker: GossipHandler {
    typealias Action = @Sendable (any ClusterNode) async throws -> Void

    let keyGroup: DeltaLabel = "ticker"
    let tickInterval: Duration?
    let starts = Atomic(0)
    let ticks = Atomic(0)
    private let onStart: Action
    private let onTick: Action

    init(every interval: Duration? = nil, onStart: @escaping Action = { _ in }, onTick: @escaping Action = { _ in }) {
        self.tickInterval = interval
        self.onStart = onStart
        self.onTick = onTick
    }

    var counts: [Int] { [self.starts.load(ordering: .relaxed), self.ticks.load(ordering: .relaxed)] }

    func started(on node: any ClusterNode) async throws {
        self.starts.add(1, ordering: .relaxed)
        try await self.onStart(node)
    }

    func tick(on node: any ClusterNode) async throws {
        self.ticks.add(1, ordering: .relaxed)
        try await self.onTick(node)
    }

    func changed(_ change: DeltaChange, on node: any ClusterNode) async throws {}
}

@Suite(.hangLimit, .cpuBound) struct TickTests {
    @Test func ticksFollowTheSimulatedClock() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let (ticker, quiet) = (Ticker(every: .seconds(1)), Ticker())
        let a = try cluster.add("a", handlers: [ticker, quiet])
        try await cluster.run(for: .milliseconds(10_500))
        #expect(ticker.counts == [1, 10])
        #expect(quiet.counts == [1, 0])

        cluster.freeze(a, for: .seconds(5))
        try await cluster.run(for: .milliseconds(4_900))
        #expect(ticker.counts == [1, 10])
        try await cluster.run(for: .milliseconds(200))
        #expect(ticker.counts == [1, 11], "the missed ticks become one")

        cluster.kill(a)
        try await cluster.run(for: .seconds(5))
        #expect(ticker.counts == [1, 11])
        cluster.restart(a)
        try await cluster.run(for: .milliseconds(2_500))
        #expect(ticker.counts == [2, 13])
    }

    @Test func ticksDoNotPileUpBehindASlowTick() async throws {
        let cluster = SimulatedCluster(seed: 2)
        let ticker = Ticker(every: .seconds(1), onTick: { [unowned cluster] _ in try await cluster.sleep(for: .seconds(4)) })
        try cluster.add("a", handlers: [ticker])
        try await cluster.run(for: .seconds(20))
        #expect(ticker.counts == [1, 4], "at 1, 6, 11 and 16 s")
    }

    @Test func timeStandsStillWhileAHandlerWaitsForSomethingElse() async throws {
        let cluster = SimulatedCluster(seed: 3)
        let times = Synchronization.Mutex<[Duration]>([])
        let ticker = Ticker(
            every: .seconds(1),
            onTick: { [unowned cluster] _ in
                await Task.detached { await Task.yield() }.value
                times.withLock { $0.append(cluster.now) }
            }
        )
        try cluster.add("a", handlers: [ticker])
        try await cluster.run(for: .milliseconds(3_500))
        #expect(times.withLock { $0 } == [.seconds(1), .seconds(2), .seconds(3)])
    }

    @Test func aClosureRunsUntilItReturnsOrItsTimeIsUp() async throws {
        let cluster = SimulatedCluster(seed: 4)
        try await cluster.run { try await cluster.sleep(for: .seconds(3)) }
        #expect(cluster.now == .seconds(3))
        let late = await #expect(throws: GoferBrokeError.self) {
            try await cluster.run(within: .seconds(1)) { try await cluster.sleep(for: .seconds(3)) }
        }
        #expect(late?.code == .timedOut)
        #expect(cluster.now == .seconds(4))
    }

    @Test func aWaitingHandlerEndsWithItsCluster() async throws {
        let (ended, signal) = AsyncStream.makeStream(of: Void.self)
        do {
            let cluster = SimulatedCluster(seed: 5)
            let ticker = Ticker(onStart: { node in
                for await _ in node.userEvents(EventKey<Int>("never")) {}
                signal.finish()
            })
            try cluster.add("a", handlers: [ticker])
            try await cluster.run(for: .seconds(1))
        }
        for await _ in ended {}
    }
}
