// SPDX-License-Identifier: Apache-2.0
// What the DNS server keeps of one service, and the records that it makes of that.

internal import GoferBroke

struct DNSService: Sendable {
    /// The form of the name in a query.
    enum NameForm {
        /// `[TAG.]NAME.service`
        case plain
        /// `_NAME._tcp.service` and `_NAME._TAG.service`, which have only SRV records. HAProxy asks for these.
        case rfc2782
    }

    private struct Instance {
        var host: DNSHosts.Host
        var port: UInt16
        var weight: UInt16
        var zone: String?

        init(_ instance: ServiceInstance) {
            self.host = DNSHosts.Host(
                member: Array(instance.node.utf8),
                text: instance.host ?? "",
                otherFamily: instance.otherHost.flatMap(DNSAddress.init),
                isOfMember: instance.address == nil
            )
            self.port = instance.port
            self.weight = instance.currentWeight
            self.zone = instance.zone
        }
    }

    let revision: UInt64
    let instanceCount: Int
    /// When the first fallback in its answers ends.
    private(set) var firstExpiry: ContinuousClock.Instant?
    /// The instances that some answer has: the offered, the timed-out and then the lost ones.
    private var usable: [Instance] = []
    /// So many of the first ones answer the name without a tag.
    private var untaggedCount = 0
    /// Places in `usable`, by the tags of all instances in lower case.
    private var tagged: [String: [Int]] = [:]

    /// Nil if there are no instances.
    init?(_ entries: [CatalogEntry], revision: UInt64, fallback: Duration, allowsTimedOut: Bool) {
        let instances = entries.compactMap { $0.listed }
        let lost = entries.compactMap { $0.lost }.filter { $0.age < fallback }
        guard !instances.isEmpty || !lost.isEmpty else { return nil }
        self.revision = revision
        self.instanceCount = entries.count
        for instance in instances {
            let isOffered = instance.health.isOffered
            for tag in instance.tags { self.tagged[tag.lowercased(), default: []] += isOffered ? [self.usable.count] : [] }
            if isOffered { self.usable.append(Instance(instance)) }
        }
        self.untaggedCount = self.usable.count
        if allowsTimedOut { self.addFallbacks(instances.filter(\.isTimedOut).map { ($0, nil) }) }
        self.addFallbacks(lost.map { ($0.instance, .now.advanced(by: fallback - $0.age)) })
        // RFC 8020: NXDOMAIN for `2.web` would deny `v1.2.web`. A longer tag fits into no name.
        for tag in self.tagged.keys where tag.utf8.count < 255 {
            for dot in tag.indices where tag[dot] == "." { self.tagged[String(tag[dot...].dropFirst()), default: []] += [] }
        }
    }

    /// These serve only the names that have no instance so far.
    private mutating func addFallbacks(_ candidates: [(instance: ServiceInstance, expiry: ContinuousClock.Instant?)]) {
        let earlierByTag = self.tagged
        for (instance, expiry) in candidates {
            let tags = instance.tags.map { $0.lowercased() }.filter { earlierByTag[$0, default: []].isEmpty }
            guard self.untaggedCount == 0 || !tags.isEmpty else { continue }
            for tag in tags { self.tagged[tag, default: []].append(self.usable.count) }
            self.usable.append(Instance(instance))
            if let expiry { self.firstExpiry = min(self.firstExpiry ?? expiry, expiry) }
        }
        if self.untaggedCount == 0 { self.untaggedCount = self.usable.count }
    }

    var tags: [String] { Array(self.tagged.keys) }

    var hosts: Set<DNSHosts.Host> { Set(self.usable.lazy.map { $0.host }) }

    /// The answer for a name without a tag.
    private var untagged: [Instance] { Array(self.usable.prefix(self.untaggedCount)) }

    /// HAProxy divides SRV weights by 256 and rounds up. A common factor makes up for that, and keeps the shares for other clients.
    private static func weightFactor(of instances: [Instance]) -> UInt16 {
        let weights = instances.map(\.weight)
        guard let greatest = weights.max(), greatest != weights.min() else { return 1 }
        return min(256, UInt16.max / greatest)
    }

    /// Nil if no instance has the tag.
    func records(tag: String?, form: NameForm, hosts: DNSHosts, timeToLive: UInt32) -> DNSRecords? {
        var instances = self.untagged
        if let tag {
            guard let places = self.tagged[tag] else { return nil }
            instances = places.map { self.usable[$0] }
        }
        let factor = form == .rfc2782 ? Self.weightFactor(of: instances) : 1
        var addresses: [(DNSAddress, zone: String?)] = []
        var items: [DNSRecords.Item] = []
        var ports: [DNSName: Set<UInt16>] = [:]
        var lacksAddress = false
        for instance in instances {
            let known = hosts.addresses(of: instance.host)
            lacksAddress = lacksAddress || known == nil
            if form == .plain { addresses += (known ?? []).map { ($0, instance.zone) } }
            guard instance.port != 0, let target = hosts.target(of: instance.host),
                ports[target.name, default: []].insert(instance.port).inserted,
                let record = DNSRecord(target: target.name, port: instance.port, weight: instance.weight * factor, timeToLive: timeToLive)
            else { continue }
            var item = DNSRecords.Item(record: record, zone: instance.zone, isLoopback: target.addresses.first?.scope == .loopback)
            if ports[target.name]?.count == 1 {
                item.target = (target.name, DNSRecord.targetOffset, target.addresses.compactMap { DNSRecord($0, timeToLive: timeToLive) })
            }
            items.append(item)
        }
        return DNSRecords(DNSRecords.sets(of: addresses, timeToLive: timeToLive) + [(DNSType.srv, items)], lacksAddress: lacksAddress)
    }
}
