// SPDX-License-Identifier: Apache-2.0
// Queues the requests of a node's clients. ClientDispatcher serves them, and ClientDelivery sends the answers.
//
// Requests of one client are served one after the other, so that a get after a set sees it; streams run beside them. A slow
// client keeps its own tasks waiting and nobody else: what it does not read waits in the bounded queue of its link, then in the
// bounded buffer of the node's sequence, which drops and says so. The bounds: 64 requests, 16 streams and 256 calls a client.
// A call is a request that waits for other members. It starts after the earlier requests, and runs concurrently with other calls.
//
// A durable write makes its change in order, but waits for the disk beside the later requests, so that several share an fsync. The
// answers of those requests are held until the write has had its own.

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

    /// A request or answer of this size is not held, so that all held ones stay within ``requestBytesMax``.
    private static let heldSizeMax = ClientDoor.requestBytesMax / ClientDoor.requestCountMax

    private typealias Outcome = Result<[UInt8], ClientFailure>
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
        /// The requests that were served, and whose answers wait for the disk or for an earlier answer.
        var held: [UInt32: Task<Void, Never>] = [:]
        /// It ends when all held answers have been sent. Nil afterwards.
        var lastHeld: Task<Void, Never>?
        var unsentCount = 0

        /// Whether an earlier request still has to be answered before a new one.
        var owesAnswer: Bool { self.isServed || self.unsentCount > 0 }
        var isIdle: Bool { !self.owesAnswer && self.streams.isEmpty }

        func has(_ requestID: UInt32) -> Bool {
            self.current?.requestID == requestID || self.streams[requestID] != nil || self.held[requestID] != nil
                || self.waiting.contains { $0.requestID == requestID }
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
                    && state.clients[request.link].map { !$0.owesAnswer && !$0.has(request.requestID) } ?? true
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
            let count = client.waiting.count + client.held.count + (client.current == nil ? 0 : 1)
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
            client.held[requestID]?.cancel()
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
        client?.held.values.forEach { $0.cancel() }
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
                state.clients[link] = client.isIdle ? nil : client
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
                return await self.sendInOrder(.success(try await self.dispatcher.answerBinary(request)), to: asker)
            }
            let message = try Requests.decode(request.payload)
            try self.checkRoom(for: asker, kind: message.kind)
            // The elements of a stream are not held.
            if message.kind != .plain, message.kind != .call { await self.lastHeld(of: asker)?.value }
            let reply = try await self.dispatcher.serve(message, access: request.access, origin: asker)
            guard message.kind == .plain else { return try self.start(reply, kind: message.kind, for: asker) }
            if case .stored = reply, request.payload.count <= Self.heldSizeMax {
                return self.hold(asker) { await self.complete(reply, for: asker) }
            }
            await self.sendInOrder(await self.complete(reply, for: asker), to: asker)
            guard message.verb == .leave else { return }
            await self.lastHeld(of: asker)?.value
            try? await self.dispatcher.backend().clientLeave()
        } catch {
            await self.sendInOrder(.failure(error), to: asker)
        }
    }

    /// Does the rest of a request's work, and returns its last answer.
    private func complete(_ reply: ClientReply, for asker: Asker) async -> Outcome {
        do throws(ClientFailure) {
            let payload = try await reply.complete { item throws(ClientFailure) in
                await self.delivery.deliver(asker, payload: try item.payload(), isLast: false)
            }
            return .success(payload)
        } catch {
            return .failure(error)
        }
    }

    // MARK: Last answers

    private func sendInOrder(_ outcome: Outcome, to asker: Asker) async {
        guard let earlier = self.lastHeld(of: asker) else { return await self.send(outcome, to: asker) }
        guard case .success(let payload) = outcome, payload.count > Self.heldSizeMax else { return self.hold(asker) { outcome } }
        await earlier.value
        await self.send(outcome, to: asker)
    }

    private func lastHeld(of asker: Asker) -> Task<Void, Never>? {
        self.state.withLock { $0.clients[asker.link]?.lastHeld }
    }

    /// Runs `finish` beside the client's later requests, and sends its answer after the earlier ones.
    private func hold(_ asker: Asker, finish: @escaping @Sendable () async -> Outcome) {
        self.state.withLock { state in
            guard var client = state.clients[asker.link] else { return }
            let task = Task { [earlier = client.lastHeld] in
                let outcome = await finish()
                await earlier?.value
                await self.send(outcome, to: asker)
                self.noteSent(to: asker)
            }
            if Task.isCancelled { task.cancel() }
            client.current = nil
            client.held[asker.requestID] = task
            client.lastHeld = task
            client.unsentCount += 1
            state.clients[asker.link] = client
        }
    }

    private func noteSent(to asker: Asker) {
        self.state.withLock { state in
            guard var client = state.clients[asker.link] else { return }
            client.unsentCount -= 1
            if client.unsentCount == 0 { client.lastHeld = nil }
            state.clients[asker.link] = client.isIdle ? nil : client
        }
    }

    private func send(_ outcome: Outcome, to asker: Asker, isCall: Bool = false) async {
        self.free(asker)
        do throws(ClientFailure) {
            guard isCall else { return await self.delivery.finish(asker, payload: try outcome.get()) }
            try await self.delivery.finish(call: asker, payload: try outcome.get())
        } catch {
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
            client.held[asker.requestID] = nil
            state.clients[asker.link] = client.isIdle ? nil : client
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

    /// Runs the rest of a call or stream concurrently with the client's later requests.
    private func start(_ reply: ClientReply, kind: Kind, for asker: Asker) throws(ClientFailure) {
        let refusal = self.state.withLock { state -> ClientFailure? in
            // A client that has gone needs no answer.
            guard var client = state.clients[asker.link] else { return nil }
            guard !Task.isCancelled else { return ClientFailure(.cancelled, "the request was cancelled") }
            client.streams[asker.requestID] = Task { [earlier = client.lastHeld] in
                let outcome = await self.complete(reply, for: asker)
                await earlier?.value
                await self.send(outcome, to: asker, isCall: reply.isCall)
            }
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
