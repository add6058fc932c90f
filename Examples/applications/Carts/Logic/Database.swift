// SPDX-License-Identifier: Apache-2.0

import Foundation

/// A folder that all nodes share stands in for a database.
public struct Database: Sendable {
    private let folder: URL

    /// Creates the folder if it does not exist.
    public init(folder: String) throws {
        self.folder = URL(filePath: folder)
        try FileManager.default.createDirectory(at: self.folder, withIntermediateDirectories: true)
    }

    func carts(of shard: Int) throws -> [String: Cart] {
        try self.read("shard-\(shard).json") ?? [:]
    }

    func save(_ carts: [String: Cart], of shard: Int) throws {
        try self.write(carts, to: "shard-\(shard).json")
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
