// SPDX-License-Identifier: Apache-2.0
// Fetches the missing pieces of one file.

internal import GoferBroke

/// Spaces transfers so that they stay within a rate. It allows a burst of one transfer.
final class FileRateLimiter: Sendable {
    private let rate: Int
    private let freeAt = Mutex<Duration?>(nil)

    /// `rate` is in bytes per second; 0 means no limit.
    init(rate: Int) {
        self.rate = rate
    }

    /// How long a transfer would have to wait.
    func delay(now: Duration) -> Duration {
        self.freeAt.withLock { max(($0 ?? now) - now, .zero) }
    }

    /// Books a transfer, and returns how long it must wait.
    func book(_ size: Int, now: Duration) -> Duration {
        guard self.rate > 0 else { return .zero }
        return self.freeAt.withLock { freeAt in
            let start = max(freeAt ?? now, now)
            freeAt = start + .seconds(size) / self.rate
            return start - now
        }
    }

    /// Takes back the booking of a transfer that did not happen.
    func refund(_ size: Int) {
        guard self.rate > 0 else { return }
        self.freeAt.withLock { freeAt in freeAt = freeAt.map { $0 - .seconds(size) / self.rate } }
    }
}

/// One attempt to complete a ``FileContent``.
final class FileDownload: Sendable {
    private struct State: Sendable {
        var holders: [FileHolder]
        var hasNewHolders = true
        var finished: [(FileSwarm.Request, FileSwarm.Outcome)] = []
        var progressAt: Duration
        /// Requests that may still bring progress, unlike those that only ask what a holder has.
        var openCount = 0
        /// The holders that have an open request for the manifest, in the order in which they were asked.
        var askedForManifest: [[UInt8]] = []
        var nextManifestRequestAt = Duration.zero
        var receivedManifest: FileManifest?
        var lastError: String?
        var failure: GoferBrokeError?
    }

    static let noHolder = GoferBrokeError(
        file: .unreachable,
        "no live member has intact copies of the missing pieces; start a holder, or put the file again"
    )
    static let gaveWay = GoferBrokeError(
        file: .timedOut,
        "no holder sends the missing pieces; start a member that has the whole file, or put it again"
    )
    private static let requestTimeout = Duration.seconds(60)

    let result = NodePromise<Result<Void, GoferBrokeError>>()
    private let store: FileStore
    private let content: FileContent
    private let state: Mutex<State>
    private let signal = NodeSignal()

    init(_ content: FileContent, holders: [FileHolder], store: FileStore) {
        self.store = store
        self.content = content
        self.state = Mutex(State(holders: holders, progressAt: store.runtime.now))
    }

    func setHolders(_ holders: [FileHolder]) {
        self.state.withLock { state in
            state.holders = holders
            state.hasNewHolders = true
        }
        self.signal.raise()
    }

    /// How long no piece has arrived, and whether one may be on its way.
    var idle: (time: Duration, isWaiting: Bool) {
        let now = self.store.runtime.now
        return self.state.withLock { (now - $0.progressAt, $0.openCount > 0 || !$0.askedForManifest.isEmpty) }
    }

    func stop(_ error: GoferBrokeError) {
        self.state.withLock { $0.failure = $0.failure ?? error }
        self.signal.raise()
    }

    func run() async throws {
        let content = self.content
        let runtime = self.store.runtime
        let manifest = try await self.manifest()
        var swarm = FileSwarm(pieceCount: manifest.pieceCount)
        var updatedAt = runtime.now
        var tasks: [Int: Task<Void, Never>] = [:]
        defer { Self.cancel(tasks.sorted { $0.key < $1.key }.map(\.value)) }
        while true {
            let now = runtime.now
            let state = self.takeState()
            for (request, outcome) in state.finished {
                tasks[request.id] = nil
                if swarm.finish(request, outcome, now: now) { self.noteOvertaking() }
            }
            // After the outcomes, because the request for the last piece may have overtaken another.
            if content.heldSize == content.size { break }
            try self.requireRunning()
            if state.hasNewHolders || now - updatedAt >= .seconds(1) {
                swarm.update(state.holders, random: self.random)
                updatedAt = now
            }
            var pause = Duration.seconds(1)
            if let error = self.stall(state) {
                if swarm.requestCount == 0 { throw error }
            } else {
                pause = min(pause, self.sendRequests(&swarm, manifest, tasks: &tasks, now: now))
            }
            _ = await runtime.withTimeout(pause) { await self.signal.wait() }
        }
        try await self.store.slowDisk.run { try content.sync() }
    }

