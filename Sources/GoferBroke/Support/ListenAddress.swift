// SPDX-License-Identifier: Apache-2.0
// Decides whether other machines can reach a listener.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The address that a node listens on.
enum ListenAddress {
    /// Whether `host` stands only for loopback addresses. It resolves a name as the core does, so it may block.
    ///
    /// The spelling is not enough: a machine's own name often resolves to 127.0.1.1.
    static func isLoopback(_ host: String) -> Bool {
        guard host.lowercased() != "localhost" else { return true }
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, nil, &list) == 0, let list else { return false }
        defer { freeaddrinfo(list) }
        return sequence(first: list) { $0.pointee.ai_next }.allSatisfy { entry in
            guard let address = UnsafeRawPointer(entry.pointee.ai_addr) else { return false }
            switch entry.pointee.ai_family {
            case AF_INET:
                return UInt32(bigEndian: address.loadUnaligned(as: sockaddr_in.self).sin_addr.s_addr) >> 24 == 127
            case AF_INET6:
                let bytes = withUnsafeBytes(of: address.loadUnaligned(as: sockaddr_in6.self).sin6_addr) { Array($0) }
                // ::1, or 127.0.0.0/8 as an IPv4-mapped address.
                let rest = bytes.dropFirst(10)
                return bytes.prefix(10).allSatisfy { $0 == 0 } && (rest == [0, 0, 0, 0, 0, 1] || rest.starts(with: [0xFF, 0xFF, 127]))
            default:
                return false
            }
        }
    }
}
