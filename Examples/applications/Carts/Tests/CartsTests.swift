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
    /// A cart has at least all confirmed pieces, and at most all that were sent.
    private struct Ledger {
        var sent = 0
        var confirmed = 0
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
        self.ledgers.withLock { $0[cart]?.confirmed += 1 }
    }

    /// Checks each cart on each node, and takes what it finds as the new starting point.
    func check(after fault: Comment) async throws {
        for cart in Self.carts {
            var quantities: Set<Int> = []
            for server in self.deployment.servers {
                quantities.insert(try await server.application.bill(of: id(cart)).items["tea"] ?? 0)
            }
            try #require(quantities.count == 1, fault)
            let quantity = try #require(quantities.first)
            let ledger = self.ledgers.withLock { $0[cart] ?? Ledger() }
            try #require((ledger.confirmed...ledger.sent).contains(quantity), "\(cart) after \(fault)")
            self.ledgers.withLock { $0[cart] = Ledger(sent: quantity, confirmed: quantity) }
        }
    }
}

private func id(_ text: String) throws -> ID {
    try #require(ID(text))
}

private func withShop(
    seed: UInt64,
    in folder: URL = FileManager.default.temporaryDirectory.appending(path: "carts-\(UUID())"),
    _ test: @escaping @Sendable (Deployment<Carts>, Customers) async throws -> Void
) async throws {
    defer { try? FileManager.default.removeItem(at: folder) }
    let database = try Database(folder: folder.path)
    let deployment = try Deployment(on: SimulatedCluster(seed: seed)) {
        try Carts(on: $0, database: database)
    } services: { carts, server in
        carts.services(with: server)
    }
    let customers = Customers(deployment)
    try await deployment.run {
        try await customers.anyServer.setPrice(of: id("tea"), cents: 300)
        for _ in 0..<32 { try await customers.addTea() }
        try await test(deployment, customers)
    }
}

@Test(arguments: seeds)
func aRollingRestartLosesNothingAndFailsNoRequest(seed: UInt64) async throws {
    try await withShop(seed: seed) { deployment, customers in
        try await deployment.underLoad(every: .milliseconds(100), customers.addTea) {
            try await deployment.rollingRestart(drainTime: .seconds(2))
        }
        try await customers.check(after: "a rolling restart")
        #expect(deployment.cluster.trace.filter { $0.contains("has the problem") || $0.contains("without handing over") } == [])
    }
}

@Test(arguments: seeds)
func aShardThatCannotBeLoadedFailsOnlyItsCarts(seed: UInt64) async throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: "carts-\(UUID())")
    try await withShop(seed: seed, in: folder) { deployment, customers in
        let damaged = customers.anyServer.shards.shard(of: Customers.carts[0])
        let file = folder.appending(path: "shard-\(damaged).json")
        let content = try Data(contentsOf: file)
        try Data("damaged".utf8).write(to: file)
        try await deployment.rollingRestart(drainTime: .seconds(2))
        for cart in Customers.carts {
            let bill = try? await customers.anyServer.bill(of: id(cart))
            #expect((bill == nil) == (customers.anyServer.shards.shard(of: cart) == damaged))
        }

        try content.write(to: file)
        try await deployment.cluster.sleep(for: .seconds(6))
        try await customers.check(after: "the repair of a shard")
    }
}

@Test(arguments: seeds)
func aKillLosesNoConfirmedChange(seed: UInt64) async throws {
    try await withShop(seed: seed) { deployment, customers in
        let victim = deployment.pick(deployment.cluster.nodes)
        try await deployment.underLoad(every: .milliseconds(100)) {
            try? await customers.addTea()
        } during: {
            try await deployment.pause(upTo: .seconds(5))
            try await deployment.kill(victim)
        }
        try await customers.check(after: "a kill")

        try await deployment.underLoad(every: .milliseconds(100), customers.addTea) {
            try await deployment.restart(victim)
            try await deployment.cluster.sleep(for: .seconds(5))
        }
        try await customers.check(after: "the restart of the killed node")
    }
}

@Test(arguments: seeds)
func inAPartitionOneOwnerConfirmsChangesAndTheyRemain(seed: UInt64) async throws {
    try await withShop(seed: seed) { deployment, customers in
        try await deployment.pause(upTo: .seconds(5))
        try await deployment.isolate(deployment.pick(deployment.cluster.nodes))
        try await deployment.cluster.sleep(for: .seconds(10))

        // Each cart now has an owner on each side. Both try to add an item that is named after them.
        var newerOwners: [String: String] = [:]
        for cart in Customers.carts {
            let owners = deployment.servers.filter { server in
                let shards = server.application.shards
                return shards.epoch(of: shards.shard(of: cart)) != nil
            }
            try #require(owners.count == 2)
            for server in owners {
                try await server.application.setPrice(of: id(server.node.name), cents: 1)
                do {
                    _ = try await server.application.add(id(server.node.name), to: id(cart))
                    try #require(newerOwners.updateValue(server.node.name, forKey: cart) == nil, "both owners confirmed a change")
                } catch Refusal.hasNewerOwner {}
            }
        }
        try #require(newerOwners.count == Customers.carts.count)
        try await deployment.heal()
        try await deployment.cluster.sleep(for: .seconds(10))

        try await customers.check(after: "a partition")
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
    let (first, second) = (Database.Owner(epoch: 1, node: "a"), Database.Owner(epoch: 1, node: "b"))
    _ = try database.claim(0, for: first)
    try database.save(["ada": Cart(items: ["tea": 1])], of: 0, as: first)
    _ = try database.claim(0, for: second)
    #expect(throws: Refusal.hasNewerOwner) { try database.save([:], of: 0, as: first) }
    #expect(try database.claim(0, for: Database.Owner(epoch: 2, node: "a"))["ada"]?.items == ["tea": 1])
}

@Test func aNameCannotLeaveTheFolder() {
    for name in ["", "..", "a/b", "é", String(repeating: "x", count: 65)] { #expect(ID(name) == nil) }
}
