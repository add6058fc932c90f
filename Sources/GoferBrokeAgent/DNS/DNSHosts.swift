// SPDX-License-Identifier: Apache-2.0
// The addresses of members and instances, and their names below `node.DOMAIN` and `addr.DOMAIN`.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// A host has its names while its member or an offered instance uses it. So every SRV target resolves, also during an announced restart.
struct DNSHosts: Sendable {
    struct Host: Sendable, Hashable {
        /// Member names are compared as bytes.
        var member: [UInt8]
        /// An IP address or a host name. Empty for a member that is dead or has no address.
        var text: String
        var otherFamily: DNSAddress?
        /// False for an instance's own address.
        var isOfMember = true
    }

    /// A host name to resolve. A restart makes a new one, because the name may then stand for another address.
    struct Lookup: Sendable, Hashable {
        var host: Host
        var generation: UInt64
    }

    private struct Entry: Equatable {
        var host: Host
        var generation: UInt64
        var zone: String?
        var isDiallable: Bool
    }

    private struct State {
        var addresses: [DNSAddress]
        /// `NODE.node.DOMAIN`, if the member's name can be written so.
        let nodeName: DNSName?
        var services: Set<String> = []
    }

    private let parents: (node: DNSName, address: DNSName)
    private let timeToLive: UInt32
    private var members: [[UInt8]: Entry] = [:]
    private var states: [Host: State] = [:]
    /// The hosts whose text is a name.
    private var named: Set<Host> = []
    /// Those of `named` whose first lookup has yet to start.
    private var newlyNamed: Set<Host> = []
    /// Also has the names between a node name with dots and `node.DOMAIN`.
    private var owners: [DNSName: Set<Host>] = [:]
    private var cache: [DNSName: DNSRecords] = [:]
    private var own: Entry?
    /// Whether a member has had an address that is not loopback.
    private var spansHosts = false
    private var outdatedServices: Set<String> = []

    init(nodes: DNSName, addresses: DNSName, timeToLive: UInt32) {
        (self.parents, self.timeToLive) = ((nodes, addresses), timeToLive)
    }

    var lookups: [Lookup] { self.named.map(self.lookup(of:)) }

    var hasNewLookups: Bool { !self.newlyNamed.isEmpty }

    var ownAddresses: [DNSAddress] { self.own.flatMap { self.states[$0.host]?.addresses } ?? [] }

    // MARK: Changes

    /// `advertised` has all addresses of the member.
    mutating func update(_ member: Member, advertised: [DNSAddress]) {
        let id = Array(member.name.utf8)
        guard member.status != .left else { return self.store(nil, for: id) }
        var host = Host(member: id, text: member.status < .dead ? member.address?.host ?? "" : "")
        if let shown = DNSAddress(host.text), host.text.lowercased() != "localhost" {
            host.otherFamily = advertised.first { $0.isIPv4 != shown.isIPv4 && ($0.scope == .loopback) == (shown.scope == .loopback) }
        }
        let entry = Entry(host: host, generation: member.generation, zone: member.tags["zone"], isDiallable: member.isDiallable)
        if member.isSelf { self.own = entry }
        self.store(entry, for: id)
    }

    mutating func remove(_ member: Member) {
        self.store(nil, for: Array(member.name.utf8))
    }

    mutating func removeMembers(except members: [Member]) {
        for id in Set(self.members.keys).subtracting(members.map { Array($0.name.utf8) }) { self.store(nil, for: id) }
    }

    /// Replaces the hosts of a service's offered instances.
    mutating func replace(_ old: Set<Host>, with new: Set<Host>, of service: String) {
        for host in new.subtracting(old) { self.change(host) { $0.services.insert(service) } }
        for host in old.subtracting(new) { self.change(host) { $0.services.remove(service) } }
    }

    mutating func resolve(_ lookup: Lookup, to address: DNSAddress) {
        guard let state = self.states[lookup.host], lookup == self.lookup(of: lookup.host), state.addresses != [address] else { return }
        self.change(lookup.host) { $0.addresses = [address] }
        if lookup.host.isOfMember { self.reconsiderLoopback() }
    }

    mutating func takeNewLookups(atMost count: Int) -> [Lookup] {
        let hosts = Array(self.newlyNamed.prefix(count))
        self.newlyNamed.subtract(hosts)
        return hosts.map(self.lookup(of:))
    }

    /// The services whose records the changes since the last call have affected.
    mutating func takeOutdatedServices() -> Set<String> {
        defer { self.outdatedServices = [] }
        return self.outdatedServices
    }

    private mutating func store(_ new: Entry?, for id: [UInt8]) {
        let old = self.members[id]
        guard old != new else { return }
        self.members[id] = new
        if let old {
            // In an announced restart the member leaves first, so its instances keep their address during the next lookup.
            let isStale = new != nil && new?.generation != old.generation && self.named.contains(old.host)
            self.change(old.host) { if isStale { $0.addresses = [] } }
        }
        if let new { self.change(new.host) { _ in } }
        if new?.generation != old?.generation { self.newlyNamed.formUnion(self.named.filter { $0.member == id }) }
        self.reconsiderLoopback()
    }

