// SPDX-License-Identifier: Apache-2.0
// The names that the DNS server answers for, derived from the members.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// The records of one name.
final class DNSRecords: Sendable {
    struct Item: Sendable {
        var record: DNSRecord
        /// The `zone` tag of the member behind it.
        var zone: String?
        /// An additional record: the address of the name that begins at `offset` in `record`.
        var target: (name: DNSName, offset: Int, address: DNSRecord)?
    }

    /// By type. The first also answers a query for any type.
    let sets: [(type: UInt16, items: [Item])]
    /// Whether the items are in different zones, so that their order depends on the client.
    let hasZones: Bool
    /// Whether there would be records if a host name had been resolved.
    let isUnresolved: Bool

    init(_ sets: [(type: UInt16, items: [Item])] = [], lacksAddress: Bool = false) {
        self.sets = sets.filter { !$0.items.isEmpty }
        self.hasZones = sets.contains { set in set.items.contains { $0.zone != set.items.first?.zone } }
        self.isUnresolved = lacksAddress && self.sets.isEmpty
    }
}

/// A change costs as much as the member has services. The records of a name are built when it is next asked for, from its own
/// members alone, and kept until one of those changes.
struct DNSIndex: Sendable {
    /// A host name to resolve. A restart makes a new one, because the name may then stand for another address.
    struct Lookup: Sendable, Hashable {
        var member: [UInt8]
        var generation: UInt64
        var host: String
    }

    private struct Entry: Equatable {
        var isLive: Bool
        var isSelf: Bool
        var zone: String?
        var address: DNSAddress?
        var lookup: Lookup?
        /// `NODE.node.DOMAIN`, if the member's name can be written so.
        var name: DNSName?
        /// Nil for an instance that is not healthy.
        var ports: [String: UInt16?]
    }

    private enum Kind {
        /// Also the names between a node name with dots and `node.DOMAIN`.
        case node
        case address
        case service(String, hasAddresses: Bool)
    }

    private struct Owner {
        let kind: Kind
        /// Member names are compared as bytes.
        var members: Set<[UInt8]> = []
        var records: DNSRecords?
    }

    let domain: DNSName
    let authority: DNSRecord
    /// False until ``replace(with:)`` was called.
    private(set) var isSynced = false
    private(set) var lookups: Set<Lookup> = []

    private let timeToLive: UInt32
    private let parents: (node: DNSName, address: DNSName, service: DNSName, tcp: DNSName)
    private let nameServer: DNSName
    private let serverAddress: DNSAddress?
    private var fixed: [DNSName: DNSRecords] = [:]
    private var entries: [[UInt8]: Entry] = [:]
    private var owners: [DNSName: Owner] = [:]
    private var ownZone: String?

    /// `serverAddress` is that of `ns.DOMAIN`; nil means this node's. Nil if `domain` is not a domain name.
    init?(domain: String, timeToLive: UInt32, serverAddress: DNSAddress?) {
        guard let domain = DNSName().child(domain.utf8), let node = domain.child("node".utf8), let address = domain.child("addr".utf8),
            let service = domain.child("service".utf8), let tcp = service.child("_tcp".utf8), let nameServer = domain.child("ns".utf8),
            let mailbox = domain.child("hostmaster".utf8),
            let authority = DNSRecord(primary: nameServer, mailbox: mailbox, timeToLive: timeToLive)
        else { return nil }
        (self.domain, self.timeToLive, self.authority) = (domain, timeToLive, authority)
        (self.parents, self.nameServer, self.serverAddress) = ((node, address, service, tcp), nameServer, serverAddress)
        // RFC 8020: NXDOMAIN for these would deny every name below them.
        for name in [node, address, service, tcp] { self.fixed[name] = DNSRecords() }
        self.describeServer(at: serverAddress)
    }

    // MARK: Changes

    /// Makes these the only members, at the start and after events were missed.
    mutating func replace(with members: [Member]) {
        for id in Set(self.entries.keys).subtracting(members.map { Array($0.name.utf8) }) { self.store(nil, for: id) }
        for member in members { self.update(member) }
        self.isSynced = true
    }

    mutating func update(_ member: Member) {
        guard member.status != .left else { return self.remove(member) }
        let id = Array(member.name.utf8)
        var entry = Entry(
            isLive: member.status < .dead,
            isSelf: member.isSelf,
            zone: member.tags["zone"],
            name: self.parents.node.child(id),
            ports: Dictionary(member.services.map { ($0.service, $0.health == .healthy ? $0.port : nil) }) { first, _ in first }
        )
        if entry.isLive, let host = member.address?.host {
            if let address = DNSAddress(host) {
                entry.address = address.isWildcard ? nil : address
            } else {
                entry.lookup = Lookup(member: id, generation: member.generation, host: host)
                if let old = self.entries[id], old.lookup == entry.lookup { entry.address = old.address }
            }
        }
        self.store(entry, for: id)
    }

    mutating func remove(_ member: Member) {
        self.store(nil, for: Array(member.name.utf8))
    }

    mutating func resolve(_ lookup: Lookup, to address: DNSAddress) {
        guard var entry = self.entries[lookup.member], entry.lookup == lookup, !address.isWildcard else { return }
        entry.address = address
        self.store(entry, for: lookup.member)
    }

