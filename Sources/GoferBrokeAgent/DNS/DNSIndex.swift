// SPDX-License-Identifier: Apache-2.0
// The names that the DNS server answers for.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// What the index reads from its node. No call waits for another thread.
protocol DNSSource: Sendable {
    /// 0 for a service without listed or lost instances.
    func revision(ofService service: String?) -> UInt64
    func catalogEntries(of service: String?) throws(GoferBrokeError) -> [CatalogEntry]
    func advertisedHosts(of member: String) -> [String]
}

extension GossipNode: DNSSource {}

/// Keeps the records of a service until its revision changes. Each query compares that, so no answer is older than the catalog.
struct DNSIndex: Sendable {
    enum Knowledge {
        case nothing
        /// The node has not synced, so a name that it lacks may exist.
        case partial
        case complete
    }

    /// A service with more instances is not listed again for each change.
    static let smallServiceSizeMax = 64

    /// Raised when ``takeNewLookups(atMost:)`` has something to return.
    let newLookupSignal = NodeSignal()
    let domain: DNSName
    let authority: DNSRecord
    let fallback: Duration
    let allowsTimedOut: Bool
    private(set) var knowledge = Knowledge.nothing
    private(set) var services: [String: DNSService] = [:]

    private let source: any DNSSource
    private let timeToLive: UInt32
    private let serviceParent: DNSName
    private let nameServer: DNSName
    private let serverAddress: DNSAddress?
    private let aliases: DNSAliases
    private var hosts: DNSHosts
    private var fixed: [DNSName: DNSRecords] = [:]
    private var cache: [DNSName: (service: String, revision: UInt64, records: DNSRecords)] = [:]
    /// The keys of `cache`, by service.
    private var cachedNames: [String: Set<DNSName>] = [:]
    /// The large services that may have changed since they were listed.
    private var postponed: Set<String> = []

    /// `serverAddress` is that of `ns.DOMAIN`; nil means this node's. Nil if the domain is not a domain name.
    init?(source: any DNSSource, settings: NodeConfiguration.DNS, datacenter: String, serverAddress: DNSAddress?) {
        guard let domain = DNSName().child(settings.domain.utf8), let node = domain.child("node".utf8),
            let address = domain.child("addr".utf8), let service = domain.child("service".utf8), let tcp = service.child("_tcp".utf8),
            let nameServer = domain.child("ns".utf8), let mailbox = domain.child("hostmaster".utf8),
            let authority = DNSRecord(primary: nameServer, mailbox: mailbox, timeToLive: UInt32(clamping: settings.negativeTimeToLive))
        else { return nil }
        (self.source, self.domain, self.timeToLive, self.authority) = (source, domain, UInt32(clamping: settings.timeToLive), authority)
        (self.serviceParent, self.nameServer, self.serverAddress) = (service, nameServer, serverAddress)
        self.fallback = settings.fallback
        self.allowsTimedOut = settings.allowsTimedOut
        self.aliases = DNSAliases(datacenter: datacenter, domain: domain, serviceParent: service)
        self.hosts = DNSHosts(nodes: node, addresses: address, timeToLive: self.timeToLive)
        // RFC 8020: NXDOMAIN for these would deny every name below them.
        for name in [node, address, service, tcp] { self.fixed[name] = DNSRecords() }
        self.describeServer()
    }

    var lookups: [DNSHosts.Lookup] { self.hosts.lookups }

    // MARK: Changes

    /// Makes these the only members, at the start and after events were missed.
    mutating func replace(with members: [Member], knowledge: Knowledge = .complete) {
        self.changeHosts { $0.removeMembers(except: members) }
        for member in members { self.update(member) }
        self.knowledge = knowledge
    }

    mutating func update(_ member: Member) {
        // Outdated instances would keep the member's name in the answers. A query for that name lists the postponed services.
        if member.status >= .dead {
            let changed = self.hosts.services(atAddressOf: member)
            for service in self.postponeLarge(of: changed) { self.refresh(service) }
        }
        let advertised = self.source.advertisedHosts(of: member.name).compactMap(DNSAddress.init)
        self.changeHosts { $0.update(member, advertised: advertised) }
    }

    mutating func remove(_ member: Member) {
        self.changeHosts { $0.remove(member) }
    }

    mutating func resolve(_ lookup: DNSHosts.Lookup, to address: DNSAddress) {
        self.changeHosts { $0.resolve(lookup, to: address) }
    }

    mutating func takeNewLookups(atMost count: Int) -> [DNSHosts.Lookup] {
        self.hosts.takeNewLookups(atMost: count)
    }

    /// Returns the changed services that are small enough to list now. The others wait for a query or ``takePostponed()``.
    mutating func postponeLarge(of changed: Set<String>) -> Set<String> {
        let large = changed.filter { self.services[$0]?.instanceCount ?? 0 > Self.smallServiceSizeMax }
        self.postponed.formUnion(large)
        return changed.subtracting(large)
    }

    mutating func takePostponed() -> Set<String> {
        defer { self.postponed = [] }
        return self.postponed
    }

