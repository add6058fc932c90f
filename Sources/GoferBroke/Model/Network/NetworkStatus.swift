// SPDX-License-Identifier: Apache-2.0
// A node's own addresses and how other members reach it.

public import GoferBrokeConfiguration

/// A node's own addresses and how other members reach it. See ``GossipNode/network``.
public struct NetworkStatus: Sendable, Hashable {
    /// One of the node's own addresses.
    public struct Address: Sendable, Hashable, CustomStringConvertible {
        /// The host, as it was configured or found, and the port.
        public var endpoint: Endpoint
        /// The numeric address; nil if a name did not resolve.
        public var resolved: String?
        /// The range that ``resolved`` is in.
        public var addressClass: AddressClass
        /// Whether the address belonged to an interface of this host and no longer does.
        public var isLost = false

        /// Creates an address, for example for a test.
        public init(endpoint: Endpoint, resolved: String?, addressClass: AddressClass) {
            self.endpoint = endpoint
            self.resolved = resolved
            self.addressClass = addressClass
        }

        /// The endpoint, followed by the numeric address if the host is a name.
        public var description: String {
            guard let resolved, resolved != self.endpoint.host else { return self.endpoint.description }
            return "\(self.endpoint) (\(resolved))"
        }
    }

    /// The node's network type: its own `NetworkType`, or else the cluster's.
    public var type = ClusterNetworkType.local
    /// The address that the node listens on.
    public var bound: Address
    /// The addresses that other members dial, the preferred one first. There are at most 8.
    public var advertised: [Address]
    /// The address at which members see this node while they cannot dial it; otherwise nil.
    public var observedAddress: String?
    /// The number of links that this node is relaying for other members.
    public var relayedLinks = 0
    /// The bytes that this node has relayed since it started.
    public var relayedBytes: UInt64 = 0

    /// Creates a status, for example for a test.
    public init(bound: Address, advertised: [Address]) {
        self.bound = bound
        self.advertised = advertised
    }

    /// From where the node can be dialled.
    public var reachability: Reachability {
        if self.observedAddress != nil { return .behindNAT }
        return self.advertised.contains { $0.addressClass == .global } ? .public : .private
    }
}