    private mutating func store(_ new: Entry?, for id: [UInt8]) {
        let old = self.entries[id]
        guard old != new else { return }
        self.entries[id] = new
        if let old {
            if let lookup = old.lookup { self.lookups.remove(lookup) }
            for (name, _) in self.names(of: old) {
                self.owners[name]?.members.remove(id)
                self.owners[name]?.records = nil
                if self.owners[name]?.members.isEmpty == true { self.owners[name] = nil }
            }
        }
        if let new {
            if let lookup = new.lookup { self.lookups.insert(lookup) }
            for (name, kind) in self.names(of: new) {
                self.owners[name, default: Owner(kind: kind)].members.insert(id)
                self.owners[name]?.records = nil
            }
            if new.isSelf {
                self.ownZone = new.zone
                self.describeServer(at: self.serverAddress ?? new.address)
            }
        }
        // The SRV targets of members whose names differ only in case depend on each other.
        for (other, entry) in (new ?? old)?.name.map(self.members(named:)) ?? [] where other != id {
            for (name, _) in self.names(of: entry) { self.owners[name]?.records = nil }
        }
    }

    private func names(of entry: Entry) -> [(DNSName, Kind)] {
        var names: [(DNSName?, Kind)] = [(entry.address.flatMap(self.name(of:)), .address)]
        var name = entry.name
        while let below = name, below != self.parents.node {
            names.append((below, .node))
            name = below.parent
        }
        for service in entry.ports.keys {
            names.append((self.parents.service.child(service.utf8), .service(service, hasAddresses: true)))
            names.append((self.parents.tcp.child("_\(service)".utf8), .service(service, hasAddresses: false)))
        }
        return names.compactMap { name, kind in name.map { ($0, kind) } }
    }

    private func name(of address: DNSAddress) -> DNSName? {
        self.parents.address.child(address.hexadecimal)
    }

    private mutating func describeServer(at address: DNSAddress?) {
        var server = DNSRecord(nameServer: self.nameServer, timeToLive: self.timeToLive).map { DNSRecords.Item(record: $0) }
        // The name follows the type, class, TTL and length.
        server?.target = address.flatMap { DNSRecord($0, timeToLive: self.timeToLive) }.map { (self.nameServer, 10, $0) }
        self.fixed[self.domain] = DNSRecords([(DNSType.soa, [.init(record: self.authority)]), (DNSType.ns, server.map { [$0] } ?? [])])
        self.fixed[self.nameServer] = DNSRecords(self.addressSets(address.map { [($0, nil)] } ?? []))
    }

    // MARK: Queries

    /// Nil if the name does not exist.
    mutating func records(of name: DNSName) -> DNSRecords? {
        guard let owner = self.owners[name] else { return self.fixed[name] }
        if let records = owner.records { return records }
        let records = self.makeRecords(of: name, owner)
        self.owners[name]?.records = records
        return records
    }

    /// The zone of the member at this address, or else this node's.
    mutating func zone(of client: DNSAddress) -> String? {
        self.name(of: client).flatMap { self.records(of: $0) }?.sets.first?.items.first?.zone ?? self.ownZone
    }

    private func members(named name: DNSName) -> [(id: [UInt8], entry: Entry)] {
        (self.owners[name]?.members ?? []).compactMap { id in self.entries[id].flatMap { $0.name == name ? (id, $0) : nil } }
    }

    private func makeRecords(of name: DNSName, _ owner: Owner) -> DNSRecords {
        // Of several members with one address, the first gives it its zone: this node, or else the first by name.
        var entries = owner.members.sorted { $0.lexicographicallyPrecedes($1) }.compactMap { self.entries[$0] }.filter(\.isLive)
        entries = entries.filter(\.isSelf) + entries.filter { !$0.isSelf }
        var (services, hasAddresses): ([DNSRecords.Item], Bool) = ([], true)
        switch owner.kind {
        case .address: break
        case .node: entries.removeAll { $0.name != name }
        case .service(let service, let withAddresses):
            let instances = entries.compactMap { entry in entry.ports[service]?.map { (entry: entry, port: $0) } }
            (entries, services, hasAddresses) = (instances.map(\.entry), self.serviceItems(instances), withAddresses)
        }
        let addresses = hasAddresses ? entries.compactMap { entry in entry.address.map { ($0, entry.zone) } } : []
        let lacksAddress = entries.contains { $0.address == nil && $0.lookup != nil }
        return DNSRecords(self.addressSets(addresses) + [(DNSType.srv, services)], lacksAddress: lacksAddress)
    }

    private func addressSets(_ addresses: [(DNSAddress, String?)]) -> [(type: UInt16, items: [DNSRecords.Item])] {
        var seen: Set<DNSAddress> = []
        var sets: [(type: UInt16, items: [DNSRecords.Item])] = [(DNSType.a, []), (DNSType.aaaa, [])]
        for (address, zone) in addresses where seen.insert(address).inserted {
            guard let record = DNSRecord(address, timeToLive: self.timeToLive) else { continue }
            sets[address.isIPv4 ? 0 : 1].items.append(.init(record: record, zone: zone))
        }
        return sets
    }

    private func serviceItems(_ instances: [(entry: Entry, port: UInt16)]) -> [DNSRecords.Item] {
        var (records, targets): (Set<DNSRecord>, Set<DNSName>) = ([], [])
        return instances.compactMap { entry, port in
            // A node name is a target only if it resolves to this member alone.
            let nodeName = entry.name.flatMap { self.members(named: $0).count(where: \.entry.isLive) == 1 ? $0 : nil }
            guard let address = entry.address, let target = nodeName ?? self.name(of: address),
                let record = DNSRecord(target: target, port: port, timeToLive: self.timeToLive), records.insert(record).inserted
            else { return nil }
            let additional = targets.insert(target).inserted ? DNSRecord(address, timeToLive: self.timeToLive) : nil
            return DNSRecords.Item(record: record, zone: entry.zone, target: additional.map { (target, DNSRecord.targetOffset, $0) })
        }
    }
}