    /// Adds the host if it is new, and removes it if nothing uses it afterwards.
    private mutating func change(_ host: Host, _ body: (inout State) -> Void) {
        let address = DNSAddress(host.text)
        let isNew = self.states[host] == nil
        var state =
            self.states.removeValue(forKey: host)
            ?? State(
                addresses: [address, host.otherFamily].compactMap { $0 }.filter { !$0.isWildcard },
                nodeName: host.isOfMember ? self.parents.node.child(host.member) : nil
            )
        for name in self.names(of: state) {
            self.owners[name]?.remove(host)
            if self.owners[name]?.isEmpty == true { self.owners[name] = nil }
            self.cache[name] = nil
        }
        self.named.remove(host)
        let before = state.addresses
        body(&state)
        let isUsed = !state.services.isEmpty || self.isCurrent(host)
        if isUsed {
            self.states[host] = state
            if address == nil, !host.text.isEmpty {
                self.named.insert(host)
                if isNew { self.newlyNamed.insert(host) }
            }
            if host.isOfMember, state.addresses.contains(where: { $0.scope != .loopback }) { self.spansHosts = true }
            for name in self.names(of: state) {
                self.owners[name, default: []].insert(host)
                self.cache[name] = nil
            }
        } else {
            self.newlyNamed.remove(host)
        }
        if state.addresses != before { self.outdatedServices.formUnion(state.services) }
        // The SRV targets of hosts with the same node name depend on each other.
        guard isNew || !isUsed, let name = state.nodeName else { return }
        for other in self.hosts(named: name) { self.outdatedServices.formUnion(self.states[other]?.services ?? []) }
    }

    /// Whether a loopback address may be an answer depends on other members too.
    private mutating func reconsiderLoopback() {
        self.cache = [:]
        for host in self.named {
            if let state = self.states[host], state.addresses.first?.scope == .loopback { self.outdatedServices.formUnion(state.services) }
        }
    }

    // MARK: Queries

    /// Without another host's loopback addresses. Nil if the host's name has not resolved.
    func addresses(of host: Host) -> [DNSAddress]? {
        guard let state = self.states[host], !state.addresses.isEmpty else { return self.named.contains(host) ? nil : [] }
        guard self.spansHosts, state.addresses.first?.scope == .loopback, host.member != self.own?.host.member else {
            return state.addresses
        }
        // The catalog offers a loopback address only if it is this host's, so no further check is needed. That does not hold for a host
        // name, because the catalog does not resolve it.
        if !state.services.isEmpty, !self.named.contains(host) { return state.addresses }
        guard let member = self.members[host.member], let shown = self.states[member.host]?.addresses.first else {
            return host.isOfMember ? state.addresses : []
        }
        return (shown.scope == .loopback ? member.isDiallable : self.ownAddresses.contains(shown)) ? state.addresses : []
    }

    /// The host's name in an SRV record. A node name serves only if it resolves to this member alone.
    func target(of host: Host) -> (name: DNSName, addresses: [DNSAddress])? {
        guard let addresses = self.addresses(of: host), let first = addresses.first else { return nil }
        if let name = self.states[host]?.nodeName, self.hosts(named: name).allSatisfy({ $0.member == host.member || $0.text.isEmpty }) {
            return (name, addresses)
        }
        return self.name(of: first).map { ($0, [first]) }
    }

    /// Nil if the name does not exist.
    mutating func records(of name: DNSName) -> DNSRecords? {
        if let records = self.cache[name] { return records }
        guard let owners = self.owners[name] else { return nil }
        let isAddress = name.parent == self.parents.address
        // Of several members with one address, the first gives it its zone: this node, or else the first by name.
        var hosts = (isAddress ? Array(owners) : self.hosts(named: name)).sorted { $0.member.lexicographicallyPrecedes($1.member) }
        hosts = hosts.filter { $0 == self.own?.host } + hosts.filter(self.isCurrent) + hosts.filter { !self.isCurrent($0) }
        let addresses = hosts.flatMap { host in
            (self.addresses(of: host) ?? []).filter { !isAddress || self.name(of: $0) == name }.map {
                ($0, self.members[host.member]?.zone)
            }
        }
        let lacksAddress = hosts.contains { self.addresses(of: $0) == nil }
        self.cache[name] = DNSRecords(DNSRecords.sets(of: addresses, timeToLive: self.timeToLive), lacksAddress: lacksAddress)
        return self.cache[name]
    }

    /// The services that use the address of this member.
    func services(atAddressOf member: Member) -> Set<String> {
        self.members[Array(member.name.utf8)].flatMap { self.states[$0.host]?.services } ?? []
    }

    /// The zone of the member or instance at this address, or else this node's.
    mutating func zone(of client: DNSAddress) -> String? {
        self.name(of: client).flatMap { self.records(of: $0) }?.sets.first?.items.first?.zone ?? self.own?.zone
    }

    private func isCurrent(_ host: Host) -> Bool { self.members[host.member]?.host == host }

    private func lookup(of host: Host) -> Lookup { Lookup(host: host, generation: self.members[host.member]?.generation ?? 0) }

    private func name(of address: DNSAddress) -> DNSName? { self.parents.address.child(address.hexadecimal) }

    private func hosts(named name: DNSName) -> [Host] { (self.owners[name] ?? []).filter { self.states[$0]?.nodeName == name } }

    private func names(of state: State) -> [DNSName] {
        let nodeNames = state.nodeName.map { Array(sequence(first: $0) { $0.parent }.prefix { $0 != self.parents.node }) }
        return state.addresses.compactMap(self.name(of:)) + (nodeNames ?? [])
    }
}
