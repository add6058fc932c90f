// SPDX-License-Identifier: Apache-2.0
// Serves the clients of a node.
//
// Requests of one client are served one after the other, so that a get after a set sees it; streams run beside them. A slow
// client keeps its own tasks waiting and nobody else: what it does not read waits in the bounded queue of its link, then in the
// bounded buffer of the node's sequence, which drops and says so. The bounds: 64 requests, 16 streams and 256 calls a client.
// A call is a request that waits for other members. It starts after the earlier requests, and runs concurrently with other calls.

/// Serves the clients of a node.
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
    /// The most bytes of answers to calls that may wait for a client that reads slowly.
    package static let unreadBytesMax = 32 * 1_024 * 1_024

    /// Where an answer goes. A request that was read is not kept for that.
    private struct Asker {
        let link: UInt64
        let requestID: UInt32
        let access: ClientAccess

        init(_ request: ClientRequest) {
            self.link = request.link
            self.requestID = request.requestID
            self.access = request.access
        }
    }

    /// What runs beside a client's requests. Each kind has its own limit.
    private enum Kind: String {
        case stream = "streams"
        case call = "calls"
        case follow = "followed values and services"

        var countMax: Int {
            switch self {
            case .stream: ClientDoor.streamCountMax
            case .call: ClientDoor.callCountMax
            case .follow: ClientDoor.followCountMax
            }
        }
    }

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
        weak var backend: (any ClientBackend)?
        var clients: [UInt64: Client] = [:]
        /// By link. Not part of `Client`, which is removed before its last answer is sent.
        var unreadBytes: [UInt64: Int] = [:]
        /// By link: the requests and cancellations that `handle` has received.
        var inputCounts: [UInt64: UInt64] = [:]
    }

    private let state = Mutex(State())
    private let services = ClientServices()
    let binaryServer = Mutex<ClientBinaryMessage.Server?>(nil)
    /// The door is made with its node.
    private let started = ClientTime.now()
    /// The same moment of a clock that nobody sets.
    private let begin = ContinuousClock.now

    /// A door that refuses everything until it is attached.
    package init() {}

    /// Serves for this node, which is not kept alive.
    package func attach(_ backend: any ClientBackend) {
        self.state.withLock { $0.backend = backend }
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
        Task { [asker = Asker(request)] in await self.finish(asker, payload: payload) }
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
        case .refused(let failure): Task { [asker = Asker(request)] in await self.finish(asker, with: failure) }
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
            Task { await self.finish(dropped, with: EndAnswer(reason: "cancelled")) }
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
            guard let node = try? self.state.withLock({ $0.backend })?.clientMessaging.node() else { return }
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
        guard let backend = self.state.withLock({ $0.backend }) else { return }
        do throws(ClientFailure) {
            if ClientBinaryMessage.isBinary(request.payload) {
                let payload = try await self.answerBinary(request)
                self.free(Asker(request))
                return await self.finish(Asker(request), payload: payload)
            }
            let message = try ClientRequestMessage(payload: request.payload)
            try request.access.check(message)
            let asker = Asker(request)
            if message.verb.isStream {
                let kind: Kind = message.marksSynced == true || message.verb == .servicesWatch ? .follow : .stream
                try self.checkRoom(for: asker, kind: kind)
                try self.start(asker, kind: kind) { await self.stream(message, for: asker) }
            } else if message.isCall {
                try self.checkRoom(for: asker, kind: .call)
                let call = try await ClientDoor.prepareCall(message, on: backend)
                try self.start(asker, kind: .call) { await self.complete(call, for: asker) }
            } else {
                let payload = try await self.payload(of: message, link: request.link, access: request.access, from: backend)
                self.free(Asker(request))
                await self.finish(Asker(request), payload: payload)
                if message.verb == .leave { await backend.clientLeave() }
            }
        } catch {
            self.free(Asker(request))
            await self.finish(Asker(request), with: error)
        }
    }

    /// Serves a request that came without a connection of the core, such as one over HTTP.
    func answer(
        _ message: ClientRequestMessage,
        access: ClientAccess,
        on backend: any ClientBackend,
        send: ClientSend
    ) async throws(ClientFailure) -> [UInt8] {
        try access.check(message)
        let link = access.linkWithoutConnection
        if message.verb.isStream {
            return try ClientJSON.encode(EndAnswer(try await self.sendItems(message, to: nil, access: access, send: send)))
        }
        guard message.isCall else { return try await self.payload(of: message, link: link, access: access, from: backend) }
        return try ClientJSON.encode(try await ClientDoor.prepareCall(message, on: backend)())
    }

    private func info(of backend: any ClientBackend) async -> InfoAnswer {
        await backend.clientInfo(started: self.started, uptime: self.begin.duration(to: .now))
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

    private func payload(
        of message: ClientRequestMessage,
        link: UInt64,
        access: ClientAccess,
        from backend: any ClientBackend
    ) async throws(ClientFailure) -> [UInt8] {
        switch message.verb {
        case .members: return try ClientJSON.encode(access.visiblePart(of: backend.clientMembers()))
        case .info: return try ClientJSON.encode(await self.info(of: backend))
        case .security: return try ClientJSON.encode(backend.clientSecurity())
        case .configShow: return try ClientJSON.encode(backend.clientConfiguration())
        case .leave: return try ClientJSON.encode(backend.clientLeaveAnswer())
        case .get:
            let (group, key) = try message.groupAndKey()
            return try ClientJSON.encode(try backend.clientValue(node: message.node, group: group, key: key))
        case .sharedGet:
            let (group, key) = try message.groupAndKey()
            return try ClientJSON.encode(try await backend.clientMessaging.sharedValue(SharedName(group: group, key: key)))
        case .set, .delete, .sharedSet, .sharedDelete, .sharedDeleteMany:
            guard message.timeoutMilliseconds == nil else {
                throw ClientFailure(.badRequest, "\(message.verb.rawValue) takes \"timeout_ms\" only together with \"wait\"")
            }
            return try ClientJSON.encode(try await ClientDoor.change(message, on: backend))
        case .sync, .sharedSync:
            try await backend.clientMessaging.sync(isShared: message.verb.isShared)
            return try ClientJSON.encode(["stored": true])
        case .emit:
            try await backend.clientMessaging.emit(message)
            return Array("{}".utf8)
        case .tags: return try ClientJSON.encode(try backend.clientMessaging.tags())
        case .tagsSet: return try ClientJSON.encode(try await backend.clientMessaging.setTags(message.tags ?? [:]))
        case .tagsDelete: return try ClientJSON.encode(try await backend.clientMessaging.deleteTags(message.keys ?? []))
        case .answer: return try ClientJSON.encode(try self.services.answer(message, link: link))
        case .serveUpdate:
            let (name, lease) = (message.name ?? "", try ClientDoor.duration(message.leaseMilliseconds, field: "lease_ms"))
            try self.services.update(name, link: link, lease: lease, drains: message.drain == true)
            return try ClientJSON.encode(["name": name])
        case .announce, .announceRenew, .withdraw, .reportHealth:
            let lease = try ClientDoor.duration(message.leaseMilliseconds, field: "lease_ms")
            return try await backend.clientMessaging.changeHolds(message, lease: lease, link: link, access: access)
        case .join:
            let timeout = try ClientDoor.duration(message.timeoutMilliseconds, field: "timeout_ms") ?? .seconds(10)
            return try ClientJSON.encode(try await backend.clientJoin(addresses: message.addresses ?? [], timeout: timeout))
        case .forget:
            guard let node = message.node else { throw ClientFailure(.badRequest, "forget needs the field \"node\"") }
            return try ClientJSON.encode(try await backend.clientForget(node))
        case .explain:
            guard let node = message.node else { throw ClientFailure(.badRequest, "explain needs the field \"node\"") }
            return try ClientJSON.encode(try backend.clientExplanation(of: node))
        case .configSet:
            guard let key = message.key?.label.string, case .text(let text)? = message.value else {
                throw ClientFailure(.badRequest, "config_set takes its key and value as strings")
            }
            return try ClientJSON.encode(try await backend.clientConfigure(key: key, text: text))
        case .watch, .events, .list, .monitor, .query, .userEvents, .serve, .survey, .trace, .request, .event, .waitSynced,
            .sharedList, .sharedWatch, .services, .servicesWatch, .confirm, .sharedConfirm:
            throw ClientFailure(.badRequest, "\(message.verb.rawValue) is a stream or a call")
        }
    }

    /// Serves the verbs that set and delete, apart from the field `wait` of those that change one key.
    private static func change(_ message: ClientRequestMessage, on backend: any ClientBackend) async throws(ClientFailure)
        -> any ChangeAnswer
    {
        try self.checkSync(message, on: backend)
        if message.verb == .sharedDeleteMany { return try await backend.clientMessaging.deleteShared(message) }
        let (group, key) = try message.groupAndKey()
        if message.verb.isShared {
            var write = SharedWrite(SharedName(group: group, key: key), value: nil)
            if message.verb == .sharedSet { write.value = (try message.valueType(), try message.valueBytes()) }
            write.timeToLive = try self.duration(message.ttlMilliseconds, field: "ttl_ms")
            return try await backend.clientMessaging.change(write, sync: message.sync == true)
        }
        guard message.verb == .set else { return try await self.delete(group: group, key: key, sync: message.sync == true, on: backend) }
        let answer = try await self.set(message, on: backend)
        if message.sync == true { try await backend.clientSync(group: group, key: key) }
        return answer
    }

    private static func set(_ message: ClientRequestMessage, on backend: any ClientBackend) async throws(ClientFailure) -> DeltaAnswer {
        let (group, key) = try message.groupAndKey()
        let type = try message.valueType()
        let bytes = try message.valueBytes()
        let timeToLive = try self.duration(message.ttlMilliseconds, field: "ttl_ms")
        if message.ifBytes != nil || message.ifAbsent == true {
            return try await backend.clientMessaging.replace(message, group: group, key: key, with: (type, bytes), timeToLive: timeToLive)
        }
        return try await backend.clientSet(
            group: group,
            key: key,
            type: type,
            bytes: bytes,
            timeToLive: timeToLive,
            isOrdered: message.ordered == true
        )
    }

    private static func duration(_ milliseconds: UInt64?, field: String) throws(ClientFailure) -> Duration? {
        guard let milliseconds else { return nil }
        guard (1...UInt64(UInt32.max)).contains(milliseconds) else {
            throw ClientFailure(.badRequest, "the field \"\(field)\" must be from 1 to \(UInt32.max)")
        }
        return .milliseconds(Int64(milliseconds))
    }

    private static func delete(
        group: DeltaLabel,
        key: DeltaLabel,
        sync: Bool,
        on backend: any ClientBackend
    ) async throws(ClientFailure) -> KeyAnswer {
        let answer: KeyAnswer
        do {
            answer = try await backend.clientDelete(group: group, key: key)
        } catch {
            // This may be the retry of a deletion that is in effect but still not on disk.
            if sync, error.code == .notFound { try await backend.clientSync(group: group, key: key) }
            throw error
        }
        if sync { try await backend.clientSync(group: group, key: key) }
        return answer
    }

    /// Refuses a change that could never be stored before it is made.
    private static func checkSync(_ message: ClientRequestMessage, on backend: any ClientBackend) throws(ClientFailure) {
        guard message.sync == true, !backend.clientHasDataDirectory else { return }
        throw ClientFailure(.dataDirectory, "nothing was changed: sync needs a data directory; start the node with --data-directory")
    }

    // MARK: Calls

    /// Waits for other members and returns the answer.
    private typealias Call = @Sendable () async throws(ClientFailure) -> any Encodable & Sendable

    /// Does the part that must keep its place among the client's requests, and returns the rest.
    private static func prepareCall(_ message: ClientRequestMessage, on backend: any ClientBackend) async throws(ClientFailure) -> Call {
        let messaging = backend.clientMessaging
        let timeout = try message.callTimeout()
        guard let wait = message.wait else { return { () throws(ClientFailure) in try await messaging.call(message, timeout: timeout) } }
        if message.groups != nil { return { () throws(ClientFailure) in try await messaging.confirm(message, wait: wait) } }
        let change = try await self.change(message, on: backend)
        guard change.receipt == nil else { return { () throws(ClientFailure) in change } }
        let (group, key) = try message.groupAndKey()
        return { () throws(ClientFailure) in
            var answer = change
            answer.receipt = try await messaging.receipt(of: message.verb, group: group, key: key, wait: wait, timeout: timeout)
            return answer
        }
    }

    private func complete(_ call: Call, for asker: Asker) async {
        do throws(ClientFailure) {
            let payload = try ClientJSON.encode(try await call())
            let unread = self.addUnread(payload.count, link: asker.link)
            defer { _ = self.addUnread(-payload.count, link: asker.link) }
            guard unread <= ClientDoor.unreadBytesMax else {
                let cause = "more than \(ClientDoor.unreadBytesMax) bytes of answers are unread on this connection"
                throw ClientFailure(.answerLost, "the call has ended, but its answer was dropped because \(cause)")
            }
            self.free(asker)
            await self.finish(asker, payload: payload)
        } catch {
            self.free(asker)
            await self.finish(asker, with: error)
        }
    }

    /// Returns the new total.
    private func addUnread(_ count: Int, link: UInt64) -> Int {
        self.state.withLock { state in
            let total = state.unreadBytes[link, default: 0] + count
            state.unreadBytes[link] = total == 0 ? nil : total
            return total
        }
    }

    // MARK: Streams

    /// The room lasts until `start`, because only the client's current request can take it.
    private func checkRoom(for asker: Asker, kind: Kind) throws(ClientFailure) {
        let count = self.state.withLock { state in
            state.clients[asker.link]?.kinds.values.count { $0 == kind } ?? 0
        }
        guard count >= kind.countMax else { return }
        throw ClientFailure(.busy, "this connection has reached the limit of \(kind.countMax) \(kind.rawValue)")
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

    private func stream(_ message: ClientRequestMessage, for asker: Asker) async {
        do throws(ClientFailure) {
            let stream = ClientStream(link: asker.link, requestID: asker.requestID)
            let isComplete = try await self.sendItems(message, to: stream, access: asker.access) { item throws(ClientFailure) in
                await self.deliver(asker, payload: try item.payload(), isLast: false)
            }
            self.free(asker)
            await self.finish(asker, with: EndAnswer(isComplete))
        } catch {
            self.free(asker)
            await self.finish(asker, with: error)
        }
    }

    /// Returns whether a finite stream has sent all of its elements. `stream` is nil without a connection of the core.
    private func sendItems(_ message: ClientRequestMessage, to stream: ClientStream?, access: ClientAccess, send: ClientSend)
        async throws(ClientFailure) -> Bool
    {
        let link = stream?.link ?? access.linkWithoutConnection
        guard access.filters(message) else {
            return try await self.sendAllItems(message, to: stream, link: link, send: send)
        }
        // Without `stream`, the loop's thread cannot send changes past the filter.
        return try await self.sendAllItems(message, to: nil, link: link) { item throws(ClientFailure) in
            access.shows(item) ? try await send(item) : true
        }
    }

    private func sendAllItems(_ message: ClientRequestMessage, to stream: ClientStream?, link: UInt64, send: ClientSend)
        async throws(ClientFailure) -> Bool
    {
        guard let messaging = self.state.withLock({ $0.backend })?.clientMessaging else { return false }
        switch message.verb {
        case .query: return try await messaging.query(message, send: send)
        case .survey: return try await messaging.survey(message, send: send)
        case .trace: return try await messaging.trace(message, send: send)
        case .services where message.unverified == true: return try await messaging.listUnverified(named: message.name, send: send)
        case .services: return try await messaging.listServices(named: message.name, send: send)
        case .servicesWatch: try await messaging.watchServices(message, send: send)
        case .userEvents: try await messaging.followUserEvents(named: message.name, send: send)
        case .serve: try await self.services.serve(message.name ?? "", link: link, on: messaging, send: send)
        default:
            if message.verb == .sharedList { try await messaging.node().waitForFormerMembers() }
            guard let items = try self.items(for: message, stream: stream) else { return false }
            while !Task.isCancelled, let item = try await items() {
                guard try await send(item) else { return false }
            }
        }
        return message.verb == .list || message.verb == .sharedList
    }

    /// Returns nil if the node is gone.
    private func items(for message: ClientRequestMessage, stream: ClientStream?) throws(ClientFailure) -> ClientItems? {
        guard let backend = self.state.withLock({ $0.backend }) else { return nil }
        switch message.verb {
        case .watch where message.marksSynced == true:
            let filter = ChangeFilter(group: message.group?.label, key: message.key?.label)
            let watcher = Watcher(filter, of: try backend.clientMessaging.node(), stream: stream, marksSynced: true)
            return { await watcher.nextUpdate().map { $0.change.map { ClientItem($0) } ?? .synced } }
        case .watch: return backend.clientWatch(group: message.group?.label, key: message.key?.label, stream: stream)
        case .list: return backend.clientList(owner: message.node, group: message.group?.label, key: message.key?.label)
        case .sharedList: return try backend.clientMessaging.sharedList(group: message.group?.label, key: message.key?.label)
        case .sharedWatch: return try backend.clientMessaging.sharedWatch(message, stream: stream)
        case .monitor: return try backend.clientLog(level: message.level)
        default: return backend.clientEvents()
        }
    }

    // MARK: Answers

    private func finish(_ asker: Asker, with answer: some Encodable & Sendable) async {
        guard let payload = try? ClientJSON.encode(answer) else { return }
        await self.finish(asker, payload: payload)
    }

    /// Sends the last answer. In a task of its own, because it is owed even where the request was cancelled.
    private func finish(_ asker: Asker, payload: [UInt8]) async {
        await Task { _ = await self.deliver(asker, payload: payload, isLast: true) }.value
    }

    /// Sends, and waits while the client reads too slowly. False where it can't be told any more: it has gone, or wants no more.
    private func deliver(_ asker: Asker, payload: [UInt8], isLast: Bool) async -> Bool {
        var payload = payload
        var pause = Duration.milliseconds(5)
        while !Task.isCancelled, let backend = self.state.withLock({ $0.clients[asker.link] == nil && !isLast ? nil : $0.backend }) {
            do throws(GoferBrokeError) {
                try backend.sendToClient(link: asker.link, requestID: asker.requestID, payload: payload, isLast: isLast)
                return true
            } catch {
                if error.code == .tooBig {
                    // The answer exists but no frame can carry it: say so instead.
                    guard isLast, let smaller = try? ClientJSON.encode(ClientFailure(error)), smaller.count < payload.count else {
                        return false
                    }
                    payload = smaller
                    continue
                }
                guard error.code == .queueFull else { return false }
            }
            // The core tells nothing when a link's queue has room again, so it is asked, ever more rarely.
            try? await Task.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(200))
        }
        return false
    }
}

