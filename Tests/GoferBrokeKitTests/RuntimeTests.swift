// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeSimulation
import Testing

@Suite(.cpuBound) struct RuntimeTests {
    private func cluster() async throws -> (SimulatedCluster, SimulatedNode, SimulatedNode) {
        let cluster = SimulatedCluster(seed: 1)
        let (a, b) = (try cluster.add("a"), try cluster.add("b"))
        #expect(try await cluster.run(until: { cluster.isAgreed }, within: .seconds(30)))
        return (cluster, a, b)
    }

    @Test func tasksWaitForEachOtherInSimulatedTime() async throws {
        let (cluster, a, _) = try await self.cluster()
        let runtime = try a.requireRuntime(for: "test")
        let (promise, begin) = (NodePromise<Duration>(), runtime.now)
        runtime.spawn {
            try? await runtime.sleep(for: .seconds(20))
            promise.fulfill(runtime.now - begin)
        }
        #expect(try await cluster.run { await runtime.withTimeout(.seconds(5)) { await promise.value() } } == nil)
        #expect(try await cluster.run { await promise.value() } == .seconds(20))
    }

    @Test func aKillCancelsTheTasksOfTheProcess() async throws {
        let (cluster, a, _) = try await self.cluster()
        let ended = NodePromise<Bool>()
        a.runtime?.spawn { ended.fulfill(await NodeSignal().wait()) }
        try await cluster.run(for: .seconds(1))
        cluster.kill(a)
        #expect(try await cluster.run { await ended.value() } == false)
    }

    @Test func aNodeLeavesAfterItsHooksOrTheirTimeLimit() async throws {
        let (cluster, a, b) = try await self.cluster()
        a.runtime?.beforeLeaving { try? await a.setTag("draining", to: "true") }
        a.runtime?.beforeLeaving { _ = await NodeSignal().wait() }
        cluster.leave(a)
        try await cluster.run(for: .seconds(4))
        #expect(b.member(named: "a")?.status == .alive)
        #expect(b.member(named: "a")?.tags == ["draining": "true"])
        try await cluster.run(for: .seconds(2))
        #expect(b.member(named: "a")?.status == .left)
        #expect(cluster.trace.contains { $0.contains("a has the problem leave_timed_out") })
    }

    @Test func liveMembersFollowTagsAndDeaths() async throws {
        let (cluster, a, b) = try await self.cluster()
        let seen = try await cluster.run {
            var members = b.liveMembers(matching: .tag("role", "api")).makeAsyncIterator()
            let first = await members.next()
            try await a.setTag("role", to: "api")
            let second = await members.next()
            cluster.kill(a)
            return [first, second, await members.next()].map { $0?.map(\.name) }
        }
        #expect(seen == [[], ["a"], []])
    }
}
