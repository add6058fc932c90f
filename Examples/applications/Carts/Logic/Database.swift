// SPDX-License-Identifier: Apache-2.0

import Foundation

/// A folder that all nodes share stands in for a database.
public struct Database: Sendable {
    private struct StoredShard: Codable {
        var epoch: UInt64
        var carts: [String: Cart]
    }

    private let folder: URL

    /// Creates the folder if it does not exist.
    public init(folder: String) throws {
        self.folder = URL(filePath: folder)
        try FileManager.default.createDirectory(at: self.folder, withIntermediateDirectories: true)
    }

    /// Loads a shard for a new owner. From then on, the saves of earlier owners change nothing.
    func claim(_ shard: Int, epoch: UInt64) throws -> [String: Cart] {
        let carts = try self.stored(shard)?.carts ?? [:]
        try self.save(carts, of: shard, epoch: epoch)
        return carts
    }

    /// Does nothing if a newer owner has claimed the shard. A real database would compare and write in one statement.
    func save(_ carts: [String: Cart], of shard: Int, epoch: UInt64) throws {
        guard try epoch >= self.stored(shard)?.epoch ?? 0 else { return }
        try self.write(StoredShard(epoch: epoch, carts: carts), to: "shard-\(shard).json")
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
