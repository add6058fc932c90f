// SPDX-License-Identifier: Apache-2.0

import Faults
import Foundation
import GoferBroke
import GoferBrokeSimulation
import RateLimit
import Synchronization
import Testing

private let limit = 20
private let window = Duration.seconds(10)

/// A user who sends five times as many requests as the limit allows, each to any node.
private final class GreedyUser: Sendable {
    private let deployment: Deployment<RateLimiter>
    private let allowedByWindow = Mutex<[Int: Int]>([:])

    init(_ deployment: Deployment<RateLimiter>) {
        self.deployment = deployment
    }

    /// The number of allowed requests in each window, from the start of one before the fault to the end of one after it.
    func allowedRequests(during fault: () async throws -> Void) async throws -> [Int] {
        try await self.waitForNextWindow()
        let first = self.currentWindow
        try await self.deployment.underLoad(every: .milliseconds(100), self.request) {
            try await self.deployment.pause(upTo: window)
            try await fault()
            try await self.waitForNextWindow()
        }
        return (first..<self.currentWindow).map { number in self.allowedByWindow.withLock { $0[number] ?? 0 } }
    }

    private var currentWindow: Int { Int(self.deployment.time / window) }

    private func waitForNextWindow() async throws {
        try await self.deployment.waitForNextWindow(of: window)
    }

    @Sendable private func request() async throws {
        let number = self.currentWindow
        if case .allowed = try await self.deployment.pick(self.deployment.servers).application.admit("ada") {
            self.allowedByWindow.withLock { $0[number, default: 0] += 1 }
        }
    }
}

extension Deployment {
    /// The time since 1970.
    fileprivate var time: Duration { .seconds(self.servers.first?.node.runtime?.date.timeIntervalSince1970 ?? 0) }

    /// The extra millisecond covers the rounding of a date.
    fileprivate func waitForNextWindow(of length: Duration) async throws {
        try await self.cluster.sleep(for: length * (Int(self.time / length) + 1) - self.time + .milliseconds(1))
    }
}

private func deploy(seed: UInt64, limit: Int = limit, per window: Duration = window) throws -> Deployment<RateLimiter> {
    try Deployment(
        on: SimulatedCluster(seed: seed),
        make: { node in try RateLimiter(on: node, limit: limit, per: window) },
        services: { limiter, server in limiter.services(with: server) },
        beforeServerStarts: { limiter in try await limiter.prepare() }
    )
}

@Test(arguments: seeds)
func theLimitHoldsForTheWholeCluster(seed: UInt64) async throws {
    let deployment = try deploy(seed: seed)
    let user = GreedyUser(deployment)
    try await deployment.run {
        let calm = try await user.allowedRequests {}
        #expect(calm == [limit])

        let restart = try await user.allowedRequests { try await deployment.rollingRestart() }
        #expect(restart.allSatisfy { $0 == limit }, "\(restart)")

        let kill = try await user.allowedRequests {
            let victim = deployment.pick(deployment.cluster.nodes)
            try await deployment.kill(victim)
            try await deployment.restart(victim)
        }
        #expect(kill.allSatisfy { $0 == limit }, "\(kill)")

        // Each side of a partition allows the whole limit.
        let partition = try await user.allowedRequests {
            try await deployment.isolate(deployment.pick(deployment.cluster.nodes))
            try await deployment.heal()
        }
        #expect(partition.allSatisfy { (limit...2 * limit).contains($0) }, "\(partition)")

        let healed = try await user.allowedRequests {}
        #expect(healed == [limit])
    }
}

@Test(arguments: seeds)
func theCountsOutlastARollingRestartWithoutDataDirectories(seed: UInt64) async throws {
    let hour = Duration.seconds(3_600)
    let deployment = try deploy(seed: seed, per: hour)
    try await deployment.run {
        for _ in 0..<limit - 1 { _ = try await deployment.pick(deployment.servers).application.admit("ada") }
        try await deployment.rollingRestart(keepsData: false)
        try await deployment.cluster.sleep(for: .seconds(1))
        let decision = try await deployment.pick(deployment.servers).application.admit("ada")
        #expect(decision == .allowed(remaining: 0))
    }
}

@Test func aNodeThatCannotSyncStillLeavesAtSigterm() async throws {
    let deployment = try deploy(seed: 1, per: .seconds(3_600))
    let cluster = deployment.cluster
    try await deployment.run {
        let node = cluster.nodes[2]
        for server in deployment.servers { _ = try await server.application.admit("ada") }
        try await cluster.sleep(for: .seconds(2))
        cluster.nodes.forEach(cluster.kill)
        cluster.restart(node)
        try await cluster.sleep(for: .seconds(1))
        cluster.leave(node)
        try await cluster.sleep(for: .seconds(10))
        #expect(node.status == .left)
    }
}

@Test func usersHaveSeparateLimitsAndLearnWhenToRetry() async throws {
    let deployment = try deploy(seed: 1, limit: 1)
    try await deployment.run {
        try await deployment.waitForNextWindow(of: window)
        try await deployment.cluster.sleep(for: .seconds(3))
        let limiter = deployment.servers[0].application
        let decisions = try await [limiter.admit("ada"), limiter.admit("grace"), limiter.admit("ada")]
        #expect(decisions.prefix(2) == [.allowed(remaining: 0), .allowed(remaining: 0)])
        guard case .refused(let wait) = decisions[2] else {
            Issue.record("the second request was allowed")
            return
        }
        #expect((.milliseconds(6_990)...Duration.seconds(7)).contains(wait))
    }
}