    /// Requests that a silent holder never answers must not outlive their download, or they would fill the node's table of calls.
    private static func cancel(_ tasks: [Task<Void, Never>]) {
        for task in tasks {
            task.cancel()
        }
    }

    /// Other downloads may be waiting for the pause that this ends.
    private func noteOvertaking() {
        self.store.spareRequests.noteOvertaking()
        for (_, running) in self.store.state.withLock({ $0.downloads }).sorted(by: { $0.key.hex < $1.key.hex }) {
            running.download.signal.raise()
        }
    }

    /// Returns the time until more requests may be due.
    private func sendRequests(_ swarm: inout FileSwarm, _ manifest: FileManifest, tasks: inout [Int: Task<Void, Never>], now: Duration)
        -> Duration
    {
        let limiter = self.store.receiveLimiter
        while true {
            let (delay, held) = (limiter.delay(now: now), self.content.held)
            // Without a useful piece, requests only ask what the holders have, and need not wait.
            if delay > .zero, swarm.hasUsefulPiece(held: held) {
                // Waiting for this node's own rate limit is not a stall, unless the requests fail.
                if !swarm.hasFailed { self.noteProgress() }
                // After a failure one request goes out of turn, so that other downloads cannot make this one time out.
                if !swarm.hasFailed || swarm.requestCount > 0 { return delay }
            }
            guard let request = swarm.next(held: held, now: now, spares: self.store.spareRequests, random: self.random) else {
                return swarm.wakeTime(after: now).map { $0 - now } ?? .seconds(1)
            }
            let size = request.pieces.min().map { manifest.range(of: $0).count } ?? 0
            _ = limiter.book(size, now: now)
            let weight = request.pieces.isEmpty ? 0 : 1
            self.state.withLock { $0.openCount += weight }
            tasks[request.id] = self.store.tasks.spawn {
                let outcome = await self.exchange(request, manifest)
                switch outcome {
                case .failed, .answered(_, hasPiece: false): limiter.refund(size)
                case .damaged, .answered: break
                }
                self.state.withLock { state in
                    state.finished.append((request, outcome))
                    state.openCount -= weight
                }
                self.signal.raise()
            }
        }
    }

    private func random() -> Int {
        Int(self.store.runtime.random() >> 33)
    }

    private func takeState() -> State {
        self.state.withLock { state -> State in
            defer { (state.finished, state.hasNewHolders) = ([], false) }
            return state
        }
    }

    private func requireRunning() throws {
        if let failure = self.state.withLock({ $0.failure }) { throw failure }
        guard !Task.isCancelled else { throw GoferBrokeError.fileCancelled }
    }

    private func noteProgress() {
        let now = self.store.runtime.now
        self.state.withLock { $0.progressAt = now }
    }

    private func stall(_ state: State) -> GoferBrokeError? {
        guard !state.holders.isEmpty else { return Self.noHolder }
        let timeout = self.store.options.stallTimeout
        guard self.store.runtime.now - state.progressAt >= timeout else { return nil }
        let cause = state.lastError.map { "the last error was: \($0)" } ?? "start a member that has the whole file, or put it again"
        let missing = self.content.size - self.content.heldSize
        return GoferBrokeError(file: .timedOut, "no holder sent any of the missing \(missing) bytes for \(timeout); \(cause)")
    }

    private func manifest() async throws -> FileManifest {
        let content = self.content
        let runtime = self.store.runtime
        var tasks: [String: Task<Void, Never>] = [:]
        defer { Self.cancel(tasks.sorted { $0.key < $1.key }.map(\.value)) }
        while true {
            if let manifest = content.manifest { return manifest }
            try self.requireRunning()
            let state = self.state.withLock { $0 }
            if let manifest = state.receivedManifest {
                try await self.save(manifest)
                return manifest
            }
            let now = runtime.now
            if let error = self.stall(state) {
                if state.askedForManifest.isEmpty { throw error }
            } else if let holder = self.nextManifestSource(state, now: now) {
                self.state.withLock { state in
                    state.askedForManifest.append(holder.key)
                    state.nextManifestRequestAt = now + FileSwarm.patience
                }
                tasks[holder.name] = self.store.tasks.spawn { await self.fetchManifest(from: holder) }
            }
            let pause = state.nextManifestRequestAt > now ? state.nextManifestRequestAt - now : FileSwarm.patience
            _ = await runtime.withTimeout(pause) { await self.signal.wait() }
        }
    }

