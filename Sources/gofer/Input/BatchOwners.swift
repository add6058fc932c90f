// SPDX-License-Identifier: Apache-2.0
// Keeps the values of several owners in one batch from replacing each other.

internal import GoferBroke

/// Knows whose value each key of the node holds, while `gofer set --batch` reads the output of `gofer list` or `gofer watch`.
///
/// The lines of one owner are a copy, and may replace the node's values. With several owners, it would depend on their order which
/// value remains.
struct BatchOwners {
    private struct Key: Hashable {
        var group: DeltaLabel
        var key: DeltaLabel

        init?(_ line: BatchLine) {
            guard let group = line.label("group"), let key = line.label("key") else { return nil }
            (self.group, self.key) = (group, key)
        }
    }

    private let node: DeltaLabel
    private var firstOwner: DeltaLabel?
    /// Whether the lines seen so far name more than one owner.
    private(set) var hasSeveral = false
    /// The node's limit on keys bounds this, because ``forget(_:)`` removes refused lines.
    private var held: [Key: (owner: DeltaLabel, content: Int)] = [:]

    init(node: String) {
        self.node = DeltaLabel(node)
    }

    /// Whether the line has the value of another node.
    func isForeign(_ line: BatchLine) -> Bool {
        line.label("node").map { $0 != self.node } ?? false
    }

    /// Notes the owner of a line, which may be one that is set later.
    mutating func see(_ line: BatchLine) {
        guard !self.hasSeveral, let owner = line.label("node") else { return }
        self.hasSeveral = (self.firstOwner ?? owner) != owner
        self.firstOwner = owner
    }

    /// The owner of a different value that this line of another node would replace.
    func ownerReplaced(by line: BatchLine) -> DeltaLabel? {
        guard self.isForeign(line), let key = Key(line), let held = self.held[key] else { return nil }
        return held.owner != line.label("node") && held.content != Self.content(of: line) ? held.owner : nil
    }

    /// Notes that the node has the line's value. An equal value keeps its first owner.
    mutating func hold(_ line: BatchLine) {
        guard let key = Key(line) else { return }
        let content = Self.content(of: line)
        if self.held[key]?.content != content { self.held[key] = (line.label("node") ?? self.node, content) }
    }

    /// Undoes ``hold(_:)`` for a line that the node refused.
    mutating func forget(_ line: BatchLine) {
        guard let key = Key(line), self.held[key]?.content == Self.content(of: line) else { return }
        self.held[key] = nil
    }

    /// A value that expires differs from one that does not.
    private static func content(of line: BatchLine) -> Int {
        var hasher = Hasher()
        for name in ["type", "value"] { (line[name] ?? []).withUnsafeBytes { hasher.combine(bytes: $0) } }
        hasher.combine(line["ttl_ms"] != nil)
        return hasher.finalize()
    }
}
