// SPDX-License-Identifier: Apache-2.0
// Says whether an address belongs to this machine, without listing the network interfaces for each connection.

internal import GoferBrokeConfiguration
internal import NIOCore

/// An answer holds for up to 5 s. An address that it has not been asked about is refused only after a new listing.
struct OwnAddresses: Sendable {
    static let lifetime = Duration.seconds(5)
    private static let foreignCountMax = 1_024

    /// Nil if the interfaces cannot be listed now.
    var list: @Sendable () -> Set<IPNetwork>? = {
        (try? System.enumerateDevices()).map { Set($0.compactMap { $0.address?.ipAddress.flatMap { IPNetwork($0) } }) }
    }
    private var own: Set<IPNetwork> = []
    /// Behind NAT, each run of a check asks about the node's public address.
    private var foreign: Set<IPNetwork> = []
    private var expiry: ContinuousClock.Instant?

    mutating func contains(_ address: IPNetwork, now: ContinuousClock.Instant) -> Bool {
        if self.expiry.map({ $0 <= now }) ?? true {
            self.own = []
            self.foreign = []
            self.expiry = now + Self.lifetime
        }
        if self.own.contains(address) { return true }
        guard !self.foreign.contains(address), let listed = self.list() else { return false }
        self.own = listed
        if !listed.contains(address), self.foreign.count < Self.foreignCountMax { self.foreign.insert(address) }
        return listed.contains(address)
    }
}