    /// The holder to ask for the manifest now, if any.
    private func nextManifestSource(_ state: State, now: Duration) -> FileHolder? {
        let others = state.holders.filter { !state.askedForManifest.contains($0.key) }
        guard now >= state.nextManifestRequestAt, !others.isEmpty else { return nil }
        guard state.askedForManifest.isEmpty || self.store.spareRequests.take(now: now) else { return nil }
        let complete = others.filter(\.isComplete)
        let choices = complete.isEmpty || state.lastError != nil ? others : complete
        return choices[self.random() % choices.count]
    }

    private func fetchManifest(from holder: FileHolder) async {
        let content = self.content
        defer {
            self.state.withLock { $0.askedForManifest.removeAll { $0 == holder.key } }
            self.signal.raise()
        }
        do {
            let bytes = try await self.ask(holder, PieceRequest(kind: .manifest, id: content.id))
            let manifest = try await self.store.disk.run { try FileManifest(bytes, id: content.id, size: content.size) }
            let hasOvertaken = self.state.withLock { state -> Bool in
                defer { state.receivedManifest = manifest }
                return state.receivedManifest == nil && state.askedForManifest.first != holder.key
            }
            self.noteProgress()
            if hasOvertaken { self.noteOvertaking() }
        } catch {
            self.note(error, from: holder)
            let now = self.store.runtime.now
            self.state.withLock { state in
                // Without a complete holder, the manifest may not exist on any live member.
                state.nextManifestRequestAt = now + .milliseconds(state.holders.contains(where: \.isComplete) ? 100 : 1_000)
            }
        }
    }

    private func save(_ manifest: FileManifest) async throws {
        let content = self.content
        self.state.withLock { $0.openCount += 1 }
        defer { self.state.withLock { $0.openCount -= 1 } }
        try await self.store.serially {
            // The file may have been removed meanwhile, and its files must not reappear.
            try self.requireRunning()
            try await self.store.slowDisk.run { try content.create(manifest) }
        }
        self.noteProgress()
    }

    private func ask(_ holder: FileHolder, _ request: PieceRequest) async throws -> [UInt8] {
        try await self.store.node.request(self.store.requestKey, request.encoded, to: holder.name, timeout: Self.requestTimeout, bulk: true)
    }

    private func note(_ error: any Error, from holder: FileHolder) {
        // A request that this download has cancelled says nothing about its holder.
        guard !Task.isCancelled else { return }
        let error = GoferBrokeError(file: error)
        self.state.withLock { $0.lastError = "\(holder.name): \(error.reason)" }
        // The holder is at its rate limit, so the download is slow but not stuck.
        if error.code == .overloaded { self.noteProgress() }
    }

    private func exchange(_ request: FileSwarm.Request, _ manifest: FileManifest) async -> FileSwarm.Outcome {
        let (content, holder) = (self.content, request.holder)
        let answer: PieceAnswer
        do {
            let bytes = try await self.ask(holder, PieceRequest(kind: .piece, id: content.id, pieces: request.pieces))
            answer = try PieceAnswer(bytes, pieceCount: manifest.pieceCount)
            guard !answer.bytes.isEmpty else { return .answered(held: answer.held, hasPiece: false) }
            guard request.pieces.contains(answer.piece) else { throw FileBytes.malformed }
        } catch {
            self.note(error, from: holder)
            return .failed
        }
        do {
            if try await self.store.disk.run({ try content.store(answer.bytes, piece: answer.piece) }) {
                self.store.count { $0.bytesReceived += answer.bytes.count }
                self.noteProgress()
                return .answered(held: answer.held, hasPiece: true)
            }
        } catch {
            self.stop(GoferBrokeError(file: error))
            return .failed
        }
        self.store.count { $0.damagedPiecesReceived += 1 }
        self.note(GoferBrokeError(file: .protocolViolation, "piece \(answer.piece) does not match its hash"), from: holder)
        _ = try? await self.ask(holder, PieceRequest(kind: .check, id: content.id, pieces: [answer.piece]))
        return .damaged(piece: answer.piece)
    }
}
