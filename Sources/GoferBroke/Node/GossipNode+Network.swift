// SPDX-License-Identifier: Apache-2.0
// Reads a node's network status.

internal import GoferBrokeConfiguration

extension GossipNode {
    /// All addresses of a member, of which ``Member/address`` shows one.
    package func advertisedHosts(of member: String) -> [String] { self.handle.advertisedHosts(of: member) }

    /// The node's addresses, its reachability and what it relays. The addresses are checked every 10 seconds.
    ///
    /// After the node has stopped, it keeps its last value.
    public var network: NetworkStatus {
        var status = self.lastNetwork.updated(with: self.handle.network())
        status.type = self.nodeConfiguration.effectiveNetworkType(in: self.configuration)
        return status
    }
}
