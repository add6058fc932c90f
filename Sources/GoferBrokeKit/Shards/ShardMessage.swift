// SPDX-License-Identifier: Apache-2.0
// The requests and answers of the shard handoff.

internal import GoferBroke

/// How far a node owns or claims a shard.
enum ShardLevel: UInt8, Comparable, Sendable {
    case unowned, replica, primary

    static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// A request or an answer. This is a lasting format: a later version may only add kinds and append bytes.
///
///     "GS"  version:1  kind:1  count:4  replicas:1  view:8  levels:(count + 3) / 4
///
/// Numbers are big-endian. Only `claims` and `takenOver` have levels: two bits for each shard, beginning with the lowest bits.
struct ShardMessage: Equatable, Sendable {
    enum Kind: UInt8 {
        /// Asks for the receiver's claims. An unknown kind counts as this one.
        case ask
        /// The answer to every request: what the sender holds or is acquiring.
        case claims
        /// The shards that the sender gained while it considered the receiver dead.
        case takenOver
        /// The sender has released everything and will not claim anything again.
        case retired
    }

    private static let magic = Array("GS".utf8)
    private static let headerSize = 17

    let kind: Kind
    let count: Int
    let replicas: Int
    /// A hash of the names and generations of the sender's live members.
    let view: UInt64
    private let packed: [UInt8]

    init(_ kind: Kind, count: Int, replicas: Int, view: UInt64, levels: [ShardLevel] = []) {
        var packed = [UInt8](repeating: 0, count: (levels.count + 3) / 4)
        for (shard, level) in levels.enumerated() where level != .unowned {
            packed[shard / 4] |= level.rawValue << (shard % 4 * 2)
        }
        (self.kind, self.count, self.replicas, self.view, self.packed) = (kind, count, replicas, view, packed)
    }

    init?(_ bytes: [UInt8]) {
        guard bytes.count >= Self.headerSize, bytes.starts(with: Self.magic), bytes[2] >= 1 else { return nil }
        func number(_ range: Range<Int>) -> UInt64 { bytes[range].reduce(0) { $0 << 8 | UInt64($1) } }
        self.kind = Kind(rawValue: bytes[3]) ?? .ask
        self.count = Int(clamping: number(4..<8))
        self.replicas = Int(bytes[8])
        self.view = number(9..<17)
        guard self.count <= CorePlacement.shardCountMax else { return nil }
        let size = self.kind == .claims || self.kind == .takenOver ? (self.count + 3) / 4 : 0
        guard bytes.count >= Self.headerSize + size else { return nil }
        self.packed = Array(bytes[Self.headerSize..<Self.headerSize + size])
    }

    var bytes: [UInt8] {
        func number(_ value: UInt64, size: Int) -> [UInt8] { (0..<size).reversed().map { UInt8(truncatingIfNeeded: value >> ($0 * 8)) } }
        var bytes = Self.magic + [1, self.kind.rawValue]
        bytes += number(UInt64(self.count), size: 4)
        bytes.append(UInt8(clamping: self.replicas))
        bytes += number(self.view, size: 8)
        return bytes + self.packed
    }

    func level(of shard: Int) -> ShardLevel {
        guard shard / 4 < self.packed.count else { return .unowned }
        return ShardLevel(rawValue: (self.packed[shard / 4] >> (shard % 4 * 2)) & 3) ?? .primary
    }
}
