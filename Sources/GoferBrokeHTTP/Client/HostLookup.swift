// SPDX-License-Identifier: Apache-2.0
// Looks up host names for the HTTP client. NIO's resolver does one lookup at a time, so a hung one would delay all others.

internal import Dispatch
internal import GoferBroke
internal import NIOCore

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// One caller's wait for the addresses of a host.
///
/// Nothing can interrupt `getaddrinfo`. So callers share the call that is running for their host, which bounds the threads at one
/// for each host name.
final class HostLookup: Sendable {
    typealias Outcome = Result<[SocketAddress], HTTPClient.Failure>
    private typealias Waiters = [ObjectIdentifier: @Sendable (Outcome) -> Void]

    /// A host has an entry while its call runs, even if all callers have given up.
    private static let running = Mutex<[String: Waiters]>([:])

    private let host: String

    /// Calls `completion` at most once, on any thread. An IP address needs no thread, and completes at once.
    init(host: String, port: Int, completion: @escaping @Sendable (Outcome) -> Void) {
        self.host = host
        if let address = try? SocketAddress(ipAddress: host, port: port) {
            completion(.success([address]))
            return
        }
        let isFirst = Self.running.withLock { running in
            let isFirst = running[host] == nil
            // The closure holds `self`, so that no other lookup can get its identifier.
            running[host, default: [:]][ObjectIdentifier(self)] = { [self] outcome in
                completion(outcome.map { self.addresses($0, withPort: port) })
            }
            return isFirst
        }
        guard isFirst else { return }
        // A serial queue gets a thread of its own. The global queues share theirs with Swift's tasks.
        DispatchQueue(label: "goferbroke.lookup").async {
            let outcome = Self.resolve(host)
            let waiters = Self.running.withLock { $0.removeValue(forKey: host) } ?? [:]
            for waiter in waiters.values { waiter(outcome) }
        }
    }

    /// Releases the completion. It may still be called if the lookup has just ended.
    func cancel() {
        Self.running.withLock { $0[self.host]?[ObjectIdentifier(self)] = nil }
    }

    private func addresses(_ addresses: [SocketAddress], withPort port: Int) -> [SocketAddress] {
        addresses.map { address in
            var address = address
            address.port = port
            return address
        }
    }

    private static func resolve(_ host: String) -> Outcome {
        func convert(_ address: HostAddress) -> SocketAddress {
            address.socketAddress.withUnsafeBytes { bytes in
                if address.isIPv4 { return SocketAddress(bytes.loadUnaligned(as: sockaddr_in.self), host: host) }
                return SocketAddress(bytes.loadUnaligned(as: sockaddr_in6.self), host: host)
            }
        }
        do {
            return .success(try HostAddress.all(of: host).map(convert))
        } catch {
            return .failure(error.isShortage ? .shortage(error.reason) : .cannotConnect(error.reason))
        }
    }
}
