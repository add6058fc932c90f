// SPDX-License-Identifier: Apache-2.0
// The user events that a client receives.

extension GossipClient {
    /// The user events that the node receives from now on, for one reader. At most 16,384 wait for it, and the oldest are dropped.
    ///
    /// Events are not stored, so those that come while the client is not connected are lost without being counted. For a sequence that
    /// any number of tasks can read, give the result the type ``UserEvents``.
    public func userEvents<Payload>(_ key: EventKey<Payload>) async throws(GoferBrokeError) -> AsyncStream<UserEvent<Payload>> {
        let events: UserEvents<Payload> = try await self.userEvents(key)
        let reader = events.makeAsyncIterator()
        let readers = ReaderCheck(log: self.session.log, stream: "userEvents")
        return AsyncStream {
            var reader = reader
            return await readers.read { await reader.next() }
        }
    }

    /// The user events that the node receives from now on, as a node's `userEvents` gives them.
    ///
    /// Events are not stored, so those that come while the client is not connected are lost without being counted.
    @_disfavoredOverload
    public func userEvents<Payload>(_ key: EventKey<Payload>) async throws(GoferBrokeError) -> UserEvents<Payload> {
        let queues = UserEventQueues()
        let first = queues.add()
        let finish: @Sendable () -> Void = { queues.finish() }
        let task = try await self.session.establish("receive \(key)", atEnd: finish) { link, ready in
            try await link.ask(Requests.UserEvents(name: key.name)) { event, payload in
                if event == "started" { ready() } else { try queues.take(event, payload) }
            }
        }
        let owner = TaskOwner(task)
        @Sendable func subscription(_ queue: Mailbox<UserEventBuffer>) -> UserEventSubscription {
            UserEventSubscription(queue: queue) { withExtendedLifetime(owner) { queues.remove(queue) } }
        }
        return UserEvents(source: UserEventSource(first: subscription(first), log: self.session.log) { subscription(queues.add()) })
    }
}

/// Copies the events of one stream to each of its readers.
private final class UserEventQueues: Sendable {
    /// Nil after the end.
    private let queues = Mutex<[Mailbox<UserEventBuffer>]?>([])

    func add() -> Mailbox<UserEventBuffer> {
        let queue = Mailbox(UserEventBuffer())
        if self.queues.withLock({ $0?.append(queue) }) == nil { queue.finish() }
        return queue
    }

    func remove(_ queue: Mailbox<UserEventBuffer>) {
        self.queues.withLock { $0?.removeAll { $0 === queue } }
    }

    func finish() {
        for queue in self.queues.withLock({ $0.take() }) ?? [] {
            queue.finish()
        }
    }

    func take(_ event: String, _ payload: [UInt8]) throws(GoferBrokeError) {
        switch event {
        case "lagged":
            let count = Int(clamping: (try ClientSession.decode(payload) as EventAnswer).count ?? 0)
            self.updateAll { $0.lostCount &+= count }
        case "user":
            let incoming: IncomingAnswer = try ClientSession.decode(payload)
            let call = IncomingCall(from: incoming.sender(isQuery: false), payload: incoming.payload.bytes)
            self.updateAll { $0.append(call) }
        default: break
        }
    }

    private func updateAll(_ body: (inout UserEventBuffer) -> Void) {
        for queue in self.queues.withLock({ $0 }) ?? [] {
            queue.update(body)
        }
    }
}
