// SPDX-License-Identifier: Apache-2.0
// What the file store does by itself: it follows the cluster's records, fetches pinned files and serves pieces.

internal import GoferBroke

private struct FileWatcher: GossipHandler {
    let store: FileStore

    var keyGroup: DeltaLabel { self.store.group }

    func changed(_ change: DeltaChange, on node: any ClusterNode) {
        guard let name = change.key.string, FileStore.isText(name, sizes: 1...255) else { return }
        self.store.noteChange(of: [change.key])
    }
}

extension FileStore {
    private static let retryInterval = Duration.seconds(15)
    private static let downloadCountMax = 4
    /// A holder refuses a request that would wait longer for its rate limit, so that the receiver can ask another one.
    private static let sendDelayMax = Duration.seconds(2)

    func start(with index: FileIndex) {
        let entries = index.entries
        self.state.withLock { state in
            state.entries = entries
            (state.highestRevision, state.storedRevision) = (index.highestRevision, index.highestRevision)
        }
        for record in entries.map(\.record) where record.isHeld && self.content(record.id) == nil {
            let content = FileContent(id: record.id, size: record.size, folder: self.folder)
            self.state.withLock { $0.contents[record.id] = content }
            // What cannot be read counts as missing, and is fetched again.
            let pieceSizes = Set([self.options.pieceSize, Options().pieceSize]).sorted()
            self.enqueue {
                try await self.slowDisk.run { try content.load(wasComplete: record.state == .complete, pieceSizes: pieceSizes) }
            }
        }
        if !entries.isEmpty { self.noteChange(of: entries.map(\.name)) }
        self.runtime.add(FileWatcher(store: self))
        self.runtime.spawn {
            guard await self.changes.wait() else { return }
            self.runtime.spawn { await self.watchMembers() }
            repeat {
                try? await self.serially { await self.reconcileChanges() }
            } while await self.changes.wait()
        }
    }

    /// Deaths and returns change the holders, and this node's tags decide which pins apply.
    private func watchMembers() async {
        for await _ in self.node.liveMembers() {
            self.noteChange(of: Array(self.state.withLock { $0.names }))
        }
    }

    func noteChange(of names: [DeltaLabel]) {
        self.state.withLock { state in
            state.names.formUnion(names)
            state.changedNames.formUnion(names)
        }
        self.changes.raise()
    }

    func noteChange(of content: FileContent) {
        self.noteChange(of: self.names(of: content))
    }

    private func names(of content: FileContent) -> [DeltaLabel] {
        self.state.withLock { state in state.entries.filter { $0.record.id == content.id }.map(\.name) }
    }

    // MARK: Following the cluster

    private func reconcileChanges() async {
        let names = self.state.withLock { state -> Set<DeltaLabel> in
            defer { state.changedNames = [] }
            return state.changedNames
        }
        let members = self.node.members
        for name in names.sorted() {
            do {
                if try await self.reconcile(name, members: members) { self.state.withLock { $0.failedSince[name] = nil } }
            } catch {
                self.noteFailure(GoferBrokeError(file: error), of: name)
            }
        }
        // An unused store creates no folder. A failed write is repeated after the next change.
        let (entries, isStale) = self.state.withLock { ($0.entries, $0.storedRevision < $0.highestRevision) }
        if isStale, !entries.isEmpty { try? await self.writeIndex(entries) }
    }

    /// Returns whether nothing is left to do for the name.
    private func reconcile(_ name: DeltaLabel, members: [Member]) async throws -> Bool {
        let own = self.record(of: name)
        guard let view = self.view(of: name, members: members) else {
            try await self.gossip(nil, for: name)
            self.state.withLock { if !$0.changedNames.contains(name) { $0.names.remove(name) } }
            return true
        }
        self.noteRevision(view.history.highestRevision)
        let isRemoved = view.record.state == .removed
        let isHeld = own?.isHeld == true && own?.id == view.record.id
        // A removal that the winner did not know stays, because a holder that is down may still need it.
        if let own, !isHeld, own.state == .removed ? view.history.isReplaced(own) : own.isHeld || own.change != view.record.change {
            self.reportConflict(in: view)
            let record = view.record.with(isRemoved ? .removed : .absent)
            if record != own { try await self.commit(record, for: name) }
        }
        let isPinned = view.record.pin.map { pin in members.contains { $0.isSelf && $0.tags[pin.tag] == pin.value } } ?? false
        let download = !isRemoved && (isHeld || isPinned) ? try await self.hold(view, isInBackground: true) : nil
        try await self.gossip(self.record(of: name), for: name)
        return download == nil
    }

    /// Call it before this node adopts the winning record, which may delete the only copy of a put that had succeeded.
    private func reportConflict(in view: FileView) {
        guard let lost = self.record(of: view.name), lost.state == .complete, lost.id != view.record.id, !view.history.isListed(lost)
        else { return }
        self.runtime.report(
            .fileConflict,
            message: "deleting a file because of a put or removal that may have been made without knowing it",
            detail: "\(view.name): the content \(lost.id.hex) of revision \(lost.revision) has lost",
            advice: "Check which content the name has now, and put the file again if it is the wrong one.",
            quietTime: .seconds(3_600)
        )
    }

