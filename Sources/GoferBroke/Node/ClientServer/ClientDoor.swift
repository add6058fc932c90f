// SPDX-License-Identifier: Apache-2.0
// Queues the requests of a node's clients. ClientDispatcher serves them, and ClientDelivery sends the answers.
//
// Requests of one client are served one after the other, so that a get after a set sees it; streams run beside them. A slow
// client keeps its own tasks waiting and nobody else: what it does not read waits in the bounded queue of its link, then in the
// bounded buffer of the node's sequence, which drops and says so. The bounds: 64 requests, 16 streams and 256 calls a client.
// A call is a request that waits for other members. It starts after the earlier requests, and runs concurrently with other calls.

/// Keeps the order and the limits of each client's requests.
package final class ClientDoor: Sendable {
    /// The most requests of a client that wait or run, streams not counted.
    package static let requestCountMax = 64
    /// The most bytes that they may take while they wait: two of the largest.
    package static let requestBytesMax = 16 * 1_024 * 1_024
    /// The most streams of a client.
    package static let streamCountMax = 16
    /// The most watches with a `synced` element. A client has one for each value or service that it follows.
    package static let followCountMax = 1_024
    /// The most calls of a client that wait for other members.
    package static let callCountMax = 256

    /// Where an answer goes. A request that was read is not kept for that.
    private typealias Asker = ClientStream
    private typealias Kind = ClientRequestKind

    private struct Client {
        var waiting: [ClientRequest] = []
        var current: (requestID: UInt32, task: Task<Void, Never>)?
        var isServed = false
        /// The streams and the calls.
        var streams: [UInt32: Task<Void, Never>] = [:]
        /// The kind of each of `streams`.
        var kinds: [UInt32: Kind] = [:]

        func has(_ requestID: UInt32) -> Bool {
            self.current?.requestID == requestID || self.streams[requestID] != nil || self.waiting.contains { $0.requestID == requestID }
        }
    }

    private struct State {
        var clients: [UInt64: Client] = [:]
        /// By link: the requests and cancellations that `handle` has received.
        var inputCounts: [UInt64: UInt64] = [:]
    }

    private let state = Mutex(State())
    private let delivery: ClientDelivery
    let dispatcher: ClientDispatcher

    /// A door that refuses everything until it is attached.
    package init(hasAgent: Bool = false) {
        self.dispatcher = ClientDispatcher(hasAgent: hasAgent)
        self.delivery = ClientDelivery(for: self.dispatcher)
    }

    /// Serves for this node, which is not kept alive.
    package func attach(_ backend: any ClientBackend) {
        self.dispatcher.attach(backend)
    }

    /// Takes what happened at the door. Never waits.
    func handle(_ input: ClientInput) {
        switch input {
        case .request(let request): self.take(request)
        case .cancel(let link, let requestID): self.cancel(link: link, requestID: requestID)
        case .closed(let link): self.close(link)
        }
    }

    /// Whether a request can be answered on the fast path without overtaking another. Never waits.
    ///
    /// - Parameter queuedCount: How many earlier requests and cancellations of this client went into the event queue.
    func isNext(_ request: ClientRequest, queuedCount: UInt64) -> Bool {
        queuedCount == 0
            || self.state.withLockIfAvailable { state in
                state.inputCounts[request.link] == queuedCount
                    && state.clients[request.link].map { !$0.isServed && !$0.has(request.requestID) } ?? true
            } == true
    }

    /// Sends the last answer to a request that the fast path served, once the connection has room.
    func sendLater(_ payload: [UInt8], for request: ClientRequest) {
        Task { [asker = Asker(request)] in await self.delivery.finish(asker, payload: payload) }
    }

    // MARK: Taking requests

    private enum Decision {
        case serve
        case queued
        case refused(ClientFailure)
    }

    private func take(_ request: ClientRequest) {
        let decision = self.state.withLock { state -> Decision in
            state.inputCounts[request.link, default: 0] += 1
            var client = state.clients[request.link] ?? Client()
            guard !client.has(request.requestID) else {
                return .refused(ClientFailure(.badRequest, "the request id \(request.requestID) is in use on this connection"))
            }
            let count = client.waiting.count + (client.current == nil ? 0 : 1)
            guard count < ClientDoor.requestCountMax else {
                return .refused(ClientFailure(.busy, "more than \(ClientDoor.requestCountMax) requests are waiting on this connection"))
            }
            let bytes = client.waiting.reduce(request.payload.count) { $0 + $1.payload.count }
            guard bytes <= ClientDoor.requestBytesMax else {
                return .refused(
                    ClientFailure(.busy, "more than \(ClientDoor.requestBytesMax) bytes of requests are waiting on this connection")
                )
            }
            client.waiting.append(request)
            let starts = !client.isServed
            client.isServed = true
            state.clients[request.link] = client
            return starts ? .serve : .queued
        }
        switch decision {
        case .serve: Task { await self.serve(request.link) }
        case .queued: break
        // At most as many as the core lets a client have without an answer.
        case .refused(let failure): Task { [asker = Asker(request)] in await self.delivery.finish(asker, with: failure) }
        }
    }

    private func cancel(link: UInt64, requestID: UInt32) {
        let dropped = self.state.withLock { state -> Asker? in
            state.inputCounts[link, default: 0] += 1
            guard var client = state.clients[link] else { return nil }
            client.streams[requestID]?.cancel()
            if client.current?.requestID == requestID { client.current?.task.cancel() }
            guard let index = client.waiting.firstIndex(where: { $0.requestID == requestID }) else { return nil }
            let request = client.waiting.remove(at: index)
            state.clients[link] = client
            return Asker(request)
        }
        if let dropped {
            Task { await self.delivery.finish(dropped, with: EndAnswer(reason: "cancelled")) }
        }
    }

    private func close(_ link: UInt64) {
        let client = self.state.withLock { state in
            state.inputCounts[link] = nil
            return state.clients.removeValue(forKey: link)
        }
        client?.current?.task.cancel()
        client?.streams.values.forEach { $0.cancel() }
        Task {
            guard let node = try? self.dispatcher.backend().clientMessaging.node() else { return }
            await node.ownInstances.notify(.linkClosed(link))
            // A request that was under way may still add a hold.
            guard let request = client?.current?.task else { return }
            await request.value
            await node.ownInstances.notify(.linkClosed(link))
        }
    }

    // MARK: Serving

    private func serve(_ link: UInt64) async {
        while let task = self.next(link) {
            await task.value
        }
    }

    /// Starts the next request that waits; nil when there is none, or the client is gone.
    private func next(_ link: UInt64) -> Task<Void, Never>? {
        self.state.withLock { state in
            guard var client = state.clients[link] else { return nil }
            guard !client.waiting.isEmpty else {
                client.current = nil
                client.isServed = false
                state.clients[link] = client.streams.isEmpty ? nil : client
                return nil
            }
            let request = client.waiting.removeFirst()
            let task = Task { await self.answer(request) }
            client.current = (request.requestID, task)
            state.clients[link] = client
            return task
        }
    }

    private func answer(_ request: ClientRequest) async {
        let asker = Asker(request)
        do throws(ClientFailure) {
            if ClientBinaryMessage.isBinary(request.payload) {
                let payload = try await self.dispatcher.answerBinary(request)
                self.free(asker)
                return await self.delivery.finish(asker, payload: payload)
            }
            let message = try Requests.decode(request.payload)
            try self.checkRoom(for: asker, kind: message.kind)
            let reply = try await self.dispatcher.serve(message, access: request.access, origin: asker)
            guard message.kind == .plain else {
                return try self.start(asker, kind: message.kind) { await self.complete(reply, for: asker) }
            }
            await self.complete(reply, for: asker)
            if message.verb == .leave { try? await self.dispatcher.backend().clientLeave() }
        } catch {
            self.free(asker)
            await self.delivery.finish(asker, with: error)
        }
    }

    private func complete(_ reply: ClientReply, for asker: Asker) async {
        do throws(ClientFailure) {
            let payload = try await reply.complete { item throws(ClientFailure) in
                await self.delivery.deliver(asker, payload: try item.payload(), isLast: false)
            }
            self.free(asker)
            guard case .call = reply else { return await self.delivery.finish(asker, payload: payload) }
            try await self.delivery.finish(call: asker, payload: payload)
        } catch {
            self.free(asker)
            await self.delivery.finish(asker, with: error)
        }
    }

    /// Before its last answer goes out: whoever has that may use the id again.
    private func free(_ asker: Asker) {
        self.state.withLock { state in
            guard var client = state.clients[asker.link] else { return }
            if client.current?.requestID == asker.requestID { client.current = nil }
            client.streams[asker.requestID] = nil
            client.kinds[asker.requestID] = nil
            state.clients[asker.link] = client.streams.isEmpty && !client.isServed ? nil : client
        }
    }

    // MARK: Streams and calls

    /// The room lasts until `start`, because only the client's current request can take it.
    private func checkRoom(for asker: Asker, kind: Kind) throws(ClientFailure) {
        let limit: (count: Int, name: String)
        switch kind {
        case .plain: return
        case .stream: limit = (Self.streamCountMax, "streams")
        case .call: limit = (Self.callCountMax, "calls")
        case .follow: limit = (Self.followCountMax, "followed values and services")
        }
        let count = self.state.withLock { state in
            state.clients[asker.link]?.kinds.values.count { $0 == kind } ?? 0
        }
        guard count >= limit.count else { return }
        throw ClientFailure(.busy, "this connection has reached the limit of \(limit.count) \(limit.name)")
    }

    /// Runs `body` concurrently with the client's later requests. It must send the last answer.
    private func start(_ asker: Asker, kind: Kind, _ body: @escaping @Sendable () async -> Void) throws(ClientFailure) {
        let refusal = self.state.withLock { state -> ClientFailure? in
            // A client that has gone needs no answer.
            guard var client = state.clients[asker.link] else { return nil }
            guard !Task.isCancelled else { return ClientFailure(.cancelled, "the request was cancelled") }
            client.streams[asker.requestID] = Task { await body() }
            client.kinds[asker.requestID] = kind
            state.clients[asker.link] = client
            return nil
        }
        if let refusal { throw refusal }
    }
}

extension ClientStream {
    fileprivate init(_ request: ClientRequest) {
        self.init(link: request.link, requestID: request.requestID)
    }
}
