// SPDX-License-Identifier: Apache-2.0
// The records of one name, ready to be copied into responses.

final class DNSRecords: Sendable {
    struct Item: Sendable {
        var record: DNSRecord
        /// The `zone` tag of the member that the record points to.
        var zone: String?
        /// Whether it leads to a loopback address.
        var isLoopback = false
        /// Additional records: the addresses of the name that begins at `offset` in `record`.
        var target: (name: DNSName, offset: Int, addresses: [DNSRecord])?
    }

    typealias Sets = [(type: UInt16, items: [Item])]

    /// By type. The first also answers a query for any type.
    let sets: Sets
    /// Whether the items are in different zones, so that their order depends on the client.
    let hasZones: Bool
    /// Whether there would be records if a host name had been resolved.
    let isUnresolved: Bool
    /// What clients on other hosts get, if that is less.
    let withoutLoopback: DNSRecords?

    init(_ sets: Sets = [], lacksAddress: Bool = false) {
        self.sets = sets.filter { !$0.items.isEmpty }
        self.hasZones = sets.contains { set in set.items.contains { $0.zone != set.items.first?.zone } }
        self.isUnresolved = lacksAddress && self.sets.isEmpty
        let hasLoopback = sets.contains { $0.items.contains { $0.isLoopback } }
        self.withoutLoopback =
            hasLoopback ? DNSRecords(sets.map { ($0.type, $0.items.filter { !$0.isLoopback }) }, lacksAddress: lacksAddress) : nil
    }

    /// One A or AAAA record for each different address.
    static func sets(of addresses: [(DNSAddress, zone: String?)], timeToLive: UInt32) -> Sets {
        var seen: Set<DNSAddress> = []
        var sets: Sets = [(DNSType.a, []), (DNSType.aaaa, [])]
        for (address, zone) in addresses where seen.insert(address).inserted {
            guard let record = DNSRecord(address, timeToLive: timeToLive) else { continue }
            sets[address.isIPv4 ? 0 : 1].items.append(Item(record: record, zone: zone, isLoopback: address.scope == .loopback))
        }
        return sets
    }
}
