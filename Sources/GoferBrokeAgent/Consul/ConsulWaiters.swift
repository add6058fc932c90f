// SPDX-License-Identifier: Apache-2.0
// Wakes the blocking queries that a change concerns.

internal import GoferBroke

/// A ticket wakes once, so a burst of changes costs nothing more until its query has read again.
final class ConsulWaiters: Sendable {
    /// What an answer depends on.
    enum Topic: Hashable {
        case key([UInt8])
        case prefix([UInt8])
        case service(String)
        case members
        /// All instances, without their health.
        case registrations
        /// Every service and every member.
        case catalog
    }

    struct Ticket {
        fileprivate let topic: Topic
        fileprivate let id: UInt64
        fileprivate let signal: AsyncStream<Never>

        /// Returns when the topic has changed since the ticket was taken, or the task is cancelled.
        func wait() async {
            var iterator = self.signal.makeAsyncIterator()
            _ = await iterator.next()
        }
    }

    private struct State {
        var waiting: [Topic: [UInt64: AsyncStream<Never>.Continuation]] = [:]
        /// The number of tickets for each length of a prefix.
        var prefixLengths: [Int: Int] = [:]
        var lastID: UInt64 = 0
    }

    private let state = Mutex(State())

    /// Take it before reading, and pass it to ``release(_:)``.
    func ticket(for topic: Topic) -> Ticket {
        let (signal, continuation) = AsyncStream<Never>.makeStream()
        return self.state.withLock { state in
            state.lastID += 1
            state.waiting[topic, default: [:]][state.lastID] = continuation
            if case .prefix(let bytes) = topic { state.prefixLengths[bytes.count, default: 0] += 1 }
            return Ticket(topic: topic, id: state.lastID, signal: signal)
        }
    }

    var watchesAnyService: Bool {
        self.state.withLock { state in state.waiting.keys.contains { if case .service = $0 { true } else { false } } }
    }

    func isWaiting(_ ticket: Ticket) -> Bool {
        self.state.withLock { $0.waiting[ticket.topic]?[ticket.id] != nil }
    }

    func release(_ ticket: Ticket) {
        self.state.withLock { state in
            state.waiting[ticket.topic]?[ticket.id] = nil
            if state.waiting[ticket.topic]?.isEmpty == true { state.waiting[ticket.topic] = nil }
            guard case .prefix(let bytes) = ticket.topic, let count = state.prefixLengths[bytes.count] else { return }
            state.prefixLengths[bytes.count] = count > 1 ? count - 1 : nil
        }
    }

    func wake(_ topics: [Topic]) {
        for waiting in self.state.withLock({ state in topics.compactMap { state.waiting.removeValue(forKey: $0) } }) {
            for continuation in waiting.values { continuation.finish() }
        }
    }

    func wake(key: [UInt8]) {
        let lengths = self.state.withLock { $0.prefixLengths.keys.filter { $0 <= key.count } }
        self.wake([.key(key)] + lengths.map { .prefix(Array(key.prefix($0))) })
    }

    /// For when events were dropped.
    func wakeAll() {
        self.wake(self.state.withLock { Array($0.waiting.keys) })
    }
}
