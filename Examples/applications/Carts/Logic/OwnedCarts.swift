// SPDX-License-Identifier: Apache-2.0

import GoferBrokeKit

/// The carts of the shards that this node owns.
actor OwnedCarts {
    private let database: Database
    private var shards: [Int: [String: Cart]] = [:]
    private var epochs: [Int: UInt64] = [:]
    private var changed: Set<Int> = []

    init(database: Database) {
        self.database = database
    }

    /// The next owner of a lost shard starts after this has returned, so it loads what is saved here.
    func apply(_ change: ShardChange, of owner: Shards) throws {
        for shard in change.lost {
            self.changed.remove(shard)
            let carts = self.shards.removeValue(forKey: shard)
            // A shard that was taken over has had a newer owner, whose carts must not be overwritten.
            if let carts, !change.takenOver.contains(shard) {
                try self.database.save(carts, of: shard, epoch: self.epochs[shard, default: 0])
            }
        }
        for shard in change.gained {
            let epoch = owner.epoch(of: shard) ?? 0
            self.epochs[shard] = epoch
            self.shards[shard] = try self.database.claim(shard, epoch: epoch)
        }
    }

    /// Limits what a crash loses. After a pause, this can run before the loss of a shard is reported, so the epoch fences it.
    func saveChangedShards() throws {
        for (shard, carts) in self.shards where self.changed.contains(shard) {
            try self.database.save(carts, of: shard, epoch: self.epochs[shard, default: 0])
        }
        self.changed = []
    }

    func perform(_ command: Command, on id: String, in shard: Int) throws(Refusal) -> Cart {
        var cart = self.shards[shard]?[id] ?? Cart()
        switch command {
        case .read:
            return cart
        case .empty:
            cart = Cart()
        case .add(let item):
            let cartCount = self.shards[shard]?.count ?? 0
            guard !cart.items.isEmpty || cartCount < 1_000 else { throw .tooManyCarts }
            cart.items[item, default: 0] += 1
            guard cart.items.count <= 100, cart.items.values.reduce(0, +) <= 10_000 else { throw .cartIsFull }
        }
        self.shards[shard]?[id] = cart.items.isEmpty ? nil : cart
        self.changed.insert(shard)
        return cart
    }
}
