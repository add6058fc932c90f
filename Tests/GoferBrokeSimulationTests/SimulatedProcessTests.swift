// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeSimulation
import Testing

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

@Suite(.hangLimit, .cpuBound) struct SimulatedProcessTests {
    private struct Failure: Error {}

    private func report(_ code: String, _ detail: String, on runtime: any NodeRuntime) {
        runtime.report(.init(rawValue: code), message: "It is late.", detail: detail, advice: "Hurry.", quietTime: .seconds(10))
    }

    @Test func aProblemLastsForItsQuietTime() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let (a, b) = (try cluster.add("a"), try cluster.add("b"))
        let runtime = try a.requireRuntime(for: "test")
        self.report("late", "1 s", on: runtime)
        self.report("later", "2 s", on: runtime)
        let since = try #require(a.problems.first).since
        try await cluster.run(for: .seconds(9))
        self.report("late", "3 s", on: runtime)
        #expect(a.problems.map(\.code.rawValue) == ["late", "later"])
        #expect(b.problems.isEmpty)
        try await cluster.run(for: .seconds(9))
        let renewed = Problem(
            code: .init(rawValue: "late"),
            severity: .warning,
            summary: "It is late. (3 s)",
            advice: "Hurry.",
            since: since
        )
        #expect(a.problems == [renewed])
        try await cluster.run(for: .seconds(1))
        #expect(a.problems.isEmpty)
        self.report("late", "4 s", on: runtime)
        #expect(a.problems.first?.since.timeIntervalSince(since) == 19)
        #expect(cluster.trace.contains("[9.0] a has the problem late: 3 s"))
    }

    @Test func problemsAreBoundedAndEndWithTheirProcess() throws {
        let cluster = SimulatedCluster(seed: 1)
        let a = try cluster.add("a")
        let runtime = try a.requireRuntime(for: "test")
        for number in 0..<100 { self.report("late_\(number)", "", on: runtime) }
        #expect(a.problems.count == 64)
        cluster.restart(a)
        self.report("late", "from the old process", on: runtime)
        #expect(a.problems.isEmpty)
    }

    @Test func onStartRunsInEachProcessUntilThatEnds() async throws {
        let (cluster, log) = (SimulatedCluster(seed: 1), Mutex<[String]>([]))
        let a = try cluster.add("a") { node in
            let generation = node.generation
            log.withLock { $0.append("start \(generation)") }
            _ = await NodeSignal().wait()
            log.withLock { $0.append("end \(generation)") }
        }
        try cluster.add("b", onStart: { _ in throw Failure() })
        try await cluster.run(for: .seconds(1))
        let first = a.generation
        // The process in between ends before it has run.
        cluster.restart(a)
        cluster.apply(.start(0, keepsData: true, isMoved: false))
        try await cluster.run(for: .seconds(1))
        #expect(log.withLock { $0 } == ["start \(first)", "end \(first)", "start \(a.generation)"])
        #expect(cluster.trace.contains { $0.hasSuffix("onStart of b failed: Failure()") })
        #expect(cluster.runningNodes.count == 2)
    }

    @Test func aLeaveOfAScenarioRunsTheHooksFirst() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let a = try cluster.add("a") { node in
            let runtime = try node.requireRuntime(for: "test")
            runtime.beforeLeaving { try? await runtime.sleep(for: .seconds(3)) }
        }
        try await cluster.run(for: .seconds(1))
        cluster.apply(.leave(0))
        try await cluster.run(for: .seconds(1))
        cluster.apply(.leave(0))
        try await cluster.run(for: .seconds(1))
        #expect(a.status == .joined)
        try await cluster.run(for: .seconds(4))
        #expect(a.status == .left)
    }

    @Test func tasksWakeInTheOrderInWhichTheyBeganToWait() async throws {
        let (cluster, order) = (SimulatedCluster(seed: 1), Mutex<[Int]>([]))
        let (promise, signal) = (NodePromise<Void>(), NodeSignal())
        let runtime = try cluster.add("a").requireRuntime(for: "test")
        for number in 0..<40 {
            runtime.spawn {
                if number < 20 { await promise.value() } else { _ = await signal.wait() }
                order.withLock { $0.append(number) }
            }
        }
        try await cluster.run(for: .seconds(1))
        promise.fulfill(())
        signal.finish()
        try await cluster.run(for: .seconds(1))
        #expect(order.withLock { $0 } == Array(0..<40))
    }
}
