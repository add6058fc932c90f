// SPDX-License-Identifier: Apache-2.0
// The DNS server of a node.

package import GoferBroke
package import GoferBrokeConfiguration
internal import Logging

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Answers queries for a cluster's services and members over UDP and TCP. docs/DNS.md describes the answers and the limits.
package final class DNSServer: Sendable {
    /// Returns the IP address of a host name, or nil if it has none now. Up to four calls run at the same time.
    package typealias Resolver = @Sendable (String) async -> String?

    /// Where it listens.
    package let address: Endpoint

    private let node: GossipNode
    private let index: Mutex<DNSIndex>
    private let loop: DNSLoop
    private let resolver: Resolver

    /// Starts listening. The server answers SERVFAIL until ``run()`` has seen the node sync. Port 0 picks a free port.
    ///
    /// - Throws: `addressInUse`, `permissionDenied`, `invalidArgument` for a host that is not an address of this machine,
    ///   `notSupported` if ldns is not installed, or `inputOutput`.
    package init(
        node: GossipNode,
        listeningOn endpoint: Endpoint,
        domain: String,
        timeToLive: Int,
        resolver: @escaping Resolver
    ) async throws(GoferBrokeError) {
        func failure(_ code: GoferBrokeError.Code, _ reason: String) -> GoferBrokeError {
            GoferBrokeError(code: code, operation: "listen for DNS on \(endpoint)", reason: reason)
        }
        if let reason = ldnsFailure { throw failure(.notSupported, "cannot load ldns (\(reason)); install the package libldns3") }
        var host = endpoint.host
        if DNSAddress(host) == nil { host = await resolver(host) ?? host }
        guard let address = DNSAddress(host) else { throw failure(.invalidArgument, "the host name does not resolve") }
        let index = DNSIndex(domain: domain, timeToLive: UInt32(clamping: timeToLive), serverAddress: address.isWildcard ? nil : address)
        guard let index else { throw failure(.configuration, "\(domain) is not a domain name") }
        (self.node, self.index, self.resolver) = (node, Mutex(index), resolver)
        guard let responder = DNSResponder(index: self.index, seed: .random(in: 0 ... .max)) else {
            throw failure(.outOfMemory, "out of memory")
        }
        do {
            let (udp, tcp, port) = try DNSSocket.listeners(at: address, port: endpoint.port)
            self.address = Endpoint(host: host, port: port)
            self.loop = try DNSLoop(udp: udp, tcp: tcp, responder: responder)
            try self.loop.start { [shared = self.index] in !shared.withLock({ $0.isSynced }) && node.formerMemberWait != nil }
        } catch {
            switch error.number {
            case EADDRINUSE: throw failure(.addressInUse, "the address is in use")
            case EACCES: throw failure(.permissionDenied, "this user may not listen on that port without CAP_NET_BIND_SERVICE")
            case EADDRNOTAVAIL, EAFNOSUPPORT: throw failure(.invalidArgument, "the host is not an address of this machine")
            default: throw failure(.inputOutput, error.description)
            }
        }
    }

    /// Keeps the answers up to date until the task is cancelled, and then stops the server. Call it once.
    package func run() async {
        let hosts = DNSHostLookups(index: self.index, resolver: self.resolver, logger: self.node.logger)
        async let lookups: Void = hosts.run()
        if await self.waitUntilSynced() { await self.followMembers(hosts) }
        await lookups
        await self.loop.stop()
    }

    private func followMembers(_ hosts: DNSHostLookups) async {
        // The first event is a snapshot that is taken now, so it has everything that the sync brought.
        for await event in self.node.events {
            switch event {
            case .snapshot(let members): self.index.withLock { $0.replace(with: members) }
            case .memberJoined(let member), .memberRestarted(let member), .memberUpdated(let member), .memberSuspected(let member),
                .memberAlive(let member), .memberDied(let member), .memberLeft(let member):
                self.index.withLock { $0.update(member) }
            case .memberForgotten(let member): self.index.withLock { $0.remove(member) }
            default: continue
            }
            hosts.wake()
        }
    }

    /// Returns false if the task was cancelled.
    private func waitUntilSynced() async -> Bool {
        while (try? await self.node.waitUntilSynced()) == nil {
            guard (try? await Task.sleep(for: .milliseconds(50))) != nil else { return false }
        }
        return true
    }
}
