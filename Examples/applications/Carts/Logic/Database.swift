// SPDX-License-Identifier: Apache-2.0

import Foundation

/// A folder that all nodes share stands in for a database.
public struct Database: Sendable {
    /// One ownership of a shard. The two sides of a partition can choose the same epoch, so it has the node too.
    struct Owner: Codable, Equatable {
        var epoch: UInt64
        var node: String
    }

    private struct StoredShard: Codable {
        var owner: Owner
        var carts: [String: Cart]
    }

    private let folder: URL

    /// Creates the folder if it does not exist.
    public init(folder: String) throws {
        self.folder = URL(filePath: folder)
        try FileManager.default.createDirectory(at: self.folder, withIntermediateDirectories: true)
    }

    /// Loads a shard for a new owner. From then on, the saves of earlier owners are refused.
    func claim(_ shard: Int, for owner: Owner) throws -> [String: Cart] {
        try self.withLock(on: shard) {
            let stored = try self.stored(shard)
            let carts = stored?.carts ?? [:]
            if owner.epoch >= stored?.owner.epoch ?? 0 {
                try self.write(StoredShard(owner: owner, carts: carts), to: "shard-\(shard).json")
            }
            return carts
        }
    }

    /// Throws ``Refusal/hasNewerOwner`` unless the shard's latest claim is this owner's.
    func save(_ carts: [String: Cart], of shard: Int, as owner: Owner) throws {
        try self.withLock(on: shard) {
            guard try self.stored(shard)?.owner == owner else { throw Refusal.hasNewerOwner }
            try self.write(StoredShard(owner: owner, carts: carts), to: "shard-\(shard).json")
        }
    }

    /// Stands in for a transaction, because other processes use the folder too.
    private func withLock<Result>(on shard: Int, _ body: () throws -> Result) throws -> Result {
        let file = open(self.folder.appending(path: "shard-\(shard).lock").path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO) }
        defer { close(file) }
        guard flock(file, LOCK_EX) == 0 else { throw POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO) }
        return try body()
    }

    private func stored(_ shard: Int) throws -> StoredShard? {
        try self.read("shard-\(shard).json")
    }

    func price(of item: String) throws -> Price {
        try self.read("price-\(item).json") ?? Price(cents: nil)
    }

    func setPrice(_ price: Price, of item: String) throws {
        try self.write(price, to: "price-\(item).json")
    }

    private func read<Value: Decodable>(_ name: String) throws -> Value? {
        do {
            return try JSONDecoder().decode(Value.self, from: Data(contentsOf: self.folder.appending(path: name)))
        } catch CocoaError.fileReadNoSuchFile {
            return nil
        }
    }

    private func write(_ value: some Encodable, to name: String) throws {
        try JSONEncoder().encode(value).write(to: self.folder.appending(path: name), options: .atomic)
    }
}