    /// Frees the names of expired fallbacks. A query would do that too, but a service may get no queries.
    mutating func dropExpiredFallbacks() {
        for name in self.services.keys where self.hasExpiredFallback(name) { self.refresh(name) }
    }

    /// Nil removes the service.
    mutating func store(_ service: DNSService?, named name: String) {
        let old = self.services[name]
        self.services[name] = service
        self.dropRecords(of: name)
        // A service `_blue` with the tag `_web` takes the name `_web._blue.service` from the service `web`.
        if name.hasPrefix("_"), let service {
            for other in service.tags.compactMap(DNSAliases.text(ofUnderscored:)) { self.dropRecords(of: other) }
        }
        self.changeHosts { $0.replace(old?.hosts ?? [], with: service?.hosts ?? [], of: name) }
    }

    /// After the node has stopped, the last instances stay.
    private mutating func refresh(_ name: String) {
        // The revision is read first, so that a change during the listing causes another one.
        let revision = self.source.revision(ofService: name)
        let isOutdated = revision != self.services[name]?.revision ?? 0 || self.hasExpiredFallback(name)
        guard isOutdated, let entries = try? self.source.catalogEntries(of: name) else { return }
        self.store(DNSService(entries, revision: revision, fallback: self.fallback, allowsTimedOut: self.allowsTimedOut), named: name)
    }

    private func hasExpiredFallback(_ name: String) -> Bool {
        guard self.fallback > .zero, let expiry = self.services[name]?.firstExpiry else { return false }
        return expiry <= .now
    }

    private mutating func changeHosts(_ body: (inout DNSHosts) -> Void) {
        let own = self.hosts.ownAddresses
        body(&self.hosts)
        if self.hosts.hasNewLookups { self.newLookupSignal.raise() }
        for service in self.hosts.takeOutdatedServices() { self.dropRecords(of: service) }
        if own != self.hosts.ownAddresses { self.describeServer() }
    }

    private mutating func dropRecords(of service: String) {
        for name in self.cachedNames.removeValue(forKey: service) ?? [] { self.cache[name] = nil }
    }

    private mutating func describeServer() {
        let address = self.serverAddress ?? self.hosts.ownAddresses.first
        var server = DNSRecord(nameServer: self.nameServer, timeToLive: self.timeToLive).map { DNSRecords.Item(record: $0) }
        // The name follows the type, class, TTL and length.
        server?.target = address.flatMap { DNSRecord($0, timeToLive: self.timeToLive) }.map { (self.nameServer, 10, [$0]) }
        self.fixed[self.domain] = DNSRecords([(DNSType.soa, [.init(record: self.authority)]), (DNSType.ns, server.map { [$0] } ?? [])])
        self.fixed[self.nameServer] = DNSRecords(DNSRecords.sets(of: address.map { [($0, nil)] } ?? [], timeToLive: self.timeToLive))
    }

    // MARK: Queries

    /// Nil if the name is not known. The domain itself is known only after the sync, so a query for it tests readiness.
    mutating func records(of name: DNSName) -> DNSRecords? {
        guard self.knowledge != .nothing else { return nil }
        if let cached = self.cache[name], cached.revision == self.source.revision(ofService: cached.service),
            !self.hasExpiredFallback(cached.service)
        {
            return cached.records
        }
        if let records = self.fixed[name] { return self.knowledge == .complete ? records : nil }
        if let canonical = self.aliases.canonicalName(of: name) { return self.records(of: canonical) }
        guard var labels = name.labels(before: self.serviceParent), let last = labels.popLast() else {
            // The name may be an SRV target that another server has given out.
            for service in self.takePostponed() { self.refresh(service) }
            return self.hosts.records(of: name)
        }
        let tag = labels.isEmpty ? nil : labels.joined(separator: ".")
        // The plain form is tried first, because the name of a service may begin with an underscore.
        if last != "_tcp", let records = self.makeRecords(of: name, service: last, tag: tag, form: .plain) { return records }
        guard let selector = DNSAliases.text(ofUnderscored: last), labels.count <= 1 else { return nil }
        // RFC 8020: `_TAG.service` must exist if any service has the tag. It always exists, so that no query lists all services.
        guard let first = labels.first else { return self.records(of: self.serviceParent) }
        guard let service = DNSAliases.text(ofUnderscored: first) else { return nil }
        return self.makeRecords(of: name, service: service, tag: selector == "tcp" ? nil : selector, form: .rfc2782)
    }

    private mutating func makeRecords(of name: DNSName, service serviceName: String, tag: String?, form: DNSService.NameForm) -> DNSRecords?
    {
        self.refresh(serviceName)
        guard let service = self.services[serviceName],
            let records = service.records(tag: tag, form: form, hosts: self.hosts, timeToLive: self.timeToLive)
        else { return nil }
        self.cache[name] = (serviceName, service.revision, records)
        self.cachedNames[serviceName, default: []].insert(name)
        return records
    }

    mutating func zone(of client: DNSAddress) -> String? {
        self.hosts.zone(of: client)
    }
}
