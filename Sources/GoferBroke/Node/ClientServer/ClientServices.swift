// SPDX-License-Identifier: Apache-2.0
// Lets clients answer requests and queries: the verbs `serve`, `serve_update` and `answer`.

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
        /// False once the stream drains or has ended.
        var takesCalls = true
        /// The element `drained`, which follows the last call.
        var drained: ClientItem?

        var isEmpty: Bool { self.calls.isEmpty && self.cancellations.isEmpty && self.drained == nil }

        mutating func take() -> ClientItem? {
            if !self.cancellations.isEmpty { return ClientItem("cancelled", CallNumberAnswer(call: self.cancellations.removeFirst())) }
            return self.calls.isEmpty ? self.drained.take() : self.calls.removeFirst().item
        }
    }

    /// The stream that holds a name.
    private struct Holder {
        let link: UInt64
        let service: RequestService
        let outbox: Mailbox<Outbox>
        /// From then on, another client may take the name. Nil if the client has asked for no lease.
        var leaseEnd: ContinuousClock.Instant?
    }

    private struct OpenCall {
        let link: UInt64
        let outbox: Mailbox<Outbox>
        let outcome: Mailbox<Once<Outcome>>
    }

    private struct State {
        var calls: [UInt64: OpenCall] = [:]
        var lastNumber: UInt64 = 0
        /// By name.
        var holders: [String: Holder] = [:]
    }

    private let state = Mutex(State())

    /// Serves `name` until the task is cancelled, the client has gone or another has taken the name. Unanswered calls then fail.
    func serve(_ name: String, link: UInt64, on messaging: ClientMessaging, send: ClientSend) async throws(ClientFailure) {
        // Only a successor ends an expired lease, so a client that was merely paused keeps its name.
        let expired = self.state.withLock { state in
            state.holders[name]?.leaseEnd.map { $0 <= .now } == true ? state.holders.removeValue(forKey: name) : nil
        }
        if let expired { self.stop(expired) }
        let outbox = Mailbox(Outbox())
        let service = try await messaging.serve(name) { payload, sender in
            try await self.handle(payload, from: sender, link: link, outbox: outbox)
        }
        let holder = Holder(link: link, service: service, outbox: outbox)
        self.state.withLock { $0.holders[name] = holder }
        defer {
            self.state.withLock { if $0.holders[name]?.outbox === outbox { $0.holders[name] = nil } }
            self.stop(holder)
        }
        guard try await send(.started()) else { return }
        while let item = await outbox.next() {
            guard try await send(item) else { return }
        }
        guard !Task.isCancelled else { return }
        throw ClientFailure(.busy, "another client now serves \(name.clientQuoted), because this one did not renew its lease in time")
    }

    /// Renews the lease of a name, or frees the name while its open calls can still be answered.
    func update(_ name: String, link: UInt64, lease: Duration?, drains: Bool) throws(ClientFailure) {
        let holder = self.state.withLock { state -> Holder? in
            guard var holder = state.holders[name], holder.link == link else { return nil }
            if let lease { holder.leaseEnd = .now + lease }
            state.holders[name] = drains ? nil : holder
            return holder
        }
        guard let holder else { throw ClientFailure(.notFound, "this connection does not serve \(name.clientQuoted)") }
        guard drains else { return }
        holder.service.cancel()
        holder.outbox.update { content in
            content.takesCalls = false
            content.drained = ClientItem("drained", EventAnswer(time: .now()))
        }
    }

    /// Frees the name and fails the unanswered calls. Those that the client was never sent have certainly not run.
    private func stop(_ holder: Holder) {
        holder.service.cancel()
        var unsent: Set<UInt64> = []
        holder.outbox.update { content in
            unsent = Set(content.calls.map(\.number))
            content.calls = []
            content.takesCalls = false
        }
        holder.outbox.finish()
        let unanswered = self.state.withLock { $0.calls.filter { $0.value.outbox === holder.outbox } }
        let failure = Self.failure(.handlerFailed, "the client stopped serving before it answered")
        for (number, call) in unanswered { call.outcome.update { $0.set(.failure(unsent.contains(number) ? Self.stopped : failure)) } }
    }

    /// Passes a client's answer to the call that waits for it.
    func answer(_ message: Requests.Answer, link: UInt64) throws(ClientFailure) -> CallNumberAnswer {
        let outcome = try Self.outcome(of: message)
        let number = message.call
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
        var refusal: GoferBrokeError? = Self.stopped
        outbox.update { content in
            guard content.takesCalls else { return }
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
        // Before the client can learn of a cancellation, so that a late answer is refused.
        self.state.withLock { $0.calls[number] = nil }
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

    private static func outcome(of message: Requests.Answer) throws(ClientFailure) -> Outcome {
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

    private static var stopped: GoferBrokeError { self.failure(.noHandler, "the client has stopped serving") }

    private static func failure(_ code: GoferBrokeError.Code, _ reason: String) -> GoferBrokeError {
        GoferBrokeError(code: code, operation: "", reason: reason)
    }
}
