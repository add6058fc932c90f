// SPDX-License-Identifier: Apache-2.0
// An instance's TaggedAddresses. They are kept in its metadata, which every release stores and passes on.

internal import GoferBroke

struct ConsulTaggedAddress {
    /// The tag follows.
    static let keyPrefix = "consul.address."

    /// Any text. Kratos puts a URL here.
    let address: String
    let port: UInt16

    var metadataValue: String { "\(self.address) \(self.port)" }
    var json: ConsulJSON { ["Address": ConsulJSON(self.address), "Port": ConsulJSON(number: self.port)] }

    /// By tag. As in Consul, an instance's own IP address is the default for `lan_ipv4` and `wan_ipv4`, or for those of IPv6.
    static func all(of instance: ServiceInstance) -> [String: ConsulTaggedAddress] {
        var all: [String: ConsulTaggedAddress] = [:]
        if let address = instance.address {
            for tag in self.defaultTags(of: address) { all[tag] = ConsulTaggedAddress(address: address, port: instance.port) }
        }
        for (key, value) in instance.metadata where key.hasPrefix(self.keyPrefix) {
            all[String(key.dropFirst(self.keyPrefix.count))] = self.read(metadataValue: value)
        }
        return all
    }

    /// The catalog has validated the address.
    private static func defaultTags(of address: String) -> [String] {
        if address.utf8.contains(UInt8(ascii: ":")) { return ["lan_ipv6", "wan_ipv6"] }
        let parts = address.split(separator: ".")
        return parts.count == 4 && parts.allSatisfy { UInt8($0) != nil } ? ["lan_ipv4", "wan_ipv4"] : []
    }

    static func read(metadataValue text: String) -> ConsulTaggedAddress? {
        guard let space = text.lastIndex(of: " "), let port = UInt16(text[space...].dropFirst()) else { return nil }
        return ConsulTaggedAddress(address: String(text[..<space]), port: port)
    }
}
