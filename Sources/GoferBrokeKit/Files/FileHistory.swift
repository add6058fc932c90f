// SPDX-License-Identifier: Apache-2.0
// Decides which change of a name is the current one.

/// Identifies one put or removal of a name.
struct FileChange: Sendable, Hashable {
    let revision: Int
    let nonce: Int
}

/// What the members' records of one name say together.
///
/// A higher revision does not prove that its author knew a lower one, so each record lists the changes that it replaces.
struct FileHistory: Sendable {
    /// The most earlier changes that a record lists. A full list also stands for all lower revisions. This is part of the format.
    private static let countMax = 8

    private let records: [FileRecord]
    private let listed: Set<FileChange>
    private let replacedBelow: Int

    init(_ records: [FileRecord]) {
        self.records = records
        self.listed = Set(records.flatMap(\.history))
        self.replacedBelow = records.filter { $0.history.count >= Self.countMax }.compactMap(\.history.last?.revision).max() ?? 0
    }

    var highestRevision: Int { self.records.map(\.revision).max() ?? 0 }

    var winner: FileRecord? {
        let current = self.records.filter { !self.isReplaced($0) }
        // Only faulty records can all replace each other.
        return (current.isEmpty ? self.records : current).max { $0.loses(to: $1) }
    }

    /// The history of a new change.
    var latestChanges: [FileChange] {
        var seen: Set<FileChange> = []
        let changes = (self.records.map(\.change) + self.records.flatMap(\.history)).filter { seen.insert($0).inserted }
        return Array(changes.sorted { $0.revision > $1.revision }.prefix(Self.countMax))
    }

    /// Whether the author of a later change certainly knew this one.
    func isListed(_ record: FileRecord) -> Bool {
        self.listed.contains(record.change)
    }

    func isReplaced(_ record: FileRecord) -> Bool {
        self.isListed(record) || record.revision < self.replacedBelow
    }
}
