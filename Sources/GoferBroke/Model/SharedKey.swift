// SPDX-License-Identifier: Apache-2.0
// The key of a shared value, with the type of its values.

/// The key of a value that belongs to the cluster, with the type of its values.
///
///     extension SharedKey where Value == Bool {
///         static var newCheckout: Self { .init("flags", "new_checkout") }
///     }
///     try await node.shared.set(.newCheckout, to: true)
///
/// Shared keys have their own name space: a ``DeltaKey`` with the same group and key names another value.
public struct SharedKey<Value: DeltaValue>: Sendable, Hashable, CustomStringConvertible {
    /// The group, 1 to 248 bytes.
    public let group: DeltaLabel
    /// The key, at most 1,024 bytes.
    public let key: DeltaLabel

    /// A key by group and name.
    public init(_ group: String, _ key: String) {
        self.init(group: DeltaLabel(group), key: DeltaLabel(key))
    }

    /// A key by labels, which may be any bytes.
    public init(group: DeltaLabel, key: DeltaLabel) {
        self.group = group
        self.key = key
    }

    /// The group and the key, separated by a colon.
    public var description: String {
        "\(self.group):\(self.key)"
    }
}

/// The group and key of a shared value of any type. The order is that of the bytes.
package struct SharedName: Sendable, Hashable, Comparable, CustomStringConvertible {
    package var group: DeltaLabel
    package var key: DeltaLabel

    package init(group: DeltaLabel, key: DeltaLabel) {
        self.group = group
        self.key = key
    }

    package static func < (left: Self, right: Self) -> Bool {
        left.group == right.group ? left.key < right.key : left.group < right.group
    }

    package var description: String {
        "\(self.group):\(self.key)"
    }
}
