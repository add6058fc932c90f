// SPDX-License-Identifier: Apache-2.0
// Decodes the deltas that carry users' writes of shared values, as docs/WIRE.md describes them.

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
    /// The number of a write within the process that made it.
    struct Origin: Hashable {
        let process: UInt64
        let number: UInt64
    }

    /// The group of the deltas that carry the workload's writes.
    static let group = DeltaLabel("shared/\(SharedChecker.group)")
    /// The group of the deltas in which engines tell each other which writes are obsolete.
    static let summaryGroup: DeltaLabel = "shared"

    let origin: Origin
    /// A deletion, or a value that has expired.
    let isTombstone: Bool
    private let value: [UInt8]

    /// Nil if it is not such a delta.
    init?(group: [UInt8], value: [UInt8]) {
        guard group == Self.group.bytes, value.count > 10 else { return nil }
        let typeAt = 10 + Int(value[9])
        guard value.count > typeAt + 9, let last = value[(typeAt + 9)...].firstIndex(where: { $0 < 0x80 }) else { return nil }
        let number = value[(typeAt + 9)...last].reversed().reduce(UInt64(0)) { $0 << 7 | UInt64($1 & 0x7f) }
        self.origin = Origin(process: Self.bigEndian(value, at: typeAt + 1), number: number)
        self.isTombstone = value[typeAt] == 255
        self.value = value
    }

    var rank: SharedRank {
        let writer = DeltaLabel(bytes: Array(self.value[10..<10 + Int(self.value[9])]))
        return SharedRank(stamp: Self.bigEndian(self.value, at: 1), writer: writer, process: self.origin.process)
    }

    private static func bigEndian(_ bytes: [UInt8], at start: Int) -> UInt64 {
        bytes[start..<start + 8].reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension EngineHandle {
    /// The writes that a member publishes, as far as this engine knows.
    func sharedCopies(of member: String) -> [SharedRecord] {
        (self.deltas(of: member, lane: .system) ?? []).compactMap { SharedRecord(group: $0.group.bytes, value: $0.bytes) }
    }

    /// The group of the summaries also has a flag, which stays in the lane of a departed member.
    func publishedSummaryCount(of member: String) -> Int {
        let deltas = self.deltas(of: member, lane: .system) ?? []
        return deltas.count { $0.group == SharedRecord.summaryGroup && $0.key.bytes.starts(with: "summary/".utf8) }
    }
}
