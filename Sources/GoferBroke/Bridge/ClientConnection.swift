// SPDX-License-Identifier: Apache-2.0
// A blocking connection to the client door of a node: what the executable talks through.

internal import CGoferBroke

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// A blocking connection to the client door of a node.
///
/// Owns a `gb_client`, which is one thread's at a time: the class is not `Sendable`.
package final class ClientConnection {
    /// A frame of the node that belongs to a request.
    package struct Answer: Sendable, Hashable {
        /// The request.
        package var requestID: UInt32
        /// The JSON.
        package var payload: [UInt8]
        /// Whether nothing more follows for that request.
        package var isLast: Bool
    }

    /// The door as it was named.
    package let door: String
    /// The cluster's name, as the node said it.
    package let cluster: String
    /// The node's name, as it said it.
    package let node: String
    /// The text of the node's BYE, once that has been read.
    package private(set) var byeText: String?
    /// Is called for each frame of the node, including the answers to heartbeats.
    var onFrame: (() -> Void)?
    private let client: OpaquePointer
    private var lastRequestID: UInt32 = 0
    private var heartbeat: ClientHeartbeat

    /// Connects and says who asks.
    ///
    /// - Parameters:
    ///   - door: `HOST:PORT`, `[IPv6]:PORT`, or the path of a socket: anything with a `/`.
    ///   - timeout: How long that may take.
    ///   - security: The credentials for a client port. A socket needs none and ignores them.
    ///   - heartbeat: Sends PING whenever the connection waits, and ends a wait that has no timeout.
    ///   - isOperator: Asks for one of the places that a node keeps beyond `MaxClients`.
    package init(
        door: String,
        timeout: Duration,
        security: SecurityOptions = SecurityOptions(),
        heartbeat: ClientHeartbeat = ClientHeartbeat(interval: ClientHeartbeat.defaultInterval),
        isOperator: Bool = false
    ) throws(GoferBrokeError) {
        guard !door.utf8.contains(0) else {
            throw GoferBrokeError(code: .invalidArgument, operation: "connect", reason: "the address contains a NUL byte")
        }
        var client: OpaquePointer?
        var info = gb_err_info()
        let pool = CStringPool()
        let options = security == SecurityOptions() ? nil : try security.lend(from: pool, operation: "connect to \(door)")
        let name = isOperator ? GB_BRIDGE_OPERATOR_NAME : ""
        let err = withExtendedLifetime(pool) { gb_bridge_open_client(door, name, options, timeout.clampedMicroseconds, &client, &info) }
        do {
            try GoferBrokeError.check(err, info, "")
        } catch {
            var named = error
            // The sentence of the core names the door where it got that far.
            if !named.reason.contains(door) { named.operation = "connect to \(door)" }
            throw named
        }
        guard let client else { throw GoferBrokeError(GB_EBROKEN, operation: "connect to \(door)") }
        self.client = client
        self.door = door
        self.cluster = gb_client_cluster(client).text
        self.node = gb_client_node(client).text
        self.heartbeat = heartbeat
    }

    deinit {
        gb_client_close(self.client)
    }

    /// Sends a request and answers its id.
    package func send(_ payload: [UInt8], timeout: Duration) throws(GoferBrokeError) -> UInt32 {
        // 0 names no request.
        self.lastRequestID = self.lastRequestID == .max ? 1 : self.lastRequestID + 1
        try self.send(type: Int(GB_FRAME_CLIENT_REQUEST), requestID: self.lastRequestID, payload: payload, timeout: timeout)
        return self.lastRequestID
    }

    /// Sends several requests in one write. Their ids are consecutive, and the first is returned.
    package func send(all payloads: [[UInt8]], timeout: Duration) throws(GoferBrokeError) -> UInt32 {
        let count = UInt32(clamping: payloads.count)
        let firstID = self.lastRequestID >= .max - count ? 1 : self.lastRequestID + 1
        self.lastRequestID = firstID - 1 + count
        var bytes: [UInt8] = []
        let sizes = payloads.map { $0.count }
        bytes.reserveCapacity(sizes.reduce(0, +))
        for payload in payloads { bytes += payload }
        let err = gb_bridge_send_requests(self.client, firstID, bytes, sizes, payloads.count, timeout.clampedMicroseconds)
        try GoferBrokeError.check(err, "send requests to \(self.door)")
        return firstID
    }

    /// Says that no more of a stream is wanted; its last answer still comes.
    package func cancel(_ requestID: UInt32, timeout: Duration) throws(GoferBrokeError) {
        try self.send(type: Int(GB_FRAME_CLIENT_CANCEL), requestID: requestID, payload: Array("{}".utf8), timeout: timeout)
    }

    private func send(type: Int, requestID: UInt32, payload: [UInt8], timeout: Duration) throws(GoferBrokeError) {
        let client = self.client
        try withSlice(payload) { payload throws(GoferBrokeError) in
            let err = gb_client_send(client, UInt8(truncatingIfNeeded: type), requestID, payload, timeout.clampedMicroseconds)
            try GoferBrokeError.check(err, "send a request to \(self.door)")
        }
    }

    /// The next answer; nil where none came in time. `timeout` nil waits as long as the node answers heartbeats.
    package func receive(timeout: Duration?) throws(GoferBrokeError) -> Answer? {
        try self.receive(within: timeout, needsPongs: timeout == nil, orUntil: -1, has: 0)
    }

    /// The next answer; nil when nobody reads `output`, a pipe or socket, any more.
    package func receive(unlessUnread output: Int32) throws(GoferBrokeError) -> Answer? {
        // Linux always reports a hang-up, and macOS only on request.
        try self.receive(within: nil, needsPongs: true, orUntil: output, has: POLLHUP)
    }

    /// The next answer; nil when `input` can be read.
    func receive(unlessReadable input: Int32) throws(GoferBrokeError) -> Answer? {
        try self.receive(within: nil, needsPongs: true, orUntil: input, has: POLLIN)
    }

    /// Exchanges heartbeats until `input` can be read or the connection fails, which the next request reports. No request may be open.
    package func idle(untilReadable input: Int32) {
        while (try? self.receive(within: nil, needsPongs: false, orUntil: input, has: POLLIN)) != nil {}
    }

    /// Sends heartbeats until `output` has room, so that a proxy keeps the connection of a slow reader open.
    package func idle(untilWritable output: Int32) {
        while !self.wait(until: self.heartbeat.due, forNode: false, or: output, has: POLLOUT) {
            // The answers are not being read, so their absence means nothing.
            self.heartbeat.noteInput()
            _ = self.pingIfDue()
        }
    }

    /// Returns nil after the timeout, and when `other` has one of `events` or an error. A negative `other` is ignored.
    private func receive(
        within timeout: Duration?,
        needsPongs: Bool,
        orUntil other: Int32,
        has events: Int32
    ) throws(GoferBrokeError) -> Answer? {
        var deadline: ContinuousClock.Instant?
        while true {
            let answer = try self.takeAnswer()
            // A busy stream sends them too, because a proxy may time each direction separately.
            if !self.pingIfDue(), needsPongs {
                let silence = "\(self.door) has not answered heartbeats for \(self.heartbeat.patience.wholeMilliseconds) ms"
                throw GoferBrokeError(code: .timedOut, operation: "", reason: "\(silence); the node is frozen or unreachable")
            }
            if let answer { return answer }
            // Most answers of a stream have arrived already, so the clock is read only now.
            deadline = deadline ?? timeout.map { .now + $0 }
            if let deadline, deadline <= .now { return nil }
            if self.wait(until: min(deadline ?? self.heartbeat.due, self.heartbeat.due), forNode: true, or: other, has: events) {
                return nil
            }
        }
    }

    /// The next answer that has arrived completely. Never waits.
    private func takeAnswer() throws(GoferBrokeError) -> Answer? {
        while true {
            var frame = gb_frame()
            let err = gb_client_receive(self.client, 0, &frame)
            if err == GB_ETIMEDOUT { return nil }
            try GoferBrokeError.check(err, "read the response from \(self.door)")
            self.heartbeat.noteInput()
            self.onFrame?()
            if Int(frame.type) == Int(GB_FRAME_BYE) {
                var notice = gb_notice()
                if gb_notice_decode(frame.payload, &notice) == GB_OK { self.byeText = notice.text.text }
            }
            let isLast = Int(frame.type) == Int(GB_FRAME_CLIENT_RESPONSE)
            // The other frames are PONG, and those of a later protocol.
            guard isLast || Int(frame.type) == Int(GB_FRAME_CLIENT_ITEM) else { continue }
            return Answer(requestID: frame.request_id, payload: frame.payload.bytes, isLast: isLast)
        }
    }

    /// Returns false if one is due and the node is silent. It then sends nothing, so that PINGs never fill the socket.
    private func pingIfDue() -> Bool {
        guard self.heartbeat.due <= .now else { return true }
        let isSilent = self.heartbeat.isExhausted
        self.heartbeat.notePing()
        guard !isSilent else { return false }
        let timeout = self.heartbeat.patience.clampedMicroseconds
        // If this fails, the next read reports why the connection has ended.
        _ = gb_client_send(self.client, UInt8(truncatingIfNeeded: GB_FRAME_PING), 1, gb_slice(), timeout)
        return true
    }

    /// Returns whether `other` is ready. It may return early.
    private func wait(until deadline: ContinuousClock.Instant, forNode: Bool, or other: Int32, has events: Int32) -> Bool {
        var ends = [
            pollfd(fd: forNode ? gb_client_fd(self.client) : -1, events: Int16(POLLIN), revents: 0),
            pollfd(fd: other, events: Int16(events), revents: 0),
        ]
        let milliseconds = Int32(clamping: max(.zero, deadline - .now).wholeMilliseconds + 1)
        guard DescriptorWait.wait(for: &ends, milliseconds: milliseconds) else { return false }
        if ends[0].revents != 0 { self.heartbeat.noteInput() }
        return ends[1].revents != 0
    }
}

/// The C core that is running.
package enum CoreVersion {
    /// `MAJOR.MINOR.PATCH`
    package static var text: String { String(cString: gb_version_string()) }
}
