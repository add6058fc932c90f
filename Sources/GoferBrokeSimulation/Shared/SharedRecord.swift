// SPDX-License-Identifier: Apache-2.0
// Decodes the deltas that carry shared values, as docs/WIRE.md describes them.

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

/// An entry of an engine's table of shared values, or a published copy of one.
struct SharedRecord: Hashable {
    enum Kind: Hashable {
        case value, deletion, mark, purge
    }

    /// The number of a write within the process that made it.
    struct Origin: Hashable {
        let process: UInt64
        let number: UInt64
    }

    static let groupPrefix = Array("shared/".utf8)

    let key: DeltaLabel
    let kind: Kind
    let rank: SharedRank
    let origin: Origin

    /// Nil if it is not such a delta.
    init?(group: [UInt8], key: [UInt8], value: [UInt8]) {
        guard group.starts(with: Self.groupPrefix), value.count > 10 else { return nil }
        let typeAt = 10 + Int(value[9])
        guard value.count > typeAt + 9, let last = value[(typeAt + 9)...].firstIndex(where: { $0 < 0x80 }) else { return nil }
        func bigEndian(at start: Int) -> UInt64 { value[start..<start + 8].reduce(0) { $0 << 8 | UInt64($1) } }
        self.key = DeltaLabel(bytes: key)
        self.kind = [253: .mark, 254: .purge, 255: .deletion][value[typeAt]] ?? .value
        let (writer, process) = (DeltaLabel(bytes: Array(value[10..<typeAt])), bigEndian(at: typeAt + 1))
        self.rank = SharedRank(stamp: bigEndian(at: 1), writer: writer, process: process)
        let number = value[(typeAt + 9)...last].reversed().reduce(UInt64(0)) { $0 << 7 | UInt64($1 & 0x7f) }
        self.origin = Origin(process: process, number: number)
    }

    var isWrite: Bool { self.kind == .value || self.kind == .deletion }
}

extension EngineHandle {
    /// The winner of each key, and the marks and purge records.
    func sharedTable(now: UInt64) -> [SharedRecord] {
        self.saveShared(now: now).compactMap { SharedRecord(group: $0.group, key: $0.key, value: $0.value) }
    }

    /// The keys of the values whose expiry rests on a stored time.
    func sharedEstimates(now: UInt64) -> Set<DeltaLabel> {
        Set(self.saveShared(now: now).filter { $0.longestTimeToLive > $0.timeToLive }.map { DeltaLabel(bytes: $0.key) })
    }

    /// What a member publishes, as far as this engine knows.
    func sharedCopies(of member: String) -> [SharedRecord] {
        (self.deltas(of: member, lane: .system) ?? []).compactMap {
            SharedRecord(group: $0.group.bytes, key: $0.key.bytes, value: $0.bytes)
        }
    }
}
