// SPDX-License-Identifier: Apache-2.0
// Finds room for a file, in the quota and on the disk.

internal import GoferBroke

extension FileStore.State {
    /// The bytes that count towards the quota.
    var usedSize: Int {
        self.contents.values.reduce(self.uploadSizes.values.reduce(0, +)) { $0 + (self.unreserved.contains($1.id) ? $1.heldSize : $1.size) }
    }

    /// The bytes that downloads will still write.
    var promisedSize: Int {
        self.contents.values.reduce(0) { $0 + (self.unreserved.contains($1.id) ? 0 : $1.size - $1.heldSize) }
    }
}

extension FileStore {
    /// Transfers leave this many bytes free, for the index and for the node's own data.
    private static let diskReserve = 8 << 20

    /// Throws `diskFull` unless `size` more bytes fit. Call it in ``serially(_:)``.
    ///
    /// With `mayReclaim`, it first takes back the room of pieces that no live member can supply, and then deletes previous versions.
    /// It does so only if the bytes fit afterwards. `content` is the id of a download, and nil for an upload.
    func makeRoom(for size: Int, of name: DeltaLabel, content id: FileDigest? = nil, mayReclaim: Bool = true) async throws {
        var plan = self.state.withLock { $0 }
        var free = try await self.freeSize(beside: plan.uploadSizes)
        guard let refusal = self.refusal(of: size, in: plan, free: free) else { return }
        guard mayReclaim else { throw refusal }
        let members = self.node.members
        let unfinished = plan.entries.filter { $0.record.state == .partial || $0.previous != nil }
        let available = Set(unfinished.map(\.name).filter { self.view(of: $0, members: members)?.isAvailable == true })
        let stuck = unfinished.filter { $0.record.state == .partial && !available.contains($0.name) }.map(\.record.id).filter { $0 != id }
        plan.unreserved.formUnion(stuck)
        // A version whose successor is unavailable may be the last usable one, and one whose successor is on its way will soon be gone.
        let spare = unfinished.filter { $0.previous != nil && available.contains($0.name) && ($0.name == name || !$0.record.isHeld) }
        var dropped: [DeltaLabel] = []
        for entry in spare.filter({ $0.name != name }) + spare.filter({ $0.name == name }) {
            guard self.refusal(of: size, in: plan, free: free) != nil else { break }
            guard let version = entry.previous, let index = plan.entries.firstIndex(of: entry) else { continue }
            plan.entries[index].previous = nil
            dropped.append(entry.name)
            guard !plan.entries.contains(where: { $0.contentIDs.contains(version.id) }) else { continue }
            plan.contents[version.id] = nil
            free = free.map { $0 + version.size }
        }
        guard self.refusal(of: size, in: plan, free: free) == nil else { throw refusal }
        let downloads = self.state.withLock { state -> [FileDownload] in
            state.unreserved.formUnion(stuck)
            return stuck.compactMap { state.downloads[$0]?.download }
        }
        for download in downloads {
            download.stop(FileDownload.gaveWay)
        }
        guard !dropped.isEmpty else { return }
        let entries = plan.entries
        // The content goes first, because the index may need its room.
        self.state.withLock { $0.entries = entries }
        await self.deleteContent(unusedBy: entries)
        if id != nil, dropped.contains(name) { self.reportPreviousDeleted(of: name, because: refusal) }
        try await self.writeIndex(entries)
    }

    /// The free bytes on the disk that uploads and the reserve leave, if the file system says.
    private func freeSize(beside uploads: [String: Int]) async throws -> Int? {
        try await self.slowDisk.run {
            let toUpload = uploads.reduce(0) { $0 + $1.value - ((try? FileFolder.size(of: $1.key)) ?? 0) }
            return self.folder.freeSize().map { $0 - toUpload - Self.diskReserve }
        }
    }

    private func refusal(of size: Int, in state: State, free: Int?) -> GoferBrokeError? {
        let (used, quota) = (state.usedSize, self.options.quota)
        guard size <= quota - used else {
            let cause = "the file needs \(size) bytes, and \(self.node.name) already uses \(used) of its quota of \(quota) bytes"
            let relief = state.uploadSizes.isEmpty ? "remove files that no member needs" : "wait for unfinished uploads"
            let removal = size > quota ? "" : "\(relief), or "
            return GoferBrokeError(file: .diskFull, "\(cause); \(removal)raise the quota (FileQuota in gofer node)")
        }
        guard let room = free.map({ $0 - state.promisedSize }), size > room else { return nil }
        let cause = "the file needs \(size) bytes, and the disk of \(self.folder.path) has \(max(room, 0)) free"
        return GoferBrokeError(
            file: .diskFull,
            "\(cause) beside unfinished transfers and a reserve of 8 MiB; free disk space, or remove files that no member needs"
        )
    }

    private func reportPreviousDeleted(of name: DeltaLabel, because refusal: GoferBrokeError) {
        self.runtime.report(
            .filePreviousDeleted,
            message: "deleting the previous version of a file before the new one has arrived, because both do not fit",
            detail: "\(name): \(refusal.reason)",
            advice: "Raise the quota or free disk space, so that the node has room for two versions.",
            quietTime: .seconds(600)
        )
    }
}
