// SPDX-License-Identifier: Apache-2.0
// The bounded buffers that hold answers and user events until a task reads them.

/// A first-in, first-out queue that releases each element when it is taken.
private struct Fifo<Element: Sendable>: Sendable {
    private var newest: [Element] = []
    /// In reverse order.
    private var oldest: [Element] = []

    var count: Int { self.newest.count + self.oldest.count }

    mutating func append(_ element: Element) {
        self.newest.append(element)
    }

    mutating func popFirst() -> Element? {
        if self.oldest.isEmpty {
            swap(&self.oldest, &self.newest)
            self.oldest.reverse()
        }
        return self.oldest.popLast()
    }
}

/// The outcomes of one own call that were not read yet: at most one for each member, and then the end.
struct OutcomeBuffer: MailboxContent {
    enum Step: Sendable {
        case answer(member: String, Result<[UInt8], GoferBrokeError>)
        case end(Result<[UInt8], GoferBrokeError>, CallCounts = CallCounts())
    }

    private var steps = Fifo<Step>()
    private var byteCount = 0

    var isEmpty: Bool { self.steps.count == 0 }

    mutating func append(_ step: Step) {
        var step = step
        if case .answer(let member, _) = step, self.byteCount + Self.size(of: step) > Call.byteCountMax {
            let reason = "the answer was dropped because \(Call.byteCountMax >> 20) MiB of answers are unread; read them sooner"
            step = .answer(member: member, .failure(GoferBrokeError(code: .answerLost, operation: "", reason: reason)))
        }
        self.byteCount += Self.size(of: step)
        self.steps.append(step)
    }

    mutating func take() -> Step? {
        guard let step = self.steps.popFirst() else { return nil }
        self.byteCount -= Self.size(of: step)
        return step
    }

    private static func size(of step: Step) -> Int {
        switch step {
        case .answer(_, .success(let bytes)): return bytes.count
        case .answer(_, .failure(let error)): return error.code == .handlerFailed ? error.reason.utf8.count : 0
        case .end: return 0
        }
    }
}

/// The user events that one subscriber has not read yet.
struct UserEventBuffer: MailboxContent {
    /// Three seconds of 5,000 events a second, so that a reader on a busy machine loses none.
    static let countMax = 16_384
    /// A client promises to keep this many events, whatever their size.
    static let promisedCount = 1_024

    private var events = Fifo<(event: IncomingCall, lostCount: Int)>()
    private var byteCount = 0
    /// Reported with the next event that is taken.
    var lostCount = 0
    /// Reported with the next event that is appended.
    var lostAfterNewest = 0

    var isEmpty: Bool { self.events.count == 0 }

    /// For a node, which drops the oldest events when the buffer is full.
    mutating func append(_ event: IncomingCall) {
        self.store(event)
        while self.events.count > Self.countMax || self.byteCount > Call.byteCountMax, let dropped = self.take() {
            self.lostCount = dropped.lostCount &+ 1
        }
    }

    /// For a client, which drops the new event when the buffer is full.
    mutating func appendIfRoom(_ event: IncomingCall) {
        let fits = self.events.count < Self.countMax && self.byteCount + event.payload.count <= Call.byteCountMax
        if fits || self.events.count < Self.promisedCount {
            self.store(event)
        } else {
            self.lostAfterNewest &+= 1
        }
    }

    private mutating func store(_ event: IncomingCall) {
        self.events.append((event, self.lostAfterNewest))
        self.lostAfterNewest = 0
        self.byteCount += event.payload.count
    }

    mutating func take() -> (event: IncomingCall, lostCount: Int)? {
        guard let oldest = self.events.popFirst() else { return nil }
        self.byteCount -= oldest.event.payload.count
        defer { self.lostCount = 0 }
        return (oldest.event, self.lostCount &+ oldest.lostCount)
    }
}
