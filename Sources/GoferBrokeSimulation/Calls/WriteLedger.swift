// SPDX-License-Identifier: Apache-2.0
// The writes that receipts and ordered writes refer to, and which of them each node has held.

internal import GoferBroke

/// Every write has a number that is greater than all before it, and its value begins with that number. So the checks do not depend
/// on the engine's versions. Each function that returns a string returns the guarantee that was broken, or nil.
struct WriteLedger {
    static let group: DeltaLabel = "calls"

    struct Write {
        var key: DeltaLabel
        var number: UInt64
        var isDelete: Bool
    }

    private struct Copy: Hashable {
        var reader: String
        var owner: String
        var key: DeltaLabel
    }

    private var nextNumber: UInt64 = 1
    /// By owner: the last write of each key, oldest first.
    private(set) var latest: [String: [Write]] = [:]
    /// By the number of an ordered write: the owner's last writes of its other keys at that time.
    private var earlier: [UInt64: [Write]] = [:]
    /// The greatest number that a reader has held. It may have restarted or forgotten the owner since.
    private var held: [Copy: UInt64] = [:]
    /// By owner and key: the number of the last delete.
    private var deleted: [String: [DeltaLabel: UInt64]] = [:]

    mutating func add(key: DeltaLabel, of owner: String, isDelete: Bool, isOrdered: Bool) -> Write {
        let write = Write(key: key, number: self.nextNumber, isDelete: isDelete)
        let others = self.latest[owner, default: []].filter { $0.key != key }
        self.nextNumber += 1
        self.latest[owner] = others + [write]
        if isOrdered { self.earlier[write.number] = others }
        if isDelete { self.deleted[owner, default: [:]][key] = write.number }
        return write
    }

    /// The owner has started without its data.
    mutating func dropWrites(of owner: String) {
        self.latest[owner] = nil
    }

    func isOrdered(_ number: UInt64) -> Bool {
        self.earlier[number] != nil
    }

    /// Whether the write is a delete, or its key was deleted after it.
    func wasDeleted(_ write: Write, of owner: String) -> Bool {
        (self.deleted[owner]?[write.key] ?? 0) >= write.number
    }

    mutating func noteHeld(_ number: UInt64, key: DeltaLabel, of owner: String, by reader: String) {
        let copy = Copy(reader: reader, owner: owner, key: key)
        self.held[copy] = max(self.held[copy] ?? 0, number)
    }

    /// The number of the value that a node holds now.
    static func number(of key: DeltaLabel, from owner: String, at reader: NodePlace) -> UInt64? {
        reader.engine?.delta(lane: .user, group: Self.group, key: key, from: owner)?.bytes.leadingNumber
    }

    /// `reader` holds the ordered write `number` now.
    func checkOrder(_ number: UInt64, of owner: String, at reader: NodePlace) -> String? {
        let latest = self.latest[owner] ?? []
        for write in self.earlier[number] ?? [] where latest.contains(where: { $0.number == write.number }) {
            if Self.number(of: write.key, from: owner, at: reader) != (write.isDelete ? nil : write.number) {
                return "sees the ordered write \(number) of \(owner), but not its earlier write \(write.number) of \(write.key)"
            }
        }
        return nil
    }

    /// `reader` has acknowledged the write.
    func checkReceipt(for write: Write, of owner: String, at reader: NodePlace) -> String? {
        let present = Self.number(of: write.key, from: owner, at: reader)
        let greatest = max(present ?? 0, self.held[Copy(reader: reader.name, owner: owner, key: write.key)] ?? 0)
        let isDeleted = present == nil && self.wasDeleted(write, of: owner)
        guard greatest < write.number, !isDeleted else { return nil }
        return "was acknowledged by \(reader.name), which has write \(greatest) of \(write.key) instead of \(write.number)"
    }
}
