// SPDX-License-Identifier: Apache-2.0
// The `network` object of the answer to `info`. docs/reference/CLIENT.md describes it.

internal import GoferBrokeConfiguration

/// A ``NetworkStatus`` as JSON.
package struct NetworkAnswer: Codable, Sendable, Hashable {
    /// A ``NetworkStatus/Address`` as JSON.
    package struct Address: Codable, Sendable, Hashable {
        package var address: String
        package var resolved: String?
        package var addressClass: String
        package var lost: Bool

        init(_ address: NetworkStatus.Address) {
            self.address = address.endpoint.description
            self.resolved = address.resolved
            self.addressClass = address.addressClass.rawValue
            self.lost = address.isLost
        }

        private enum CodingKeys: String, CodingKey {
            case address, resolved, lost
            case addressClass = "class"
        }
    }

    package var type: String
    package var reachability: String
    package var observedAddress: String?
    package var bound: Address
    package var advertised: [Address]
    package var relayedLinks: Int
    package var relayedBytes: UInt64

    package init(_ status: NetworkStatus) {
        self.type = status.type.rawValue
        self.reachability = status.reachability.rawValue
        self.observedAddress = status.observedAddress
        self.bound = Address(status.bound)
        self.advertised = status.advertised.map(Address.init)
        self.relayedLinks = status.relayedLinks
        self.relayedBytes = status.relayedBytes
    }

    private enum CodingKeys: String, CodingKey {
        case type, reachability, bound, advertised
        case observedAddress = "observed_address"
        case relayedLinks = "relayed_links"
        case relayedBytes = "relayed_bytes"
    }

    /// Writes every field, with `null` for a missing observed address.
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(self.type, forKey: .type)
        try container.encode(self.reachability, forKey: .reachability)
        try container.encode(self.observedAddress, forKey: .observedAddress)
        try container.encode(self.bound, forKey: .bound)
        try container.encode(self.advertised, forKey: .advertised)
        try container.encode(self.relayedLinks, forKey: .relayedLinks)
        try container.encode(self.relayedBytes, forKey: .relayedBytes)
    }
}