extension ClientAccess {
    /// An id that no connection has. Requests with the same scope count as one client's, so that none can answer another scope's calls.
    fileprivate var linkWithoutConnection: UInt64 { self.scope.map { UInt64(truncatingIfNeeded: $0.hashValue) | 1 << 63 } ?? 0 }
}

extension EndAnswer {
    /// The end of the stream that the current task has sent.
    fileprivate init(_ isComplete: Bool) {
        self.init(reason: Task.isCancelled ? "cancelled" : isComplete ? EndAnswer.complete : "closed")
    }
}

extension ClientRequestMessage {
    /// Whether the one answer waits for other members.
    var isCall: Bool { self.wait != nil || [.request, .event, .waitSynced].contains(self.verb) }

    fileprivate func groupAndKey() throws(ClientFailure) -> (DeltaLabel, DeltaLabel) {
        guard let group, let key else {
            throw ClientFailure(.badRequest, "\(self.verb.rawValue) needs the fields \"group\" and \"key\"")
        }
        return (group.label, key.label)
    }
}

extension ClientDoor {
    func answerBinary(_ request: ClientRequest) async throws(ClientFailure) -> [UInt8] {
        try request.access.checkFileTransfer()
        let message = try ClientBinaryMessage(payload: request.payload)
        guard let server = self.binaryServer.withLock({ $0 }) else {
            throw ClientFailure(.noHandler, "this node has no file store; run it as gofer node with --data-directory")
        }
        return try await server.handler(message)
    }
}
