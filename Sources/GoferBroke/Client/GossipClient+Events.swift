// SPDX-License-Identifier: Apache-2.0
// The user events that a client receives.

extension GossipClient {
    /// The user events that the node receives from now on, for one reader.
    ///
    /// Up to 16,384 events and 64 MiB wait for the reader, and up to 1,024 events of any size. Later ones are dropped, and
    /// ``UserEvent/lostCount`` counts them. Events are not stored, so those that come while the client is not connected are lost without
    /// being counted.
    public func userEvents<Payload>(_ key: EventKey<Payload>) async throws(GoferBrokeError) -> AsyncStream<UserEvent<Payload>> {
        let queue = Mailbox(UserEventBuffer())
        let finish: @Sendable () -> Void = { queue.finish() }
        let task = try await self.session.establish("receive \(key)", atEnd: finish) { link, ready in
            try await link.ask(Requests.UserEvents(name: key.name)) { event, payload in
                if event == "started" { ready() } else { try Self.receive(event, payload, into: queue) }
            }
        }
        let source = UserEventSource(UserEventSubscription(queue: queue) { task.cancel() }, log: self.session.log)
        return AsyncStream { await source.next(as: Payload.self) }
    }

    private static func receive(_ event: String, _ payload: [UInt8], into queue: Mailbox<UserEventBuffer>) throws(GoferBrokeError) {
        switch event {
        case "lagged":
            let count = Int(clamping: (try ClientSession.decode(payload) as EventAnswer).count ?? 0)
            queue.update { $0.lostAfterNewest &+= count }
        case "user":
            let incoming: IncomingAnswer = try ClientSession.decode(payload)
            let call = IncomingCall(from: incoming.sender(isQuery: false), payload: incoming.payload.bytes)
            queue.update { $0.appendIfRoom(call) }
        default: break
        }
    }
}
