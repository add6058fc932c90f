// SPDX-License-Identifier: Apache-2.0
// Balancers with failing members, and stopping balancers and servers.

import GoferBroke
import GoferBrokeConfiguration
import GoferBrokeSimulation
import Logging
import Testing

@testable import GoferBrokeKit

/// A negative input is bad on every server. The output is the server's name.
private let work = RequestKey<Int, String>("work")

private struct Broken: Error {}

private enum ShopError: Error, Codable, Equatable {
    case soldOut(item: Int)
    case noDatabase
}

enum ServerFault: CaseIterable, Sendable {
    case error, typedError, overloaded, noHandler, hang
}

/// A caller named `web` and the servers `s0`, `s1`, …, two in each zone. A healthy server takes 50 ms.
private struct Shop: Sendable {
    let cluster: SimulatedCluster
    let web: SimulatedNode
    let nodes: [SimulatedNode]
    let balancer: LoadBalancer
    let faults = Mutex<[String: ServerFault]>([:])
    /// How many handlers each server has started.
    let runs = Mutex<[String: Int]>([:])

    init(_ count: Int, seed: UInt64 = 1) async throws {
        let cluster = SimulatedCluster(seed: seed)
        self.cluster = cluster
        self.web = try cluster.add("web")
        self.nodes = try (0..<count).map { try cluster.add("s\($0)", tags: ["role": "api", "zone": "z\($0 / 2)"]) }
        try #require(await cluster.run(until: { cluster.isAgreed }, within: .seconds(30)))
        self.balancer = try LoadBalancer(on: self.web, among: .tag("role", "api"))
        for node in self.nodes {
            try self.serve(on: node)
        }
    }

    var ejected: [String] { self.balancer.ejectedMembers.map(\.name) }
    var ejectionCount: Int? { self.balancer.state.picker.outliers?.ejectionCount }
    var hasHadProblem: Bool { self.cluster.trace.contains { $0.contains("has the problem balancer_member_failing") } }

    func serve(on node: SimulatedNode) throws {
        try BalancedServer(on: node).serve(work) { [name = node.name, cluster, faults, runs] input, _ in
            runs.withLock { $0[name, default: 0] += 1 }
            switch faults.withLock({ $0[name] }) {
            case .error?: throw Broken()
            case .typedError?: throw ShopError.noDatabase
            case .overloaded?: throw GoferBrokeError(code: .overloaded, operation: "", reason: "")
            case .noHandler?: throw GoferBrokeError(code: .noHandler, operation: "", reason: "")
            case .hang?: try await cluster.sleep(for: .seconds(3_600))
            case nil: break
            }
            guard input >= 0 else { throw ShopError.soldOut(item: -input) }
            try await cluster.sleep(for: .milliseconds(50))
            return name
        }
    }

    /// Makes `count` numbered calls from closed-loop callers, and returns how many failed.
    func failures(of count: Int, callers: Int = 16, _ call: @escaping @Sendable (Int) async throws -> Void) async throws -> Int {
        let (sent, failed) = (Mutex(0), Mutex(0))
        @Sendable func next() -> Int {
            sent.withLock { number in
                number += 1
                return number
            }
        }
        try await self.cluster.run {
            await withTaskGroup(of: Void.self) { group in
                for _ in 0..<callers {
                    group.addTask {
                        while case let number = next(), number <= count {
                            do { try await call(number) } catch { failed.withLock { $0 += 1 } }
                        }
                    }
                }
            }
        }
        return failed.withLock { $0 }
    }
}

@Suite(.cpuBound) struct BalancingFailureTests {
    @Test(arguments: 1...5 as ClosedRange<UInt64>) func aServerThatFailsAtOnceAttractsNoTraffic(seed: UInt64) async throws {
        let shop = try await Shop(6, seed: seed)
        shop.faults.withLock { $0["s0"] = .error }
        for hasZone in [false, true] {
            try await shop.cluster.run {
                if hasZone { try await shop.web.setTag("zone", to: "z0") }
                try await shop.cluster.sleep(for: .milliseconds(500))
            }
            let failed = try await shop.failures(of: 1_000) { _ in _ = try await shop.balancer.request(work, 1, idempotent: true) }
            print("one broken server of six, seed \(seed), in the caller's zone \(hasZone): \(failed) of 1000 failed")
            #expect(failed <= 30)
        }
    }

