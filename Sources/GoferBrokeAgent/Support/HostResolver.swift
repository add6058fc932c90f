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
    private let lookupCountMax: Int
    private let timeoutSeconds: Double
    private let lookUp: @Sendable (String) -> String?
    /// Nothing can interrupt a lookup, so a host has an entry until its call returns, also after the timeout.
    private let running = Mutex<[String: NodePromise<String?>]>([:])

    /// Each lookup takes a thread. While `lookupCountMax` hosts are being looked up, other hosts do not resolve.
    init(lookupCountMax: Int = 4, timeoutSeconds: Double = 2, lookUp: @escaping @Sendable (String) -> String? = HostResolver.lookUp) {
        (self.lookupCountMax, self.timeoutSeconds, self.lookUp) = (lookupCountMax, timeoutSeconds, lookUp)
    }

    /// The host's address, preferably IPv4. Nil if the host is an address already, or does not resolve in time.
    func address(of host: String) async -> String? {
        var numeric = in_addr()
        guard !host.contains(":"), inet_pton(AF_INET, host, &numeric) != 1 else { return nil }
        let fresh = NodePromise<String?>()
        let result = self.running.withLock { running in
            if running[host] == nil, running.count < self.lookupCountMax { running[host] = fresh }
            return running[host]
        }
        if result === fresh {
            // A serial queue gets a thread of its own. The global queues share theirs with Swift's tasks.
            DispatchQueue(label: "goferbroke.lookup").async {
                let address = self.lookUp(host)
                self.running.withLock { $0[host] = nil }
                fresh.fulfill(address)
            }
            DispatchQueue.global().asyncAfter(deadline: .now() + self.timeoutSeconds) { fresh.fulfill(nil) }
        }
        return await result?.value() ?? nil
    }

    @Sendable static func lookUp(_ host: String) -> String? {
        let addresses = (try? HostAddress.all(of: host)) ?? []
        return (addresses.first(where: \.isIPv4) ?? addresses.first)?.text
    }
}
