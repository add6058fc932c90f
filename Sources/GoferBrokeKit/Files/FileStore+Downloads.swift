// SPDX-License-Identifier: Apache-2.0
// Decides which downloads run, and repeats those that have failed.
//
// Background downloads share a few slots. Files that a live member has in full go first, and among them those that have not failed. A
// download that gets nothing gives up its slot when another one waits. A download that a caller waits for needs no slot.

internal import GoferBroke

extension FileStore {
    struct RunningDownload: Sendable {
        let download: FileDownload
        var isAwaited: Bool
    }

    /// The background work of a name has failed, and has not succeeded since.
    struct Failure: Sendable {
        let since: Duration
        var lastAt: Duration
        var code: GoferBrokeError.Code
    }

    private static let retryInterval = Duration.seconds(15)
    private static let slotCount = 4
    /// A download gives up its slot after this long without a piece, unless it waits for one.
    private static let idleTimeMax = Duration.seconds(2)
    /// A download that has waited this long for a piece keeps running, since its link may be slow, but frees its slot.
    private static let silenceMax = Duration.seconds(10)
    /// The limit that includes those downloads.
    private static let backgroundCountMax = 16

    func otherHolders(_ view: FileView) -> [FileHolder] {
        view.holders.filter { !$0.name.utf8.elementsEqual(self.node.name.utf8) }
    }

    /// Call it in ``serially(_:)``, and ``startWaitingDownloads(members:)`` afterwards.
    func queueDownload(of content: FileContent, _ view: FileView) {
        // Without another holder, the download ends at once.
        if self.state.withLock({ $0.downloads[content.id] != nil }) || self.otherHolders(view).isEmpty {
            self.download(content, view, isAwaited: false)
        } else {
            self.state.withLock { $0.waiting[view.name] = view.isAvailable }
        }
    }

    /// Call it in ``serially(_:)``.
    func startWaitingDownloads(members: [Member]) {
        let (waiting, failures, running) = self.state.withLock { ($0.waiting, $0.failures, $0.downloads) }
        guard !waiting.isEmpty else { return }
        let background = running.filter { !$0.value.isAwaited }.sorted { $0.key.hex < $1.key.hex }.map(\.value.download)
        var free = min(Self.slotCount - background.count { $0.idle.time < Self.silenceMax }, Self.backgroundCountMax - background.count)
        func rank(_ name: DeltaLabel) -> (Int, Int, Duration, DeltaLabel) {
            (waiting[name] == true ? 0 : 1, failures[name] == nil ? 0 : 1, failures[name]?.lastAt ?? .zero, name)
        }
        for name in waiting.keys.sorted(by: { rank($0) < rank($1) }) where free > 0 {
            self.state.withLock { $0.waiting[name] = nil }
            guard let own = self.record(of: name), own.state == .partial, let content = self.content(own.id),
                let view = self.view(of: name, members: members), view.record.id == own.id
            else { continue }
            guard !self.state.withLock({ $0.unreserved.contains(own.id) }) else {
                // Its room went to another file while it waited.
                self.noteFailure(FileDownload.gaveWay, of: name)
                continue
            }
            self.download(content, view, isAwaited: false)
            free -= 1
        }
        let (waitingCount, wasScheduled) = self.state.withLock { state -> (Int, Bool) in
            defer { if !state.waiting.isEmpty { state.isSlotCheckScheduled = true } }
            return (state.waiting.count, state.isSlotCheckScheduled)
        }
        for download in background.filter({ !$0.idle.isWaiting && $0.idle.time >= Self.idleTimeMax }).prefix(waitingCount) {
            download.stop(FileDownload.gaveWay)
        }
        guard waitingCount > 0, !wasScheduled else { return }
        self.tasks.spawn {
            guard (try? await self.runtime.sleep(for: .seconds(1))) != nil else { return }
            self.state.withLock { $0.isSlotCheckScheduled = false }
            self.work.raise()
        }
    }

    /// Starts the download of held content, or updates the one that runs. Call it in ``serially(_:)``.
    @discardableResult
    func download(_ content: FileContent, _ view: FileView, isAwaited: Bool) -> FileDownload {
        let holders = self.otherHolders(view)
        let running = self.state.withLock { state -> FileDownload? in
            if isAwaited { state.downloads[content.id]?.isAwaited = true }
            return state.downloads[content.id]?.download
        }
        if let running {
            running.setHolders(holders)
            return running
        }
        let download = FileDownload(content, holders: holders, store: self)
        self.state.withLock { $0.downloads[content.id] = RunningDownload(download: download, isAwaited: isAwaited) }
        self.tasks.spawn { await self.run(download, of: content) }
        return download
    }

    private func run(_ download: FileDownload, of content: FileContent) async {
        var failure: GoferBrokeError?
        do {
            try await download.run()
        } catch {
            failure = GoferBrokeError(file: error)
        }
        self.state.withLock { if $0.downloads[content.id]?.download === download { $0.downloads[content.id] = nil } }
        for name in self.names(of: content) {
            // A failed name waits for its retry, so that failures cannot restart each other in a loop.
            if let failure { self.noteFailure(failure, of: name) } else { self.noteChange(of: [name]) }
        }
        self.work.raise()
        download.result.fulfill(failure.map { .failure($0) } ?? .success(()))
    }

    func noteFailure(_ error: GoferBrokeError, of name: DeltaLabel) {
        guard !Task.isCancelled, !self.isStopped, error != Self.superseded else { return }
        let now = self.runtime.now
        let (since, wasScheduled) = self.state.withLock { state -> (Duration, Bool) in
            defer { state.isRetryScheduled = true }
            let since = state.failures[name]?.since ?? now
            state.failures[name] = Failure(since: since, lastAt: now, code: error.code)
            state.failureCount += 1
            return (since, state.isRetryScheduled)
        }
        // A node that has just started knows no holders yet, and a holder may be restarting.
        if ![FileDownload.noHolder, FileDownload.gaveWay].contains(error) || now - since >= Self.retryInterval {
            self.runtime.report(
                .fileFetchFailed,
                message: "cannot fetch or update a file that this node should hold",
                detail: "\(name): \(error.reason)",
                advice: "Fix the cause; the node keeps trying. Removing the file would delete it on every member.",
                quietTime: Self.retryInterval * 2 + min(self.options.stallTimeout, .seconds(3_600))
            )
        }
        guard !wasScheduled else { return }
        self.tasks.spawn {
            guard (try? await self.runtime.sleep(for: Self.retryInterval)) != nil else { return }
            self.noteChange(
                of: self.state.withLock { state in
                    state.isRetryScheduled = false
                    return Array(state.failures.keys)
                }
            )
        }
    }
}
