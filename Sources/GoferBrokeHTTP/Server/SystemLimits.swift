// SPDX-License-Identifier: Apache-2.0
// What the server needs from the C library, and from socket addresses.

internal import GoferBrokeConfiguration
internal import NIOCore

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

enum SystemLimits {
    /// False if the kernel was built or started without IPv6.
    static var hasIPv6: Bool {
        #if canImport(Glibc)
            let descriptor = socket(AF_INET6, Int32(SOCK_DGRAM.rawValue), 0)
        #else
            let descriptor = socket(AF_INET6, SOCK_DGRAM, 0)
        #endif
        guard descriptor >= 0 else { return errno != EAFNOSUPPORT }
        close(descriptor)
        return true
    }

    static let addressInUse = EADDRINUSE
    static let addressNotAvailable = EADDRNOTAVAIL
    static let accessDenied = EACCES

    /// Makes the kernel test a silent connection every 10 seconds. If an option fails, it keeps the system's default.
    static func keepAlive(_ channel: any Channel) {
        #if canImport(Darwin)
            let idle = TCP_KEEPALIVE
        #else
            let idle = TCP_KEEPIDLE
        #endif
        for name in [idle, TCP_KEEPINTVL] { try? channel.syncOptions?.setOption(.tcpOption(.init(rawValue: name)), value: 10) }
        try? channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
    }

    /// How many files the process may have open.
    static var descriptors: Int {
        let limit = sysconf(Int32(_SC_OPEN_MAX))
        return limit > 0 ? limit : .max
    }
}

extension SocketAddress {
    var endpoint: Endpoint? {
        guard let host = self.ipAddress, let port = self.port.flatMap({ UInt16(exactly: $0) }) else { return nil }
        return Endpoint(host: host, port: port)
    }

    var isLoopback: Bool {
        guard let text = self.ipAddress else { return false }
        return text == "::1" || text.hasPrefix("127.") || text.hasPrefix("::ffff:127.")
    }

    var isWildcard: Bool { ["0.0.0.0", "::", "::ffff:0.0.0.0"].contains(self.ipAddress) }
}
