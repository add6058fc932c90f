// SPDX-License-Identifier: Apache-2.0
// Decodes the deltas that carry users' writes of shared values, as docs/protocol/EXTENSIONS.md describes them.

internal import GoferBroke

/// The rank of a write among those of its key.
struct SharedRank: Hashable, Comparable {
    let stamp: UInt64
    let writer: DeltaLabel
    /// Two processes of one name can choose the same stamp.
    let process: UInt64

    static func < (left: Self, right: Self) -> Bool {
        (left.stamp, left.writer, left.process) < (right.stamp, right.writer, right.process)
    }
}

/// A user's write in an engine's table or in a lane. The engine's own records stay opaque.
struct SharedRecord {
    /// The group of the deltas that carry the workload's writes.
    static let group = DeltaLabel("shared/\(SharedChecker.group)")
    /// The group of the deltas in which engines publish their summaries of obsolete writes.
    static let summaryGroup: DeltaLabel = "shared"

    let key: DeltaLabel
    let rank: SharedRank
    /// Its id is this number and the rank's process.
    let idNumber: UInt64
    /// A deletion, or a value that has expired.
    let isTombstone: Bool
    /// The number that the value begins with. It means nothing in a tombstone.
    let number: UInt64

    /// Nil if it is not such a delta.
    init?(group: [UInt8], key: [UInt8], value: [UInt8]) {
        guard group == Self.group.bytes, value.count > 10 else { return nil }
        let typeAt = 10 + Int(value[9])
        // The id's number and the time of the write are varints.
        guard value.count > typeAt + 9, let idEnd = value[(typeAt + 9)...].firstIndex(where: { $0 < 0x80 }),
            let headerEnd = value[(idEnd + 1)...].firstIndex(where: { $0 < 0x80 })
        else { return nil }
        let writer = DeltaLabel(bytes: Array(value[10..<typeAt]))
        self.key = DeltaLabel(bytes: key)
        self.rank = SharedRank(stamp: Self.bigEndian(value, at: 1), writer: writer, process: Self.bigEndian(value, at: typeAt + 1))
        self.idNumber = value[(typeAt + 9)...idEnd].reversed().reduce(0) { $0 << 7 | UInt64($1 & 0x7f) }
        self.isTombstone = value[typeAt] == 255
        self.number = value[(headerEnd + 1)...].prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    init?(_ stored: StoredShared) {
        self.init(group: stored.group, key: stored.key, value: stored.value)
    }

    init?(_ delta: Delta) {
        self.init(group: delta.group.bytes, key: delta.key.bytes, value: delta.bytes)
    }

    private static func bigEndian(_ bytes: [UInt8], at start: Int) -> UInt64 {
        bytes[start..<start + 8].reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension EngineHandle {
    /// The writes that a member publishes, as far as this engine knows.
    func sharedCopies(of member: String) -> [SharedRecord] {
        (self.deltas(of: member, lane: .system) ?? []).compactMap { SharedRecord($0) }
    }

    func sharedCopy(of key: DeltaLabel, from member: String) -> SharedRecord? {
        self.delta(lane: .system, group: SharedRecord.group, key: key, from: member).flatMap { SharedRecord($0) }
    }

    /// The group of the summaries also has a flag, which stays in the lane of a departed member.
    func publishedSummaryCount(of member: String) -> Int {
        let deltas = self.deltas(of: member, lane: .system) ?? []
        return deltas.count { $0.group == SharedRecord.summaryGroup && $0.key.bytes.starts(with: "summary/".utf8) }
    }
}
