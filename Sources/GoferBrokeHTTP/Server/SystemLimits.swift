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
    static let addressInUse = EADDRINUSE
    static let addressNotAvailable = EADDRNOTAVAIL
    static let accessDenied = EACCES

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