    @Test(arguments: ServerFault.allCases) func everyKindOfFailureEjectsUntilTheServerRecovers(fault: ServerFault) async throws {
        let shop = try await Shop(3)
        shop.faults.withLock { $0["s0"] = fault }
        let send: @Sendable (Int) async throws -> Void = {
            _ = try await shop.balancer.request(work, 1, key: "k\($0)", timeout: .milliseconds(200))
        }
        #expect(try await shop.failures(of: 250, callers: 8, send) < 50)
        #expect(shop.ejected == ["s0"] && shop.balancer.members.count == 3)
        shop.faults.withLock { $0 = [:] }
        try await shop.cluster.run(for: .seconds(5))
        shop.runs.withLock { $0 = [:] }
        #expect(try await shop.failures(of: 30, callers: 8, send) == 0)
        #expect(shop.runs.withLock { $0["s0", default: 0] } >= 5)
        #expect(shop.ejected.isEmpty && !shop.hasHadProblem)
    }

    @Test func aLastingFailureIsAProblemAndARestartEndsTheEjection() async throws {
        let shop = try await Shop(2)
        _ = try await shop.failures(of: 1_300, callers: 1) { _ in
            try await shop.balancer.withMember { if $0.name == "s0" { throw Broken() } }
            try await shop.cluster.sleep(for: .milliseconds(100))
        }
        #expect(shop.ejected == ["s0"] && shop.hasHadProblem)
        shop.cluster.restart(shop.nodes[0])
        try await shop.cluster.run(for: .seconds(2))
        #expect(shop.ejected.isEmpty && shop.balancer.members.count == 2)
    }

    @Test func aRollingRestartFailsNoRequestAndRaisesNoProblem() async throws {
        let shop = try await Shop(3)
        let send: @Sendable (Int) async throws -> Void = { _ in _ = try await shop.balancer.request(work, 1, idempotent: true) }
        for node in shop.nodes {
            shop.cluster.leave(node)
            #expect(try await shop.failures(of: 40, callers: 2, send) == 0)
            // The new process has its tags two seconds before its handler.
            shop.cluster.restart(node)
            #expect(try await shop.failures(of: 80, callers: 2, send) == 0)
            try shop.serve(on: node)
        }
        try await shop.cluster.run(for: .seconds(5))
        #expect(shop.ejected.isEmpty && !shop.hasHadProblem)
    }

    @Test func theCallersOwnFailuresAreNotBlamedOnAMember() async throws {
        let shop = try await Shop(2)
        // These calls use up the caller's budget.
        let hog = RequestKey<Int, Int>("hog")
        try shop.nodes[0].serve(hog) { number, _ in number }
        try await shop.cluster.run {
            let open = try (0..<1_024).map { try shop.web.query(hog, $0, to: MemberFilter(names: ["s0"])) }
            for _ in 0..<50 {
                let error = await #expect(throws: GoferBrokeError.self) { try await shop.balancer.request(work, 1, key: "k") }
                #expect(error?.isLocalOverload == true)
            }
            withExtendedLifetime(open) {}
        }
        let runtime = try shop.web.requireRuntime(for: "test")
        _ = try await shop.failures(of: 50) { _ in
            _ = await runtime.withTimeout(.milliseconds(10)) { try? await shop.balancer.request(work, 1) }
        }
        #expect(shop.nodes.map { shop.balancer.state.picker.outliers?.penalty(of: Array($0.name.utf8)) } == [0, 0])
        #expect(try await shop.failures(of: 200) { _ = try await shop.balancer.request(work, $0 <= 100 ? -1 : 1) } == 100)
        #expect(shop.ejectionCount == 0)
    }

