// SPDX-License-Identifier: Apache-2.0
// The C library's placement functions, for GoferBrokeKit. include/goferbroke/placement.h describes them.

internal import CGoferBroke

package enum CorePlacement {
    package struct Candidate: Sendable, Hashable {
        package var name: String
        package var zone: String
        package var weight: UInt32

        package init(name: String, zone: String, weight: UInt32) {
            self.name = name
            self.zone = zone
            self.weight = weight
        }
    }

    package static let shardCountMax = Int(GB_PLACEMENT_SHARDS_MAX)
    package static let replicaCountMax = Int(GB_PLACEMENT_REPLICAS_MAX)

    package static func shard(of key: [UInt8], count: Int) -> Int {
        key.withUnsafeBufferPointer { Int(gb_placement_shard(gb_slice($0), UInt32(clamping: count))) }
    }

    package static func weight(tags: [String: String]) -> UInt32 {
        Self.withSlices((tags["weight"] ?? "").slice, (tags["draining"] ?? "").slice) { gb_placement_weight($0, $1) }
    }

    package static func score(key: [UInt8], name: String, weight: UInt32) -> UInt64 {
        Self.withSlices(key, name.slice) { gb_placement_score($0, $1, weight) }
    }

    /// For each shard, the positions of its owners in `members`, the primary first.
    package static func assign(_ members: [Candidate], shardCount: Int, replicaCount: Int) throws(GoferBrokeError) -> [[Int]] {
        let operation = "assign shards"
        // Checked here too, because the result is allocated before the call.
        guard (1...Self.shardCountMax).contains(shardCount), (1...Self.replicaCountMax).contains(replicaCount) else {
            let reason =
                "expected 1 to \(Self.shardCountMax) shards and 1 to \(Self.replicaCountMax) replicas, "
                + "found \(shardCount) shards and \(replicaCount) replicas"
            throw GoferBrokeError(code: .invalidArgument, operation: operation, reason: reason)
        }
        var owners = [UInt32](repeating: .max, count: shardCount * replicaCount)
        var info = gb_err_info()
        let text = members.flatMap { $0.name.slice + $0.zone.slice }
        let result = text.withUnsafeBufferPointer { text in
            var offset = 0
            func next(_ part: String) -> gb_slice {
                defer { offset += part.utf8.count }
                return gb_slice(UnsafeBufferPointer(rebasing: text[offset..<offset + part.utf8.count]))
            }
            let table = members.map { gb_placement_member(name: next($0.name), zone: next($0.zone), weight: $0.weight) }
            return gb_placement_assign(table, UInt32(clamping: table.count), UInt32(shardCount), UInt32(replicaCount), nil, &owners, &info)
        }
        try GoferBrokeError.check(result, info, operation)
        return (0..<shardCount).map { shard in
            owners[shard * replicaCount..<(shard + 1) * replicaCount].filter { $0 != .max }.map { Int($0) }
        }
    }

    private static func withSlices<Result>(_ first: [UInt8], _ second: [UInt8], _ body: (gb_slice, gb_slice) -> Result) -> Result {
        first.withUnsafeBufferPointer { first in second.withUnsafeBufferPointer { body(gb_slice(first), gb_slice($0)) } }
    }
}
