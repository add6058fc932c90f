// SPDX-License-Identifier: Apache-2.0
// The bytes of the members' own values.

internal import CGoferBroke

/// Sizes in bytes, as `Cluster.MaxOwnSize` counts them. This is also `own_values` in the answer to `info`.
package struct OwnSizes: Codable, Sendable, Hashable {
    /// A member and the size of its values.
    package struct Owner: Codable, Sendable, Hashable {
        package var node: String
        package var bytes: UInt64
    }

    /// Of all members, including dead and departed ones.
    package var bytes: UInt64
    /// Of this node.
    package var localBytes: UInt64
    /// `Cluster.MaxOwnSize`; 0 if there is no limit.
    package var localBytesMax: UInt64
    /// At most three, in descending order.
    package var largest: [Owner]

    private enum CodingKeys: String, CodingKey {
        case bytes, largest
        case localBytes = "local_bytes"
        case localBytesMax = "max_local_bytes"
    }
}

extension NodeHandle {
    /// - Throws: `closed`.
    func ownSizes() async throws(GoferBrokeError) -> OwnSizes {
        let operation = "read the size of own values"
        return try await self.onLoop(operation) { () throws(GoferBrokeError) in
            try self.withNode(operation) { node throws(GoferBrokeError) in OwnSizes(gb_bridge_read_own_sizes(node)) }
        }
    }
}

extension OwnSizes {
    fileprivate init(_ sizes: gb_bridge_own_sizes) {
        let owners = withUnsafeBytes(of: sizes.largest) { Array($0.bindMemory(to: gb_bridge_owner.self)) }
        self.bytes = sizes.total
        self.localBytes = sizes.local
        self.localBytesMax = sizes.local_max
        self.largest = owners.filter { $0.size > 0 }.map { Owner(node: $0.name.text, bytes: $0.size) }
    }
}
