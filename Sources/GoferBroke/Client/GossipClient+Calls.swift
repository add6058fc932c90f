// SPDX-License-Identifier: Apache-2.0
// A client's requests, queries and user events.

extension GossipClient {
    /// Runs a member's handler at most once, and returns its answer. After `connectionLost` or `timedOut`, it may have run.
    public func request<Input, Output>(
        _ key: RequestKey<Input, Output>,
        _ input: Input,
        to member: String,
        timeout: Duration = .seconds(10),
        bulk: Bool = false
    ) async throws(GoferBrokeError) -> Output {
        var message = ClientRequestMessage(.request, name: key.name, payload: try input.deltaBytes())
        (message.node, message.bulk) = (member, bulk)
        let answer = try await self.session.ask(message, for: ReplyAnswer.self, timeout: timeout)
        return try Output.decodeAnswer(answer.payload.bytes, operation: "request \(key) to \(member)").get()
    }

    /// Asks several members, and gives each one's outcome as it arrives.
    public func query<Input, Output>(
        _ key: RequestKey<Input, Output>,
        _ input: Input,
        to filter: MemberFilter = .live,
        timeout: Duration = .seconds(10)
    ) -> AsyncThrowingStream<QueryAnswer<Output>, any Error> {
        .producing(keepingNewest: .max) { output in
            let receiver: ClientLink.Receiver = { event, payload in
                if event == "answer" {
                    let reply: ReplyAnswer = try ClientSession.decode(payload)
                    output.yield(
                        QueryAnswer(member: reply.node, result: Output.decodeAnswer(reply.payload.bytes, operation: "query \(key)"))
                    )
                } else if event == "failed" {
                    let reply: NoReplyAnswer = try ClientSession.decode(payload)
                    let error = GoferBrokeError(ClientFailure(.init(rawValue: reply.code), reply.message), operation: "query \(key)")
                    output.yield(QueryAnswer(member: reply.node, result: .failure(error)))
                }
            }
            _ = try await self.session.send(self.message(.query, key.name, input, to: filter), timeout: timeout) { receiver }
        }
    }

    /// Sends a user event. The receipt says which members have received it.
    @discardableResult
    public func broadcast<Payload>(
        _ key: EventKey<Payload>,
        _ payload: Payload,
        to filter: MemberFilter = .live,
        timeout: Duration = .seconds(10)
    ) async throws(GoferBrokeError) -> Receipt {
        let message = try await self.message(.event, key.name, payload, to: filter)
        return Receipt(try await self.session.ask(message, for: BroadcastAnswer.self, timeout: timeout).receipt)
    }

    /// The user events that the node receives from now on. At most 1,024 wait for the reader, and later ones are dropped.
    ///
    /// Events are not stored, so those that come while the client is not connected are lost without being counted.
    public func userEvents<Payload>(_ key: EventKey<Payload>) async throws(GoferBrokeError) -> AsyncStream<UserEvent<Payload>> {
        let (stream, output) = AsyncStream<UserEvent<Payload>>.makeStream(bufferingPolicy: .bufferingOldest(UserEventBuffer.countMax))
        let lostCount = Mutex(0)
        let finish: @Sendable () -> Void = { output.finish() }
        let task = try await self.session.establish("receive \(key)", atEnd: finish) { link, ready in
            try await link.ask(ClientRequestMessage(.userEvents, name: key.name)) { event, payload in
                var lost = lostCount.withLock { $0 }
                switch event {
                case "started": ready()
                case "lagged": lost &+= Int(clamping: (try ClientSession.decode(payload) as EventAnswer).count ?? 0)
                case "user":
                    let incoming: IncomingAnswer = try ClientSession.decode(payload)
                    let outcome = Payload(deltaBytes: incoming.payload.bytes).map {
                        output.yield(UserEvent(sender: incoming.sender(isQuery: false), payload: $0, lostCount: lost))
                    }
                    if case .enqueued? = outcome { lost = 0 } else { lost &+= 1 }
                default: break
                }
                lostCount.withLock { $0 = lost }
            }
        }
        output.onTermination = { _ in task.cancel() }
        return stream
    }

    private func message(_ verb: ClientVerb, _ name: String, _ payload: some DeltaValue, to filter: MemberFilter)
        async throws(GoferBrokeError) -> ClientRequestMessage
    {
        var message = ClientRequestMessage(verb, name: name, payload: try payload.deltaBytes())
        (message.tags, message.nodes) = (filter.tags.isEmpty ? nil : filter.tags, filter.names?.sorted())
        // The protocol selects members only by name and tag.
        if filter.service != nil || filter.statuses != nil { message.nodes = try await self.members(matching: filter).map(\.name) }
        return message
    }
}
