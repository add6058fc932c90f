// SPDX-License-Identifier: Apache-2.0

import Faults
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

    private var currentWindow: Int { Int(self.deployment.cluster.now / window) }

    private func waitForNextWindow() async throws {
        try await self.deployment.cluster.sleep(for: window * (self.currentWindow + 1) - self.deployment.cluster.now)
    }

    @Sendable private func request() async throws {
        let number = self.currentWindow
        if case .allowed = try await self.deployment.pick(self.deployment.servers).application.admit("ada") {
            self.allowedByWindow.withLock { $0[number, default: 0] += 1 }
        }
    }
}

private func deploy(seed: UInt64) throws -> Deployment<RateLimiter> {
    let cluster = SimulatedCluster(seed: seed)
    return try Deployment(on: cluster) { [weak cluster] node in
        try await node.waitUntilSynced()
        return RateLimiter(on: node, limit: limit, per: window) { [weak cluster] in cluster?.now ?? .zero }
    }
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

@Test func usersHaveSeparateLimitsAndLearnWhenToRetry() async throws {
    let deployment = try deploy(seed: 1)
    try await deployment.run {
        let limiter = RateLimiter(on: deployment.cluster.nodes[0], limit: 1, per: window) { .seconds(13) }
        let decisions = try await [limiter.admit("ada"), limiter.admit("ada"), limiter.admit("grace")]
        #expect(decisions == [.allowed(remaining: 0), .refused(retryAfter: .seconds(7)), .allowed(remaining: 0)])
    }
}
