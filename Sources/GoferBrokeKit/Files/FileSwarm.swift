// SPDX-License-Identifier: Apache-2.0
// Decides which pieces a download requests from which holders.

/// A live member that has some or all of a file.
struct FileHolder: Sendable, Equatable {
    let name: String
    let isComplete: Bool

    /// Names are compared by their bytes.
    var key: [UInt8] { Array(self.name.utf8) }
}

/// The state of one download. It does no I/O.
///
/// A download uses a few holders at a time, its sources. Every answer lists the source's pieces, and a source with nothing useful is
/// polled less and less often. The rarest pieces are requested first.
///
/// A request reserves its pieces. Once it is late, a source that has nothing else to send may get a spare request for one of them. If
/// the spare request is answered first, the late one loses all its pieces. It stays open, and so keeps further work from its source.
struct FileSwarm: Sendable {
    struct Request: Sendable {
        let id: Int
        let holder: FileHolder
        /// The holder sends one of these. Without any, the request only asks what the holder has.
        let pieces: [Int]
        let sentAt: Duration
    }

    enum Outcome: Sendable {
        case answered(held: PieceSet, hasPiece: Bool)
        case damaged(piece: Int)
        case failed
    }

    private struct Source: Sendable {
        var holder: FileHolder
        var held: PieceSet
        /// Pieces that arrived damaged from this source.
        var damaged: Set<Int> = []
        var requestCount = 0
        /// Requests in a row that brought no piece.
        var idleCount = 0
        var pollAt = Duration.zero
        var pausedUntil = Duration.zero
    }

    /// A request is late after this long.
    static let patience = Duration.seconds(1)
    private static let sourceCountMax = 12
    private static let requestCountMax = 8
    private static let choiceCountMax = 16
    private static let sampleCountMax = 256
    private static let idleCountMax = 5

    private let pieceCount: Int
    private var sources: [Source] = []
    /// The open requests that nothing has overtaken, oldest first.
    private var awaited: [Request] = []
    /// The pieces of those requests.
    private var reserved: PieceSet
    private var lastID = 0
    private(set) var requestCount = 0
    /// Whether the last request for a piece ended without an intact one.
    private(set) var hasFailed = false

    init(pieceCount: Int) {
        self.pieceCount = pieceCount
        self.reserved = PieceSet(capacity: pieceCount)
    }

    /// Drops the sources that are gone, replaces useless ones if there are other holders, and fills the free places.
    mutating func update(_ holders: [FileHolder], random: () -> Int) {
        let byKey = Dictionary(holders.map { ($0.key, $0) }) { first, _ in first }
        let used = Set(self.sources.map(\.holder.key))
        var others = holders.filter { !used.contains($0.key) }
        let canReplace = !others.isEmpty && self.sources.count == Self.sourceCountMax
        self.sources = self.sources.compactMap { source in
            var source = source
            guard let holder = byKey[source.holder.key] else { return source.requestCount > 0 ? source : nil }
            source.holder = holder
            return canReplace && source.requestCount == 0 && source.idleCount >= Self.idleCountMax ? nil : source
        }
        while self.sources.count < Self.sourceCountMax, !others.isEmpty {
            let complete = self.sources.contains(where: \.holder.isComplete) ? [] : others.indices.filter { others[$0].isComplete }
            let index = complete.isEmpty ? random() % others.count : complete[random() % complete.count]
            self.sources.append(Source(holder: others.remove(at: index), held: PieceSet(capacity: self.pieceCount)))
        }
    }

    /// The next request to send, if any. The caller must pass it to ``finish(_:_:now:)`` later.
    mutating func next(held: PieceSet, now: Duration, spares: SparePacer, random: () -> Int) -> Request? {
        guard self.requestCount < Self.requestCountMax, !self.sources.isEmpty else { return nil }
        // One request for each source keeps the queues of its link short. Few sources get more, to cover the round trip.
        let depth = max(1, 4 / self.sources.count)
        let first = random() % self.sources.count
        for offset in self.sources.indices {
            let index = (first + offset) % self.sources.count
            let source = self.sources[index]
            guard source.requestCount < depth, source.pausedUntil <= now else { continue }
            var pieces = self.rarest(of: source, held: held, start: random())
            if pieces.isEmpty, source.requestCount == 0, let late = self.latePiece(of: source, held: held, now: now), spares.take(now: now)
            {
                pieces = [late]
            }
            guard !pieces.isEmpty || (source.requestCount == 0 && source.pollAt <= now) else { continue }
            self.lastID += 1
            let request = Request(id: self.lastID, holder: source.holder, pieces: pieces, sentAt: now)
            self.setAwaited(self.awaited + [request])
            self.sources[index].requestCount += 1
            self.requestCount += 1
            return request
        }
        return nil
    }