    /// Makes this node a holder. Returns the download to wait for, if there is one. Call it in ``serially(_:)``.
    func hold(_ view: FileView, isInBackground: Bool = false) async throws -> FileDownload? {
        let id = view.record.id
        let others = view.holders.filter { !$0.name.utf8.elementsEqual(self.node.name.utf8) }
        let (known, running, downloadCount) = self.state.withLock { ($0.contents[id], $0.downloads[id], $0.downloads.count) }
        if known == nil {
            guard !others.isEmpty else { throw FileDownload.noHolder }
            try await self.checkRoom(adding: view.record.size)
        }
        let content = known ?? FileContent(id: id, size: view.record.size, folder: self.folder)
        let record = view.record.with(content.isComplete ? .complete : .partial)
        self.reportConflict(in: view)
        if record != self.record(of: view.name) { try await self.commit(record, for: view.name) }
        self.state.withLock { $0.contents[id] = content }
        running?.setHolders(others)
        guard record.state == .partial else { return nil }
        if let running { return running }
        // The end of a download starts the next one.
        guard !isInBackground || downloadCount < Self.downloadCountMax else { return nil }
        let download = FileDownload(content, holders: others, store: self)
        self.state.withLock { $0.downloads[id] = download }
        self.runtime.spawn { await self.run(download, of: content) }
        return download
    }

    private func run(_ download: FileDownload, of content: FileContent) async {
        var failure: GoferBrokeError?
        do {
            try await download.run()
        } catch {
            failure = GoferBrokeError(file: error)
        }
        self.state.withLock { if $0.downloads[content.id] === download { $0.downloads[content.id] = nil } }
        for name in self.names(of: content) {
            if let failure { self.noteFailure(failure, of: name) } else { self.noteChange(of: [name]) }
        }
        // Failed names wait for their retry, so that they cannot restart each other in a loop.
        self.noteChange(
            of: self.state.withLock { state in
                let failed = state.failedSince
                return state.entries.filter { $0.record.state == .partial && failed[$0.name] == nil }.map(\.name)
            }
        )
        download.result.fulfill(failure.map { .failure($0) } ?? .success(()))
    }

    private func noteFailure(_ error: GoferBrokeError, of name: DeltaLabel) {
        guard !Task.isCancelled, error != Self.superseded else { return }
        let now = self.runtime.now
        let (since, wasScheduled) = self.state.withLock { state -> (Duration, Bool) in
            defer { state.isRetryScheduled = true }
            state.failedSince[name] = state.failedSince[name] ?? now
            return (state.failedSince[name] ?? now, state.isRetryScheduled)
        }
        // A node that has just started knows no holders yet.
        if error != FileDownload.noHolder || now - since >= Self.retryInterval {
            self.runtime.report(
                .fileFetchFailed,
                message: "cannot fetch or update a file that this node should hold",
                detail: "\(name): \(error.reason)",
                advice: "Fix the cause, or remove the file. The node keeps trying.",
                quietTime: Self.retryInterval * 2 + min(self.options.stallTimeout, .seconds(3_600))
            )
        }
        guard !wasScheduled else { return }
        self.runtime.spawn {
            guard (try? await self.runtime.sleep(for: Self.retryInterval)) != nil else { return }
            self.noteChange(
                of: self.state.withLock { state in
                    state.isRetryScheduled = false
                    return Array(state.failedSince.keys)
                }
            )
        }
    }

    // MARK: Serving

    func answer(_ request: PieceRequest) async throws -> [UInt8] {
        guard let content = self.content(request.id), let manifest = content.manifest else {
            throw GoferBrokeError(code: .notFound, operation: "serve a piece", reason: "this member does not have the file")
        }
        switch request.kind {
        case .manifest:
            return manifest.encoded
        case .check:
            if let piece = request.pieces.first, piece < manifest.pieceCount {
                _ = try await self.read(content, piece: piece, verifying: true)
            }
            return []
        case .piece:
            guard request.pieces.isEmpty || self.sendLimiter.delay(now: self.runtime.now) <= Self.sendDelayMax else {
                throw GoferBrokeError(code: .overloaded, operation: "serve a piece", reason: "this member is at its rate limit")
            }
            guard let piece = content.chooseToSend(among: request.pieces) else { return PieceAnswer(held: content.held).encoded }
            let delay = self.sendLimiter.book(manifest.range(of: piece).count, now: self.runtime.now)
            if delay > .zero { try await self.runtime.sleep(for: delay) }
            // The receiver verifies the piece, and asks for a check if it is damaged.
            let bytes = try await self.read(content, piece: piece, verifying: false) ?? []
            self.count { $0.bytesSent += bytes.count }
            return PieceAnswer(held: content.held, piece: piece, bytes: bytes).encoded
        }
    }

    /// Nil if this node lacks the piece. A damaged piece is reported, is no longer offered, and is fetched again.
    func read(_ content: FileContent, piece: Int, verifying: Bool) async throws -> [UInt8]? {
        guard content.held[piece] else { return nil }
        if let bytes = try await self.disk.run({ try content.read(piece: piece, verifying: verifying) }) { return bytes }
        guard let name = self.names(of: content).first else { return nil }
        self.runtime.report(
            .fileDamaged,
            message: "a stored file is damaged; fetching the damaged part again",
            detail: "\(name): piece \(piece) of \(self.folder.data(content.id))",
            advice: "Check the disk, and make sure that no other program writes to this folder.",
            quietTime: .seconds(600)
        )
        self.noteChange(of: content)
        return nil
    }
}
