// SPDX-License-Identifier: Apache-2.0

import Faults
import Foundation
import GoferBroke
import GoferBrokeKit
import GoferBrokeSimulation
import Synchronization
import Testing

@testable import Carts

/// Customers who add tea to their carts, and know how much each cart must have.
private final class Customers: Sendable {
    /// A cart has at least the confirmed pieces that no fault may lose, and at most all that were sent.
    private struct Ledger {
        var sent = 0
        var confirmed: [Duration] = []
    }

    static let carts = (0..<16).map { "cart-\($0)" }
    private let deployment: Deployment<Carts>
    private let ledgers = Mutex<[String: Ledger]>([:])

    init(_ deployment: Deployment<Carts>) {
        self.deployment = deployment
    }

    var anyServer: Carts { self.deployment.pick(self.deployment.servers).application }

    @Sendable func addTea() async throws {
        let cart = self.deployment.pick(Self.carts)
        self.ledgers.withLock { $0[cart, default: Ledger()].sent += 1 }
        _ = try await self.anyServer.add(id("tea"), to: id(cart))
        self.ledgers.withLock { $0[cart]?.confirmed.append(self.deployment.cluster.now) }
    }

    /// Checks each cart on each node, and takes what it finds as the new starting point.
    func check(after fault: Comment, mayLoseSince time: Duration? = nil) async throws {
        for cart in Self.carts {
            var quantities: Set<Int> = []
            for server in self.deployment.servers {
                quantities.insert(try await server.application.bill(of: id(cart)).items["tea"] ?? 0)
            }
            try #require(quantities.count == 1, fault)
            let quantity = try #require(quantities.first)
            let ledger = self.ledgers.withLock { $0[cart] ?? Ledger() }
            let safe = ledger.confirmed.count { confirmed in time.map { confirmed < $0 } ?? true }
            try #require((safe...ledger.sent).contains(quantity), "\(cart) after \(fault)")
            self.ledgers.withLock { $0[cart] = Ledger(sent: quantity, confirmed: Array(repeating: .zero, count: quantity)) }
        }
    }
}

private func id(_ text: String) throws -> ID {
    try #require(ID(text))
}

private func withShop(seed: UInt64, _ test: @escaping @Sendable (Deployment<Carts>, Customers) async throws -> Void) async throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: "carts-\(UUID())")
    defer { try? FileManager.default.removeItem(at: folder) }
    let database = try Database(folder: folder.path)
    let deployment = try Deployment(on: SimulatedCluster(seed: seed)) {
        try Carts(on: $0, database: database)
    } main: {
        try await $0.run()
    }
    let customers = Customers(deployment)
    try await deployment.run {
        try await customers.anyServer.setPrice(of: id("tea"), cents: 300)
        for _ in 0..<32 { try await customers.addTea() }
        try await test(deployment, customers)
    }
}

/// Changes are saved every second.
private let unsavedTime = Duration.milliseconds(1_100)

@Test(arguments: seeds)
func aRollingRestartLosesNothingAndFailsNoRequest(seed: UInt64) async throws {
    try await withShop(seed: seed) { deployment, customers in
        try await deployment.underLoad(every: .milliseconds(100), customers.addTea) {
            try await deployment.rollingRestart(drainTime: .seconds(2))
        }
        try await customers.check(after: "a rolling restart")
    }
}

@Test(arguments: seeds)
func aKillLosesAtMostTheLastSecond(seed: UInt64) async throws {
    try await withShop(seed: seed) { deployment, customers in
        let victim = deployment.pick(deployment.cluster.nodes)
        var killedAt = Duration.zero
        try await deployment.underLoad(every: .milliseconds(100)) {
            try? await customers.addTea()
        } during: {
            try await deployment.pause(upTo: .seconds(5))
            killedAt = deployment.cluster.now
            try await deployment.kill(victim)
        }
        try await customers.check(after: "a kill", mayLoseSince: killedAt - unsavedTime)

        try await deployment.underLoad(every: .milliseconds(100), customers.addTea) {
            try await deployment.restart(victim)
            try await deployment.cluster.sleep(for: .seconds(5))
        }
        try await customers.check(after: "the restart of the killed node")
    }
}

@Test(arguments: seeds)
func afterAPartitionTheNewerOwnersCartsRemain(seed: UInt64) async throws {
    try await withShop(seed: seed) { deployment, customers in
        try await deployment.pause(upTo: .seconds(5))
        let cutAt = deployment.cluster.now
        try await deployment.isolate(deployment.pick(deployment.cluster.nodes))
        try await deployment.cluster.sleep(for: .seconds(10))

        // Each cart now has an owner on each side. Both add an item that is named after them.
        var newerOwners: [String: String] = [:]
        for cart in Customers.carts {
            let owners = deployment.servers.compactMap { server in
                let shards = server.application.shards
                return shards.epoch(of: shards.shard(of: cart)).map { (server: server, epoch: $0) }
            }
            try #require(owners.count == 2)
            for (server, _) in owners {
                try await server.application.setPrice(of: id(server.node.name), cents: 1)
                _ = try await server.application.add(id(server.node.name), to: id(cart))
            }
            if owners[0].epoch != owners[1].epoch {
                newerOwners[cart] = owners.max { $0.epoch < $1.epoch }?.server.node.name
            }
        }
        try await deployment.cluster.sleep(for: unsavedTime)
        try await deployment.heal()
        try await deployment.cluster.sleep(for: .seconds(10))

        try await customers.check(after: "a partition", mayLoseSince: cutAt - unsavedTime)
        for (cart, owner) in newerOwners.sorted(by: <) {
            let items = try await customers.anyServer.bill(of: id(cart)).items
            try #require(items.filter { $0.key != "tea" } == [owner: 1], "\(cart)")
        }
    }
}

@Test func everyNodeUsesANewPriceAtOnce() async throws {
    try await withShop(seed: 1) { deployment, customers in
        await #expect(throws: Refusal.unknownItem) { try await customers.anyServer.add(id("cake"), to: id("party")) }
        try await customers.anyServer.setPrice(of: id("cake"), cents: 500)
        _ = try await customers.anyServer.add(id("cake"), to: id("party"))
        for cents in [450, 400] {
            try await customers.anyServer.setPrice(of: id("cake"), cents: UInt32(cents))
            for server in deployment.servers {
                #expect(try await server.application.bill(of: id("party")).cents == cents)
            }
        }
    }
}

@Test func anEarlierOwnerCannotOverwriteTheCartsOfANewerOne() throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: "carts-\(UUID())")
    defer { try? FileManager.default.removeItem(at: folder) }
    let database = try Database(folder: folder.path)
    try database.save(["ada": Cart(items: ["tea": 1])], of: 0, epoch: 1)
    _ = try database.claim(0, epoch: 2)
    try database.save([:], of: 0, epoch: 1)
    #expect(try database.claim(0, epoch: 3)["ada"]?.items == ["tea": 1])
}

@Test func aNameCannotLeaveTheFolder() {
    for name in ["", "..", "a/b", "é", String(repeating: "x", count: 65)] { #expect(ID(name) == nil) }
}
