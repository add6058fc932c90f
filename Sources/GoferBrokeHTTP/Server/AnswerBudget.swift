// SPDX-License-Identifier: Apache-2.0
// Bounds the memory of large answers that clients have not read yet.

internal import GoferBroke
internal import NIOCore

/// A task asks here without suspending. If it waited for the event loop, every other request could build its answer meanwhile.
final class AnswerBudget: Sendable {
    /// Stands for one answer, since a pipelined request can reserve before the previous one has released.
    final class Ticket: Sendable {}

    private struct Entry {
        let connection: HTTPConnection
        let size: Int
        var lastProgress = NIODeadline.now()
        /// The connection is closing, but its task still holds the answer.
        var isEvicted = false
    }

    /// Smaller answers are bounded by the number of connections.
    static let smallSize = 32 << 10
    /// While an answer is sent, it exists about four times: as the value, its text, its JSON and the socket's buffer.
    private static let sizeMax = 3 << 20

    private let entries = Mutex<[ObjectIdentifier: Entry]>([:])

    /// Makes room by closing stalled connections. Returns nil if there still is none. Call ``release(_:)`` after sending.
    func reserve(_ size: Int, for connection: HTTPConnection) -> Ticket? {
        let ticket = Ticket()
        guard size > Self.smallSize else { return ticket }
        return self.entries.withLock { entries in
            // The largest answer is not counted, so that one of any size can pass and does not block the others.
            func total(withEvicted: Bool) -> Int {
                let sizes = entries.values.filter { withEvicted || !$0.isEvicted }.map(\.size) + [size]
                return sizes.reduce(0, +) - (sizes.max() ?? 0)
            }
            let stalled = entries.filter { !$0.value.isEvicted && $0.value.lastProgress + ConnectionPool.patience < .now() }
            let before = total(withEvicted: true) - size
            for (id, entry) in stalled where total(withEvicted: false) > Self.sizeMax {
                entries[id]?.isEvicted = true
                entry.connection.closeSoon()
            }
            guard total(withEvicted: false) <= Self.sizeMax, before <= Self.sizeMax else { return nil }
            entries[ObjectIdentifier(ticket)] = Entry(connection: connection, size: size)
            return ticket
        }
    }

    func noteProgress(of connection: HTTPConnection) {
        self.entries.withLock { entries in
            for (id, entry) in entries where entry.connection === connection { entries[id]?.lastProgress = .now() }
        }
    }

    func release(_ ticket: Ticket) {
        self.entries.withLock { $0[ObjectIdentifier(ticket)] = nil }
    }
}
