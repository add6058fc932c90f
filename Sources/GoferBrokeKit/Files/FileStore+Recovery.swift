// SPDX-License-Identifier: Apache-2.0
// Replaces a lost index, and reports the content that this leaves without a name.

internal import GoferBroke

extension FileStore {
    private static let unlistedCheckInterval = Duration.seconds(30)

    /// The node gossips each record of its index, so the keys that its data directory restores are a second copy.
    func indexFromOwnKeys() -> FileIndex {
        let deltas = (self.node.deltas(of: self.node.name, lane: .user) ?? []).filter { $0.group == self.group }
        let entries = deltas.compactMap { delta in (try? FileRecord(delta.bytes)).map { FileEntry(name: delta.key, record: $0) } }
        let sorted = entries.sorted { ($0.record.revision, $0.name) < ($1.record.revision, $1.name) }
        return FileIndex(
            highestRevision: sorted.map(\.record.revision).last { $0 < Self.sharedRevisionLimit } ?? 0,
            entries: sorted.suffix(Self.nameCountMax)
        )
    }

    func reportRecovery(of index: FileIndex) {
        guard !index.hasUnlistedContent else {
            self.tasks.spawn { await self.reportUnlistedContent() }
            return
        }
        if let first = index.lost.first {
            return self.runtime.report(
                .fileDamaged,
                message: "the content of stored files is missing",
                detail: "\(first)" + (index.lost.count > 1 ? " and \(index.lost.count - 1) more" : "") + " in \(self.folder.path)",
                advice: "Put the files again if no other member has them. A restore without files, or another program, can cause this.",
                quietTime: .seconds(600)
            )
        }
        guard index.isRebuilt else { return }
        self.runtime.report(
            .fileDamaged,
            message: "the index of the file store was missing or out of date, and has been rebuilt",
            detail: "\(self.folder.path)/index",
            advice: "Check the disk, and make sure that no other program writes to this folder.",
            quietTime: .seconds(600)
        )
    }

    /// Keeps the problem open until the operator has dealt with the files.
    private func reportUnlistedContent() async {
        while let paths = try? await self.disk.run({ try self.folder.unlisted() }), let first = paths.first {
            self.runtime.report(
                .fileDamaged,
                message: "the index of the file store was rebuilt, and some content has lost its name",
                detail: first + (paths.count > 1 ? " and \(paths.count - 1) more" : ""),
                advice: "Each *.data.unlisted file has the bytes of one file. Put those that you need again, then delete *.unlisted.",
                quietTime: Self.unlistedCheckInterval * 2
            )
            guard (try? await self.runtime.sleep(for: Self.unlistedCheckInterval)) != nil else { return }
        }
    }
}
