// SPDX-License-Identifier: Apache-2.0
// Finds out on which of this machine's addresses a TCP port accepts connections.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// It connects only to addresses of this machine.
struct LocalPort: Sendable {
    private static let interfaceCountMax = 64
    private static let connectTime = Duration.milliseconds(100)

    let number: UInt16
    private var loopbackHosts = ["127.0.0.1", "::1"]

    init(number: UInt16, announcedHost: String?) {
        self.number = number
        // Linux answers on all of 127/8, but lists only one of these addresses.
        if let announcedHost, announcedHost.hasPrefix("127.") { self.loopbackHosts.append(announcedHost) }
    }

    /// Nil if it accepts no connections. The instance's `host` comes first, because another program may have the port on loopback.
    func server(at host: String?) async -> LocalServer? {
        await LocalServer.blocking {
            let own = [host].compactMap { $0 }.filter { $0.hasPrefix("127.") || Self.interfaceHosts().contains($0) }
            return self.firstThatAccepts(own) ?? self.onLoopback ?? self.elsewhere
        } ?? nil
    }

    /// Whether it is open only on loopback, while `host` is another address.
    func isHidden(fromCallersOf host: String) async -> Bool {
        await LocalServer.blocking { !ListenAddress.isLoopback(host) && self.elsewhere == nil && self.onLoopback != nil } ?? false
    }

    private var onLoopback: LocalServer? { self.firstThatAccepts(self.loopbackHosts) }

    private var elsewhere: LocalServer? {
        self.firstThatAccepts(Array(Self.interfaceHosts().filter { !ListenAddress.isLoopback($0) }.prefix(Self.interfaceCountMax)))
    }

    private static func interfaceHosts() -> [String] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let list else { return [] }
        defer { freeifaddrs(list) }
        return sequence(first: list) { $0.pointee.ifa_next }.compactMap { entry -> String? in
            guard let address = entry.pointee.ifa_addr else { return nil }
            let family = Int32(address.pointee.sa_family)
            guard family == AF_INET || family == AF_INET6 else { return nil }
            let size = family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
            var text = [CChar](repeating: 0, count: 128)
            guard getnameinfo(address, socklen_t(size), &text, 128, nil, 0, NI_NUMERICHOST) == 0 else { return nil }
            return String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        }
    }

    private func firstThatAccepts(_ hosts: [String]) -> LocalServer? {
        hosts.map { LocalServer(host: $0, port: self.number) }.first { $0.runBlocking(.port, timeout: Self.connectTime) == .passed }
    }
}
