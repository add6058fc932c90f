// SPDX-License-Identifier: Apache-2.0

/// The carts of the shards that this node owns. Reads use the memory, and a change is saved before it is confirmed.
actor OwnedCarts {
    private struct Shard {
        let owner: Database.Owner
        var carts: [String: Cart]
    }

    private let node: String
    private let database: Database
    private var shards: [Int: Shard] = [:]

    init(node: String, database: Database) {
        self.node = node
        self.database = database
    }

    func load(_ shard: Int, epoch: UInt64) throws {
        let owner = Database.Owner(epoch: epoch, node: self.node)
        self.shards[shard] = Shard(owner: owner, carts: try self.database.claim(shard, for: owner))
    }

    /// A shard is stopped only after its requests have ended, so the next owner loads all their changes.
    func drop(_ shard: Int) {
        self.shards[shard] = nil
    }

    func perform(_ command: Command, on id: String, in number: Int) throws -> Cart {
        guard var shard = self.shards[number] else { throw Refusal.hasNewerOwner }
        var cart = shard.carts[id] ?? Cart()
        switch command {
        case .read:
            return cart
        case .empty:
            cart = Cart()
        case .add(let item):
            guard !cart.items.isEmpty || shard.carts.count < 1_000 else { throw Refusal.tooManyCarts }
            cart.items[item, default: 0] += 1
            guard cart.items.count <= 100, cart.items.values.reduce(0, +) <= 10_000 else { throw Refusal.cartIsFull }
        }
        shard.carts[id] = cart.items.isEmpty ? nil : cart
        try self.database.save(shard.carts, of: number, as: shard.owner)
        self.shards[number] = shard
        return cart
    }
}
