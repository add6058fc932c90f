// SPDX-License-Identifier: Apache-2.0
// One TCP connection of the DNS server.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Holds at most one query and one response. Pipelined queries wait in the kernel until the response before them is sent.
final class DNSConnection {
    /// After these, the other clients have their turn.
    private static let queriesPerTurn = 16

    let socket: DNSSocket
    /// When it opened or last got a response. Single bytes do not count, so a slow client cannot keep its place.
    private(set) var activeAt: Duration
    private let client: DNSAddress
    /// Both begin with the message's length in two bytes.
    private var input: [UInt8] = []
    private var output: ArraySlice<UInt8> = []

    init(socket: DNSSocket, client: DNSAddress, now: Duration) {
        (self.socket, self.client, self.activeAt) = (socket, client, now)
    }

    var isWriting: Bool { !self.output.isEmpty }

    /// Does what is possible without waiting. Returns false if the connection should close.
    func serve(with responder: DNSResponder, now: Duration) -> Bool {
        guard self.flush() else { return false }
        for _ in 0..<Self.queriesPerTurn where !self.isWriting {
            guard self.fill(to: 2) else { return false }
            guard self.input.count >= 2 else { return true }
            let size = Int(self.input[0]) << 8 | Int(self.input[1])
            guard size <= DNSQuery.sizeMax, self.fill(to: 2 + size) else { return false }
            guard self.input.count == 2 + size else { return true }
            let response = self.input[2...].withUnsafeBytes {
                responder.respond(to: $0, from: self.client, over: .tcp, second: now.components.seconds)
            }
            guard let response else { return false }
            self.input.removeAll(keepingCapacity: true)
            self.output = [UInt8(response.count >> 8), UInt8(response.count & 0xFF)] + response
            self.activeAt = now
            guard self.flush() else { return false }
        }
        return true
    }

    /// Returns false at the end of the input, and on an error.
    private func fill(to size: Int) -> Bool {
        guard self.input.count < size else { return true }
        return withUnsafeTemporaryAllocation(of: UInt8.self, capacity: size - self.input.count) { buffer in
            let count = recv(self.socket.descriptor, buffer.baseAddress, buffer.count, 0)
            guard count > 0 else { return count < 0 && errno == EAGAIN }
            self.input += buffer.prefix(count)
            return true
        }
    }

    /// Returns false on an error.
    private func flush() -> Bool {
        guard self.isWriting else { return true }
        let count = self.output.withUnsafeBytes { send(self.socket.descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
        guard count >= 0 else { return errno == EAGAIN }
        self.output = count == self.output.count ? [] : self.output.dropFirst(count)
        return true
    }
}
