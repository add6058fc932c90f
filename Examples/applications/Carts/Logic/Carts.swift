// SPDX-License-Identifier: Apache-2.0
// Shopping carts that live in the memory of their shard's owner, with prices from a cache that the nodes share.

import GoferBroke
import GoferBrokeKit
import ServiceLifecycle

/// The carts of the whole cluster. Any node takes any request, and passes it to the cart's owner.
public struct Carts: Service {
    let shards: Shards
    private let prices: ClusterCache<Price>
    private let database: Database
    private let owned: OwnedCarts
    private static let request = RequestKey<Command, Cart>("cart")

    /// The node gets shards once ``run()`` is called.
    public init(on node: any ClusterNode, database: Database) throws {
        self.database = database
        self.prices = try ClusterCache(on: node, name: "prices") { item in try database.price(of: item) }
        self.shards = try Shards(on: node, options: .init(name: "carts", count: 32))
        self.owned = OwnedCarts(node: node.name, database: database)
        try self.shards.serve(Self.request) { [shards, owned] cart, command in
            try await owned.perform(command, on: cart, in: shards.shard(of: cart))
        }
    }

    /// What a process runs after its node. They stop from last to first, so the server finishes its requests before the handoff.
    public func services(with server: any Service) -> [any Service] {
        [self.prices, self, server]
    }

    /// Loads and drops each shard as it moves. A load that fails is retried. At a graceful shutdown it hands all shards over.
    public func run() async throws {
        try await self.shards.run { start in
            try await self.owned.load(start.shard, epoch: start.epoch)
        } stop: { stop in
            await self.owned.drop(stop.shard)
        }
    }

    /// Adds one piece of an item that has a price.
    public func add(_ item: ID, to cart: ID) async throws -> Bill {
        guard try await self.prices.value(for: item.text).cents != nil else { throw Refusal.unknownItem }
        return try await self.send(.add(item: item.text), to: cart)
    }

    /// The content of a cart. A cart that nobody has used is empty.
    public func bill(of cart: ID) async throws -> Bill {
        try await self.send(.read, to: cart)
    }

    /// Removes a cart.
    public func empty(_ cart: ID) async throws -> Bill {
        try await self.send(.empty, to: cart)
    }

    /// When this returns, every live node uses the new price.
    public func setPrice(of item: ID, cents: UInt32) async throws {
        try self.database.setPrice(Price(cents: cents), of: item.text)
        try await self.prices.invalidate(item.text)
    }

    private func send(_ command: Command, to cart: ID) async throws -> Bill {
        // The timeout covers the 20 s for which a lone node waits before it takes shards.
        let content = try await self.shards.request(Self.request, key: cart.text, command, timeout: .seconds(30), throwing: Refusal.self)
        var bill = Bill(items: content.items, cents: 0)
        for (item, quantity) in content.items.sorted(by: <) {
            bill.cents += try await quantity * Int(self.prices.value(for: item).cents ?? 0)
        }
        return bill
    }
}
