// SPDX-License-Identifier: Apache-2.0
// Writes the server-sent events of a listing many at a time.

internal import GoferBroke

/// Each write costs two thread switches and a system call, which is far more than one element of a listing costs.
///
/// An event waits here for later ones, so a stream must flush before it waits for its next element.
struct EventBatch {
    static let prefix = Array("data: ".utf8)
    static let suffix = Array("\n\n".utf8)

    private let connection: HTTPConnection
    private let verb: ClientVerb
    /// At most ``AnswerBudget/smallSize``, which needs no reservation.
    private var bytes: [UInt8] = []

    init(connection: HTTPConnection, verb: ClientVerb) {
        self.connection = connection
        self.verb = verb
    }

    /// Waits while the batch is full and the client is slow. Returns false if the connection has closed.
    mutating func add(_ json: [UInt8]) async throws(ClientFailure) -> Bool {
        let size = Self.prefix.count + json.count + Self.suffix.count
        guard size <= AnswerBudget.smallSize else {
            // The reservation must come before any wait, or every stalled client could hold one large value.
            return try await self.connection.sendEvent(json, of: self.verb, after: self.take())
        }
        if self.bytes.count + size > AnswerBudget.smallSize, await !self.flush() { return false }
        self.bytes += Self.prefix
        self.bytes += json
        self.bytes += Self.suffix
        return true
    }

    /// Returns false if the connection has closed.
    @discardableResult
    mutating func flush() async -> Bool {
        guard !self.bytes.isEmpty else { return true }
        return await self.connection.sendEvents { [bytes = self.take()] in bytes }
    }

    private mutating func take() -> [UInt8] {
        defer { self.bytes = [] }
        return self.bytes
    }
}