    /// Whether a source has a piece that is neither held nor requested.
    func hasUsefulPiece(held: PieceSet) -> Bool {
        self.sources.contains { source in
            held.bytes.indices.contains { source.held.bytes[$0] & ~held.bytes[$0] & ~self.reserved.bytes[$0] != 0 }
        }
    }

    /// The next time at which a source becomes due, or a request late.
    func wakeTime(after now: Duration) -> Duration? {
        let due = self.sources.filter { $0.requestCount == 0 }.map { max($0.pollAt, $0.pausedUntil) }
        let late = self.awaited.map { $0.sentAt + Self.patience }
        return (due + late).filter { $0 > now }.min()
    }

    /// Returns whether the request has overtaken an earlier one.
    mutating func finish(_ request: Request, _ outcome: Outcome, now: Duration) -> Bool {
        self.requestCount -= 1
        var overtaken: [Int] = []
        if case .answered(_, hasPiece: true) = outcome {
            self.hasFailed = false
            overtaken = self.awaited.filter { $0.id < request.id && $0.pieces.contains(where: request.pieces.contains) }.map(\.id)
        } else if !request.pieces.isEmpty {
            self.hasFailed = true
        }
        self.setAwaited(self.awaited.filter { $0.id != request.id && !overtaken.contains($0.id) })
        self.updateSource(of: request, outcome, now: now)
        return !overtaken.isEmpty
    }

    private mutating func setAwaited(_ requests: [Request]) {
        for piece in self.awaited.flatMap(\.pieces) {
            self.reserved[piece] = false
        }
        self.awaited = requests
        for piece in requests.flatMap(\.pieces) {
            self.reserved[piece] = true
        }
    }

    private mutating func updateSource(of request: Request, _ outcome: Outcome, now: Duration) {
        guard let index = self.sources.firstIndex(where: { $0.holder.name.utf8.elementsEqual(request.holder.name.utf8) }) else { return }
        var source = self.sources[index]
        source.requestCount -= 1
        source.idleCount += 1
        let pause = min(Duration.milliseconds(20 << min(source.idleCount, 6)), .seconds(1))
        switch outcome {
        case .answered(let held, let hasPiece):
            source.held = held
            for piece in source.damaged {
                source.held[piece] = false
            }
            if hasPiece { source.idleCount = 0 }
            source.pollAt = now + (hasPiece ? .milliseconds(20) : pause)
            // A holder that lists a piece but does not send it must not cause a busy loop.
            if !hasPiece, !request.pieces.isEmpty { source.pausedUntil = max(source.pausedUntil, source.pollAt) }
        case .damaged(let piece):
            source.damaged.insert(piece)
            source.held[piece] = false
            if source.damaged.count >= 3 { source.pausedUntil = now + .seconds(5) }
        case .failed:
            source.held = PieceSet(capacity: self.pieceCount)
            source.pausedUntil = max(source.pausedUntil, now + pause)
        }
        self.sources[index] = source
    }

    /// A missing piece that the source has and that a late request has reserved.
    private func latePiece(of source: Source, held: PieceSet, now: Duration) -> Int? {
        for request in self.awaited where now - request.sentAt >= Self.patience {
            // A holder prefers the first of equal choices, so the last one is the least likely to arrive twice.
            if let piece = request.pieces.last(where: { source.held[$0] && !held[$0] }) { return piece }
        }
        return nil
    }

    /// Among a sample of the source's useful pieces, those that the fewest sources have.
    private func rarest(of source: Source, held: PieceSet, start: Int) -> [Int] {
        var (rarest, lowest, sampleCount) = ([Int](), Int.max, 0)
        let byteCount = held.bytes.count
        for offset in 0..<byteCount where sampleCount < Self.sampleCountMax {
            let byte = (start % byteCount + offset) % byteCount
            var useful = source.held.bytes[byte] & ~held.bytes[byte] & ~self.reserved.bytes[byte]
            while useful != 0 {
                let piece = byte * 8 + useful.trailingZeroBitCount
                useful &= useful - 1
                sampleCount += 1
                let count = self.sources.count { $0.held[piece] }
                if count < lowest { (rarest, lowest) = ([], count) }
                if count == lowest { rarest.append(piece) }
            }
        }
        // A complete holder gets a choice, because only it knows which pieces it has just sent to others.
        let count = min(source.holder.isComplete ? Self.choiceCountMax : 1, (rarest.count + 1) / 2)
        return (0..<count).map { rarest[($0 * rarest.count / count + start % rarest.count) % rarest.count] }
    }
}
