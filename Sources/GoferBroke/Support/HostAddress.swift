// SPDX-License-Identifier: Apache-2.0
// Looks up a host name with the system's resolver.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// An IPv4 or IPv6 address of a host.
package struct HostAddress: Sendable {
    package struct Failure: Error {
        package let reason: String
        /// Whether the cause is a ``Shortage``, and not the name.
        package var isShortage = false
    }

    package let isIPv4: Bool
    /// In the system's standard notation.
    package let text: String
    /// The bytes of a `sockaddr_in` or `sockaddr_in6`.
    package let socketAddress: [UInt8]

    /// It blocks, and nothing can interrupt it.
    package static func all(of host: String) throws(Failure) -> [HostAddress] {
        var hints = addrinfo()
        hints.ai_protocol = Int32(IPPROTO_TCP)
        var list: UnsafeMutablePointer<addrinfo>?
        errno = 0
        let code = getaddrinfo(host, nil, &hints, &list)
        let systemCode = code == EAI_MEMORY ? ENOMEM : errno
        guard code == 0, let list else {
            let systemReason = String(cString: strerror(systemCode)).lowercased()
            // glibc may report an unknown name if it cannot open its files. It sets EAGAIN if a name server does not answer.
            if systemCode != EAGAIN, Shortage.isReported(by: systemCode) {
                throw Failure(reason: "the name lookup failed: \(systemReason)", isShortage: true)
            }
            let reason = code == EAI_SYSTEM ? systemReason : String(cString: gai_strerror(code)).lowercased()
            throw Failure(reason: code == EAI_NONAME ? "the host name has no address" : "the name lookup failed: \(reason)")
        }
        defer { freeaddrinfo(list) }
        return sequence(first: list) { $0.pointee.ai_next }.compactMap { HostAddress($0.pointee) }
    }

    private init?(_ entry: addrinfo) {
        guard entry.ai_family == AF_INET || entry.ai_family == AF_INET6 else { return nil }
        var text = [CChar](repeating: 0, count: 128)
        guard getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, 128, nil, 0, NI_NUMERICHOST) == 0 else { return nil }
        self.isIPv4 = entry.ai_family == AF_INET
        self.text = String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        self.socketAddress = Array(UnsafeRawBufferPointer(start: entry.ai_addr, count: Int(entry.ai_addrlen)))
    }
}
