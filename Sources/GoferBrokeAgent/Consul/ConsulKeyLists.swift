// SPDX-License-Identifier: Apache-2.0
// Lets the blocking queries for one prefix share an answer.

internal import GoferBroke
internal import GoferBrokeHTTP

/// Otherwise each watcher would list and encode the same tree after a change, and delay health checks and TTL reports.
final class ConsulKeyLists: Sendable {
    private static let sizeMax = 4 << 20

    /// Everything in a request that its answer depends on.
    struct Read: Hashable {
        let prefix: [UInt8]
        /// Nil asks for values, and anything else for names.
        let separator: [UInt8]?
        let access: ClientAccess
    }

    /// An answer is current until its ticket wakes.
    private typealias Entry = (ticket: ConsulWaiters.Ticket, answer: ConsulAnswer, size: Int)

    private struct State {
        var entries: [Read: Entry] = [:]
        var size = 0
    }

    private let waiters: ConsulWaiters
    private let state = Mutex(State())

    init(waiters: ConsulWaiters) {
        self.waiters = waiters
    }

    /// A ticket wakes shortly after a write. So only a watcher may share: any other client must see its own write.
    func answer(_ read: Read, isWatcher: Bool, make: () throws -> ConsulAnswer?) rethrows -> ConsulAnswer? {
        guard isWatcher else {
            // If this client begins to watch, it must not get an older answer.
            self.set(read, to: nil)
            return try make()
        }
        if let entry = self.state.withLock({ $0.entries[read] }), self.waiters.isWaiting(entry.ticket) { return entry.answer }
        let ticket = self.waiters.ticket(for: .prefix(read.prefix))
        var isKept = false
        defer { if !isKept { self.waiters.release(ticket) } }
        guard let answer = try make() else { return nil }
        isKept = true
        self.set(read, to: (ticket, answer, 2_048 + read.prefix.count + (read.separator?.count ?? 0) + answer.response.body.count))
        return answer
    }

    private func set(_ read: Read, to new: Entry?) {
        self.state.withLock { state in
            if let old = state.entries.removeValue(forKey: read) {
                self.waiters.release(old.ticket)
                state.size -= old.size
            }
            guard let new else { return }
            if state.size + new.size > Self.sizeMax {
                for old in state.entries.values { self.waiters.release(old.ticket) }
                state = State()
            }
            state.entries[read] = new
            state.size += new.size
        }
    }
}