    @Test func anApplicationsErrorArrivesTypedAndKeepsItsKeyInPlace() async throws {
        let shop = try await Shop(3)
        try await shop.cluster.run {
            for _ in 0..<40 {
                await #expect(throws: ShopError.soldOut(item: 7)) {
                    try await shop.balancer.request(work, -7, key: "k", idempotent: true, throwing: ShopError.self)
                }
            }
        }
        #expect(shop.runs.withLock { Array($0.values) } == [40])
        let errors = try await shop.cluster.run {
            var errors: [ShopError?] = []
            for try await answer in try shop.web.query(work, -2, to: .tag("role", "api")) {
                if case .failure(let error) = answer.result { errors.append(error.handlerError(as: ShopError.self)) }
            }
            return errors
        }
        #expect(errors == Array(repeating: .soldOut(item: 2), count: 3))
    }

    @Test func stoppingFinishesOpenRequestsAndFreesEverything() async throws {
        let shop = try await Shop(1)
        let (cluster, node, slow) = (shop.cluster, shop.nodes[0], RequestKey<Int, Int>("slow"))
        let drainKey = RequestKey<[UInt8], [UInt8]>("kit.balancer.drain")
        let isAlive = try await cluster.run { () -> @Sendable () -> Bool in
            let (server, balancer) = (try BalancedServer(on: node), try LoadBalancer(on: node, among: .tag("role", "api")))
            try server.serve(slow) { number, _ in
                try await cluster.sleep(for: .seconds(3))
                return number
            }
            let end = cluster.now + .seconds(3)
            async let answer = balancer.request(slow, 5)
            try await cluster.sleep(for: .milliseconds(10))
            async let stopped: Void = balancer.stop()
            // The drain waits for the stopping balancer's request.
            let late = await #expect(throws: GoferBrokeError.self) { try await server.drain(timeout: .seconds(1)) }
            #expect(late?.reason.contains("s0 (timed-out)") == true)
            await server.stop()
            #expect(cluster.now >= end)
            await stopped
            #expect(try await answer == 5)
            await server.stop()
            await balancer.stop()
            #expect(node.member(named: "s0")?.tags["draining"] == nil)
            let errors = [
                await #expect(throws: GoferBrokeError.self) { try await balancer.request(slow, 1) },
                await #expect(throws: GoferBrokeError.self) { try await server.drain() },
                await #expect(throws: GoferBrokeError.self) { try await server.resume() },
                #expect(throws: GoferBrokeError.self) { try server.serve(slow) { number, _ in number } },
            ]
            #expect(errors.map { $0?.code } == [.closed, .closed, .closed, .closed])
            try node.serve(drainKey) { bytes, _ in bytes }.cancel()
            return { [weak server, weak balancer] in server != nil || balancer != nil }
        }
        try await cluster.run(for: .seconds(1))
        #expect(!isAlive())
        let (server, balancer) = (try BalancedServer(on: node), try LoadBalancer(on: node, among: .tag("role", "api")))
        try server.serve(slow) { number, _ in -number }
        #expect(try await cluster.run { try await balancer.request(slow, 1) } == -1)
        cluster.kill(node)
        try await cluster.run {
            await server.stop()
            await balancer.stop()
        }
    }

    @Test func aRealNodeExportsTheMetricsUntilTheyStop() async throws {
        let configuration = GossipNode.Configuration(cluster: "balancer-metrics", name: "a", seeds: [])
        let node = try GossipNode(configuration: configuration, logger: Logger(label: "a") { _ in SwiftLogNoOpLogHandler() })
        try node.start()
        try await node.waitUntilJoined()
        let (server, balancer) = (try BalancedServer(on: node), try LoadBalancer(on: node, among: .live))
        try server.serve(work) { input, _ in
            guard input >= 0 else { throw ShopError.soldOut(item: 1) }
            return "a"
        }
        #expect(try await balancer.request(work, 1, timeout: patience) == "a")
        await #expect(throws: ShopError.soldOut(item: 1)) {
            try await balancer.request(work, -1, timeout: patience, throwing: ShopError.self)
        }
        func lines() throws -> Set<String> {
            let all = String(decoding: try node.metricsText(), as: UTF8.self).split(separator: "\n")
            return Set(all.filter { $0.hasPrefix("goferbroke_balancer_") }.map(String.init))
        }
        let expected = [
            "members": 1, "ejected_members": 0, "ejections_total": 0, "in_flight": 0, "attempts_total": 2, "retries_total": 0,
            "failures_total": 1, "server_running": 0, "server_requests_total": 2, "server_failures_total": 1,
        ]
        #expect(try lines() == Set(expected.map { "goferbroke_balancer_\($0){name=\"kit\"} \($1)" }))
        await server.stop()
        await balancer.stop()
        #expect(try lines().isEmpty)
        await node.shutdown()
    }
}
