// SPDX-License-Identifier: Apache-2.0
// Lets clients answer requests and queries: the verbs `serve` and `answer`.

/// The calls that wait for the answer of a client.
final class ClientServices: Sendable {
    /// The most unanswered calls of one `serve` stream. It is below the node's limit, so one stuck client does not block all handlers.
    static let callCountMax = 256
    /// The most payload bytes of those calls.
    static let callBytesMax = 32 * 1_024 * 1_024

    private typealias Outcome = Result<[UInt8], GoferBrokeError>

    /// The elements that a stream has yet to send, and the size of its unanswered calls.
    private struct Outbox: MailboxContent {
        var calls: [(number: UInt64, item: ClientItem)] = []
        /// Sent before any further call, which bounds them by `callCountMax`.
        var cancellations: [UInt64] = []
        var openCount = 0
        var openBytes = 0

        var isEmpty: Bool { self.calls.isEmpty && self.cancellations.isEmpty }

        mutating func take() -> ClientItem? {
            if !self.cancellations.isEmpty { return ClientItem("cancelled", CallNumberAnswer(call: self.cancellations.removeFirst())) }
            return self.calls.isEmpty ? nil : self.calls.removeFirst().item
        }
    }

    private struct OpenCall {
        let link: UInt64
        let outbox: Mailbox<Outbox>
        let outcome: Mailbox<Once<Outcome>>
    }

    private struct State {
        var calls: [UInt64: OpenCall] = [:]
        var lastNumber: UInt64 = 0
    }

    private let state = Mutex(State())

    /// Serves `name` until the task is cancelled or the client has gone. Calls that are then unanswered fail.
    func serve(_ name: String, link: UInt64, on messaging: ClientMessaging, send: ClientSend) async throws(ClientFailure) {
        let outbox = Mailbox(Outbox())
        let service = try messaging.serve(name) { payload, sender in
            try await self.handle(payload, from: sender, link: link, outbox: outbox)
        }
        defer {
            service.cancel()
            outbox.finish()
            let unanswered = self.state.withLock { $0.calls.values.filter { $0.outbox === outbox } }
            let failure = Self.failure(.handlerFailed, "the client stopped serving before it answered")
            for call in unanswered { call.outcome.update { $0.set(.failure(failure)) } }
        }
        guard try await send(.started()) else { return }
        while let item = await outbox.next() {
            guard try await send(item) else { return }
        }
    }

    /// Passes a client's answer to the call that waits for it.
    func answer(_ message: ClientRequestMessage, link: UInt64) throws(ClientFailure) -> CallNumberAnswer {
        let outcome = try Self.outcome(of: message)
        let number = message.call ?? 0
        let call = self.state.withLock { $0.calls[number]?.link == link ? $0.calls.removeValue(forKey: number) : nil }
        guard let call else {
            throw ClientFailure(.notFound, "call \(number) is not open on this connection; it may have been answered or cancelled")
        }
        call.outcome.update { $0.set(outcome) }
        return CallNumberAnswer(call: number)
    }

    private func handle(_ payload: [UInt8], from sender: CallSender, link: UInt64, outbox: Mailbox<Outbox>) async throws -> [UInt8] {
        let call = OpenCall(link: link, outbox: outbox, outcome: Mailbox(Once()))
        let number = self.state.withLock { state in
            state.lastNumber += 1
            state.calls[state.lastNumber] = call
            return state.lastNumber
        }
        defer { self.state.withLock { $0.calls[number] = nil } }
        var refusal: GoferBrokeError? = Self.failure(.noHandler, "the client has stopped serving")
        outbox.update { content in
            guard content.openCount < Self.callCountMax, content.openBytes + payload.count <= Self.callBytesMax else {
                refusal = Self.failure(.overloaded, "the serving client has too many unanswered calls")
                return
            }
            refusal = nil
            content.openCount += 1
            content.openBytes += payload.count
            content.calls.append(
                (number, ClientItem(sender.isQuery ? "query" : "request", IncomingAnswer(payload, from: sender, call: number)))
            )
        }
        if let refusal { throw refusal }
        let outcome = await call.outcome.next()
        outbox.update { content in
            content.openCount -= 1
            content.openBytes -= payload.count
            if let index = content.calls.firstIndex(where: { $0.number == number }) {
                content.calls.remove(at: index)
            } else if outcome == nil {
                content.cancellations.append(number)
            }
        }
        guard let outcome else { throw CancellationError() }
        return try outcome.get()
    }

    private static func outcome(of message: ClientRequestMessage) throws(ClientFailure) -> Outcome {
        guard message.code == nil ? message.message == nil : message.payload == nil else {
            throw ClientFailure(.badRequest, "answer takes either \"payload\", or \"code\" with an optional \"message\"")
        }
        guard let word = message.code else { return .success(message.payload?.bytes ?? []) }
        let codes: [GoferBrokeError.Code] = [.handlerFailed, .noHandler, .overloaded]
        guard let code = codes.first(where: { ClientFailure.Code($0).rawValue == word }) else {
            throw ClientFailure(.badRequest, "unknown code \(word.clientQuoted); the codes are handler_failed, no_handler, overloaded")
        }
        return .failure(self.failure(code, message.message ?? "the client gave no cause"))
    }

    private static func failure(_ code: GoferBrokeError.Code, _ reason: String) -> GoferBrokeError {
        GoferBrokeError(code: code, operation: "", reason: reason)
    }
}
