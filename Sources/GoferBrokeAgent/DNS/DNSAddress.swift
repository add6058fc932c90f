// SPDX-License-Identifier: Apache-2.0
// An IP address in an answer, or of a client.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// An IPv4 address is kept in its IPv4-mapped form, so that both spellings of it are equal.
struct DNSAddress: Sendable, Hashable {
    /// How far away a client with this address can be.
    enum Scope {
        case loopback, local, global
    }

    private let high: UInt64
    private let low: UInt64

    static let loopback = DNSAddress(ipv4: 0x7F00_0001)

    private init(ipv4: UInt32) {
        (self.high, self.low) = (0, 0xFFFF << 32 | UInt64(ipv4))
    }

    private init(_ address: in6_addr) {
        let halves = withUnsafeBytes(of: address) { $0.loadUnaligned(as: (UInt64, UInt64).self) }
        (self.high, self.low) = (UInt64(bigEndian: halves.0), UInt64(bigEndian: halves.1))
    }

    /// Nil unless the text is an IP address or `localhost`, which means 127.0.0.1. It never asks a name server.
    init?(_ text: String) {
        var (ipv4, ipv6) = (in_addr(), in6_addr())
        if inet_pton(AF_INET, text, &ipv4) == 1 {
            self.init(ipv4: UInt32(bigEndian: ipv4.s_addr))
        } else if inet_pton(AF_INET6, text, &ipv6) == 1 {
            self.init(ipv6)
        } else if text.lowercased() == "localhost" {
            self = .loopback
        } else {
            return nil
        }
    }

    /// The address and port of an IPv4 or IPv6 socket.
    static func of(_ storage: inout sockaddr_storage) -> (address: DNSAddress, port: UInt16) {
        let isIPv4 = storage.ss_family == sa_family_t(AF_INET)
        return withUnsafeBytes(of: &storage) { bytes in
            if isIPv4 {
                let socket = bytes.loadUnaligned(as: sockaddr_in.self)
                return (DNSAddress(ipv4: UInt32(bigEndian: socket.sin_addr.s_addr)), UInt16(bigEndian: socket.sin_port))
            }
            let socket = bytes.loadUnaligned(as: sockaddr_in6.self)
            return (DNSAddress(socket.sin6_addr), UInt16(bigEndian: socket.sin6_port))
        }
    }

    var isIPv4: Bool { self.high == 0 && self.low >> 32 == 0xFFFF }

    var isWildcard: Bool { self.high == 0 && (self.low == 0 || self.low == 0xFFFF << 32) }

    /// Whether a socket that is bound to this address also gets what is sent to `other`.
    func covers(_ other: DNSAddress) -> Bool { self == other || self.isWildcard && (other.isIPv4 || !self.isIPv4) }

    /// 4 or 16 bytes in network order.
    var bytes: [UInt8] {
        withUnsafeBytes(of: (self.high.bigEndian, self.low.bigEndian)) { Array($0.suffix(self.isIPv4 ? 4 : 16)) }
    }

    /// 8 or 32 hexadecimal digits in lower case.
    var hexadecimal: [UInt8] {
        let digit = { (value: UInt8) in value < 10 ? 0x30 + value : 0x57 + value }
        return self.bytes.flatMap { [digit($0 >> 4), digit($0 & 15)] }
    }

    var scope: Scope {
        guard self.isIPv4 else {
            if self.high == 0, self.low == 1 { return .loopback }
            // fc00::/7 and fe80::/10
            return self.high >> 57 == 0x7E || self.high >> 54 == 0x3FA ? .local : .global
        }
        switch (self.low >> 24 & 0xFF, self.low >> 16 & 0xFF) {
        case (127, _): return .loopback
        case (10, _), (172, 16...31), (192, 168), (100, 64...127), (169, 254): return .local
        default: return .global
        }
    }

    func withSocketAddress<Result>(port: UInt16, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Result) -> Result {
        func call<Socket>(_ socket: Socket) -> Result {
            withUnsafePointer(to: socket) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, socklen_t(MemoryLayout<Socket>.size)) }
            }
        }
        if self.isIPv4 {
            var socket = sockaddr_in()
            (socket.sin_family, socket.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
            socket.sin_addr.s_addr = UInt32(truncatingIfNeeded: self.low).bigEndian
            return call(socket)
        }
        var socket = sockaddr_in6()
        (socket.sin6_family, socket.sin6_port) = (sa_family_t(AF_INET6), port.bigEndian)
        withUnsafeMutableBytes(of: &socket.sin6_addr) { $0.copyBytes(from: self.bytes) }
        return call(socket)
    }
}
