// SPDX-License-Identifier: Apache-2.0
// What the DNS server keeps of one service, and the records that it makes of that.

internal import GoferBroke

struct DNSService: Sendable {
    /// The form of the name in a query.
    enum NameForm {
        /// `[TAG.]NAME.service`
        case plain
        /// `_NAME._tcp.service`, which has only SRV records. HAProxy asks for this one.
        case rfc2782
    }

    private struct Instance {
        var host: DNSHosts.Host
        var port: UInt16
        var weight: UInt16
        var zone: String?
    }

    let revision: UInt64
    let instanceCount: Int
    private var offered: [Instance] = []
    /// Places in `offered`, by the tags of all instances in lower case.
    private var tagged: [String: [Int]] = [:]

    /// Nil if there are no instances.
    init?(_ instances: [ServiceInstance], revision: UInt64) {
        guard !instances.isEmpty else { return nil }
        self.revision = revision
        self.instanceCount = instances.count
        for instance in instances {
            let isOffered = instance.health.isOffered
            for tag in instance.tags { self.tagged[tag.lowercased(), default: []] += isOffered ? [self.offered.count] : [] }
            guard isOffered else { continue }
            let host = DNSHosts.Host(
                member: Array(instance.node.utf8),
                text: instance.host ?? "",
                otherFamily: instance.otherHost.flatMap(DNSAddress.init),
                isOfMember: instance.address == nil
            )
            self.offered.append(Instance(host: host, port: instance.port, weight: instance.currentWeight, zone: instance.zone))
        }
        // RFC 8020: NXDOMAIN for `2.web` would deny `v1.2.web`. A longer tag fits into no name.
        for tag in self.tagged.keys where tag.utf8.count < 255 {
            for dot in tag.indices where tag[dot] == "." { self.tagged[String(tag[dot...].dropFirst()), default: []] += [] }
        }
    }

    var hosts: Set<DNSHosts.Host> { Set(self.offered.lazy.map { $0.host }) }

    /// HAProxy divides SRV weights by 256 and rounds up. A common factor makes up for that, and keeps the shares for other clients.
    private var weightFactor: UInt16 {
        let weights = self.offered.map(\.weight)
        guard let greatest = weights.max(), greatest != weights.min() else { return 1 }
        return min(256, UInt16.max / greatest)
    }

    /// Nil if no instance has the tag.
    func records(tag: String?, form: NameForm, hosts: DNSHosts, timeToLive: UInt32) -> DNSRecords? {
        var instances = self.offered
        if let tag {
            guard let places = self.tagged[tag] else { return nil }
            instances = places.map { self.offered[$0] }
        }
        let factor = form == .rfc2782 ? self.weightFactor : 1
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
