// SPDX-License-Identifier: Apache-2.0
// Finds the IP address of a member that advertises a host name, because Serf's scripts expect an address.

internal import Dispatch
internal import GoferBroke

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Bounds the time and the threads that a slow name server can take.
final class HostResolver: Sendable {
    private static let lookupCountMax = 4
    private static let timeoutSeconds = 2.0

    private let lookupCount = Mutex(0)

    /// The host's address, preferably IPv4. Nil if the host is an address already, or does not resolve in time.
    func address(of host: String) async -> String? {
        var numeric = in_addr()
        guard !host.contains(":"), inet_pton(AF_INET, host, &numeric) != 1 else { return nil }
        let isAdmitted = self.lookupCount.withLock { count in
            guard count < Self.lookupCountMax else { return false }
            count += 1
            return true
        }
        guard isAdmitted else { return nil }
        let result = NodePromise<String?>()
        DispatchQueue.global().async {
            let address = Self.lookUp(host)
            self.lookupCount.withLock { $0 -= 1 }
            result.fulfill(address)
        }
        DispatchQueue.global().asyncAfter(deadline: .now() + Self.timeoutSeconds) { result.fulfill(nil) }
        return await result.value() ?? nil
    }

    private static func lookUp(_ host: String) -> String? {
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, nil, &list) == 0, let list else { return nil }
        defer { freeaddrinfo(list) }
        let entry = (sequence(first: list) { $0.pointee.ai_next }.first { $0.pointee.ai_family == AF_INET } ?? list).pointee
        var text = [CChar](repeating: 0, count: 128)
        guard getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, 128, nil, 0, NI_NUMERICHOST) == 0 else { return nil }
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
