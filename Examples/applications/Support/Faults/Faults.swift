// SPDX-License-Identifier: Apache-2.0
// Three simulated nodes that run an application, and the faults that the tests put them through.

import Foundation
import GoferBroke
import GoferBrokeSimulation
import ServiceLifecycle
import Synchronization

/// `SEEDS` seeds (3 by default), beginning with `FIRST_SEED` (1 by default). A seed decides everything that is random in a test.
public let seeds: [UInt64] = {
    let environment = ProcessInfo.processInfo.environment
    let first = environment["FIRST_SEED"].flatMap { UInt64($0) } ?? 1
    let count = environment["SEEDS"].flatMap { UInt64($0) } ?? 3
    return (0..<count).map { first &+ $0 }
}()

/// Runs an application on three nodes. Call its methods inside ``run(_:)``, where simulated time passes.
public final class Deployment<Application: Sendable>: Sendable {
    /// The application in the current process of a node.
    public struct Server: Sendable {
        /// Its node.
        public let node: SimulatedNode
        /// The application.
        public let application: Application
    }

    /// A wait that did not end.
    public struct Timeout: Error {
        let condition: String
    }

    private final class Registry: Sendable {
        let servers = Mutex<[String: Server]>([:])
        let drainTime = Mutex(Duration.zero)
    }

    /// Stands in for the web server. It takes requests until its shutdown, and then has some time to finish them.
    private struct WebServer: Service {
        let server: Server
        let registry: Registry
        let beforeStart: @Sendable (Application) async throws -> Void

        func run() async throws {
            let node = self.server.node
            try await self.beforeStart(self.server.application)
            self.registry.servers.withLock { $0[node.name] = self.server }
            try await gracefulShutdown()
            self.registry.servers.withLock { $0[node.name] = nil }
            try await node.requireRuntime(for: "finish requests").sleep(for: self.registry.drainTime.withLock { $0 })
        }
    }

    /// The simulated cluster.
    public let cluster: SimulatedCluster
    private let registry = Registry()

    /// The closures run at each start of a process. `services` gives the list that `main` runs, around a stand-in for the web server.
    public init(
        on cluster: SimulatedCluster,
        make: @escaping @Sendable (SimulatedNode) throws -> Application,
        services: @escaping @Sendable (Application, _ webServer: any Service) -> [any Service],
        beforeServerStarts: @escaping @Sendable (Application) async throws -> Void = { _ in }
    ) throws {
        self.cluster = cluster
        for name in ["a", "b", "c"] {
            try cluster.addApplication(name) { [registry] node in
                let server = Server(node: node, application: try make(node))
                return services(server.application, WebServer(server: server, registry: registry, beforeStart: beforeServerStarts))
            }
        }
    }

    /// Waits until the cluster has formed, and runs the test.
    public func run(_ test: @escaping @Sendable () async throws -> Void) async throws {
        defer { self.registry.servers.withLock { $0 = [:] } }
        try await self.cluster.run {
            try await self.waitUntilWhole()
            try await test()
        }
    }

    /// The servers that a load balancer would send requests to, in the order of their names.
    public var servers: [Server] {
        self.registry.servers.withLock { $0.values.sorted { $0.node.name < $1.node.name } }
    }

    /// A number below `bound` that follows from the seed.
    public func random(below bound: Int) -> Int {
        Int((self.cluster.nodes[0].runtime?.random() ?? 0) % UInt64(bound))
    }

    /// One of the elements, of which there must be at least one.
    public func pick<Element>(_ elements: [Element]) -> Element {
        elements[self.random(below: elements.count)]
    }

    /// Calls `request` again and again while `fault` runs, with a pause after each call.
    public func underLoad(
        every pause: Duration,
        _ request: @escaping @Sendable () async throws -> Void,
        during fault: () async throws -> Void
    ) async throws {
        let isOver = NodePromise<Void>()
        let runtime = try self.cluster.nodes[0].requireRuntime(for: "make requests")
        async let load: Void = {
            repeat {
                try await request()
            } while await runtime.withTimeout(pause, { await isOver.value() }) == nil && !Task.isCancelled
        }()
        try await fault()
        isOver.fulfill(())
        try await load
    }

    // MARK: Faults

    /// Each process in turn gets a SIGTERM and starts again. Its web server needs `drainTime` to finish its requests.
    public func rollingRestart(drainTime: Duration = .zero, keepsData: Bool = true) async throws {
        self.registry.drainTime.withLock { $0 = drainTime }
        for node in self.cluster.nodes {
            try await self.pause(upTo: .seconds(3))
            self.cluster.leave(node)
            try await self.wait(until: "\(node.name) has left") { !node.isRunning }
            try await self.pause(upTo: .seconds(3))
            try await self.restart(node, keepsData: keepsData)
        }
    }

    /// Kills a node, and waits until the others consider it dead.
    public func kill(_ node: SimulatedNode) async throws {
        self.registry.servers.withLock { $0[node.name] = nil }
        self.cluster.kill(node)
        try await self.wait(until: "\(node.name) is dead") {
            self.cluster.runningNodes.allSatisfy { $0.members(matching: .live).count == 2 }
        }
    }

    /// Starts a node, and waits until it is a member.
    public func restart(_ node: SimulatedNode, keepsData: Bool = true) async throws {
        self.cluster.restart(node, keepsData: keepsData)
        try await self.waitUntilWhole()
    }

    /// Cuts a node off, and waits until each side considers the other dead.
    public func isolate(_ node: SimulatedNode) async throws {
        self.cluster.split([[], [node]])
        try await self.wait(until: "the partition is detected") {
            self.cluster.nodes.allSatisfy { $0.members(matching: .live).count == ($0.name == node.name ? 1 : 2) }
        }
    }

    /// Ends the partition, and waits until the sides have met.
    public func heal() async throws {
        self.cluster.heal()
        try await self.waitUntilWhole()
    }

    /// Waits for a random time, so that each seed has its faults at other moments.
    public func pause(upTo limit: Duration) async throws {
        try await self.cluster.sleep(for: limit * self.random(below: 1_000) / 1_000)
    }

    private func waitUntilWhole() async throws {
        try await self.wait(until: "all nodes serve and know each other") {
            self.servers.count == 3 && self.cluster.nodes.allSatisfy { $0.members(matching: .live).count == 3 }
        }
    }

    private func wait(until condition: String, _ isMet: () -> Bool) async throws {
        let deadline = self.cluster.now + .seconds(120)
        while !isMet() {
            guard self.cluster.now < deadline else { throw Timeout(condition: condition) }
            try await self.cluster.sleep(for: .milliseconds(100))
        }
    }
}
