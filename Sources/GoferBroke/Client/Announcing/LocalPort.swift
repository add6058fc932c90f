// SPDX-License-Identifier: Apache-2.0
// Finds out on which of this machine's addresses a TCP port accepts connections.

internal import Dispatch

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
    private static let connectMilliseconds: Int32 = 100

    let number: UInt16
    private var loopbackHosts = ["127.0.0.1", "::1"]

    init(number: UInt16, announcedHost: String?) {
        self.number = number
        // Linux answers on all of 127/8, but lists only one of these addresses.
        if let announcedHost, announcedHost.hasPrefix("127.") { self.loopbackHosts.append(announcedHost) }
    }

    /// Returns false if the task is cancelled first.
    func waitUntilOpen() async -> Bool {
        var backoff = ReconnectBackoff()
        while !Task.isCancelled {
            if await Self.blocking({ self.isOpenOnLoopback || self.isOpenElsewhere }) { break }
            try? await Task.sleep(for: backoff.next())
        }
        return !Task.isCancelled
    }

    /// Whether it is open only on loopback, while `host` is another address.
    func isHidden(fromCallersOf host: String) async -> Bool {
        await Self.blocking { !ListenAddress.isLoopback(host) && !self.isOpenElsewhere && self.isOpenOnLoopback }
    }

    private var isOpenOnLoopback: Bool { self.loopbackHosts.contains(where: self.accepts) }

    private var isOpenElsewhere: Bool {
        let hosts = Self.interfaceHosts().filter { !ListenAddress.isLoopback($0) }
        return hosts.prefix(Self.interfaceCountMax).contains(where: self.accepts)
    }

    /// Runs `body` outside the tasks' threads. Returns false if the task is cancelled first.
    private static func blocking(_ body: @escaping @Sendable () -> Bool) async -> Bool {
        let outcome = Mailbox(Once<Bool>())
        DispatchQueue(label: "goferbroke.port").async {
            let result = body()
            outcome.update { $0.set(result) }
        }
        return await outcome.next() ?? false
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

    private func accepts(at host: String) -> Bool {
        var hints = addrinfo()
        hints.ai_protocol = Int32(IPPROTO_TCP)
        hints.ai_flags = AI_NUMERICHOST
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, String(self.number), &hints, &list) == 0, let target = list?.pointee else { return false }
        defer { freeaddrinfo(list) }
        let descriptor = socket(target.ai_family, target.ai_socktype, target.ai_protocol)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        guard fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0, fcntl(descriptor, F_SETFL, O_NONBLOCK) == 0 else { return false }
        guard connect(descriptor, target.ai_addr, target.ai_addrlen) == 0 || errno == EINPROGRESS else { return false }
        var end = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        return poll(&end, 1, Self.connectMilliseconds) == 1 && end.revents == Int16(POLLOUT)
    }
}
