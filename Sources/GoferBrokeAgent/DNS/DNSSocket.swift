// SPDX-License-Identifier: Apache-2.0
// The DNS server's descriptors, and how it gets its port.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// A descriptor that never blocks, and is closed with this object.
final class DNSSocket: Sendable {
    struct Failure: Error {
        var number = errno

        var description: String { String(cString: strerror(self.number)) }
    }

    #if canImport(Glibc)
        private static let kinds = (udp: Int32(SOCK_DGRAM.rawValue), tcp: Int32(SOCK_STREAM.rawValue))
    #else
        private static let kinds = (udp: SOCK_DGRAM, tcp: SOCK_STREAM)
    #endif
    #if canImport(Darwin)
        // IPV6_RECVPKTINFO, which its headers hide by default.
        private static let ipv6PacketInformation: Int32 = 61
    #else
        private static let ipv6PacketInformation = IPV6_RECVPKTINFO
    #endif

    let descriptor: Int32

    /// Takes the result of the system call that opened it.
    init(_ descriptor: Int32) throws(Failure) {
        guard descriptor >= 0 else { throw Failure() }
        self.descriptor = descriptor
        guard fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0, fcntl(descriptor, F_SETFL, O_NONBLOCK) == 0 else { throw Failure() }
    }

    deinit {
        close(self.descriptor)
    }

    /// Two connected sockets.
    static func pair() throws(Failure) -> (DNSSocket, DNSSocket) {
        var ends: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, self.kinds.tcp, 0, &ends) == 0 else { throw Failure() }
        return (try DNSSocket(ends[0]), try DNSSocket(ends[1]))
    }

    /// Only an address of this host can be bound.
    static func isOfThisHost(_ address: DNSAddress) -> Bool {
        address.scope == .loopback || (try? DNSSocket(self.kinds.udp, boundTo: address, port: 0)) != nil
    }

    /// Binds UDP and TCP to the same port. For port 0 it finds one that is free for both.
    static func listeners(at address: DNSAddress, port: UInt16) throws(Failure) -> (udp: DNSSocket, tcp: DNSSocket, port: UInt16) {
        var attemptsLeft = port == 0 ? 32 : 1
        while true {
            attemptsLeft -= 1
            do {
                let tcp = try DNSSocket(self.kinds.tcp, boundTo: address, port: port)
                guard listen(tcp.descriptor, 128) == 0 else { throw Failure() }
                var name = sockaddr_storage()
                guard self.withName(&name, { getsockname(tcp.descriptor, $0, $1) }) == 0 else { throw Failure() }
                let port = DNSAddress.of(&name).port
                return (try DNSSocket(self.kinds.udp, boundTo: address, port: port), tcp, port)
            } catch let failure as Failure where failure.number != EADDRINUSE || attemptsLeft == 0 {
                throw failure
            } catch {
                continue
            }
        }
    }

    private convenience init(_ kind: Int32, boundTo address: DNSAddress, port: UInt16) throws(Failure) {
        try self.init(socket(address.isIPv4 ? AF_INET : AF_INET6, kind, 0))
        if !address.isIPv4 { try self.set(Int32(IPPROTO_IPV6), IPV6_V6ONLY, to: 0) }
        if kind == Self.kinds.tcp {
            // Not for UDP, where it would let two servers share the port.
            try self.set(SOL_SOCKET, SO_REUSEADDR, to: 1)
            // Connections inherit these. The kernel would otherwise buffer megabytes for each client that does not read.
            try self.set(SOL_SOCKET, SO_SNDBUF, to: 64 << 10)
            try self.set(SOL_SOCKET, SO_RCVBUF, to: 16 << 10)
            try self.set(Int32(IPPROTO_TCP), TCP_NODELAY, to: 1)
        } else {
            try self.set(SOL_SOCKET, SO_SNDBUF, to: 256 << 10)
            // A client ignores a response from another address than the one it asked, so each query must say which that was.
            if address.isWildcard, address.isIPv4 { try self.set(Int32(IPPROTO_IP), IP_PKTINFO, to: 1) }
            if address.isWildcard, !address.isIPv4 { try self.set(Int32(IPPROTO_IPV6), Self.ipv6PacketInformation, to: 1) }
        }
        guard address.withSocketAddress(port: port, { bind(self.descriptor, $0, $1) }) == 0 else { throw Failure() }
    }

    /// The next waiting connection and its client.
    func nextConnection() throws(Failure) -> (socket: DNSSocket, client: DNSAddress) {
        var name = sockaddr_storage()
        let socket = try DNSSocket(Self.withName(&name) { accept(self.descriptor, $0, $1) })
        return (socket, DNSAddress.of(&name).address)
    }

    private func set(_ level: Int32, _ option: Int32, to value: Int32) throws(Failure) {
        var value = value
        guard setsockopt(self.descriptor, level, option, &value, socklen_t(MemoryLayout<Int32>.size)) == 0 else { throw Failure() }
    }

    private static func withName(
        _ name: inout sockaddr_storage,
        _ call: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Int32
    ) -> Int32 {
        var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
        return withUnsafeMutablePointer(to: &name) { $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { call($0, &size) } }
    }
}
