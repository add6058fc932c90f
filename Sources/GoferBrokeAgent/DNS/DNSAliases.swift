// SPDX-License-Identifier: Apache-2.0
// Consul's other spellings of a name: with the datacenter, and SRV names without `service`.

/// An alias is rewritten for each query, so it takes no room in the index.
struct DNSAliases: Sendable {
    private static let kinds = ["service", "node", "addr"]

    private let domain: DNSName
    private let serviceParent: DNSName
    /// The labels that may stand before the domain. The empty list is first, so that a datacenter named `node` hides no name.
    private let locations: [[String]]

    init(datacenter: String, domain: DNSName, serviceParent: DNSName) {
        self.domain = domain
        self.serviceParent = serviceParent
        self.locations = [[], [datacenter], [datacenter, "dc"]]
    }

    /// The text after the underscore of a label such as `_web`. Nil for other labels.
    static func text(ofUnderscored label: String) -> String? {
        label.utf8.first == UInt8(ascii: "_") && label.utf8.count > 1 ? String(label.dropFirst()) : nil
    }

    /// The name that has the alias's records, which is never an alias itself. Nil if `name` is not an alias.
    func canonicalName(of name: DNSName) -> DNSName? {
        guard let labels = name.labels(before: self.domain), !labels.isEmpty else { return nil }
        for location in self.locations {
            // RFC 8020: `dc1.DOMAIN` has names below it, so it exists without records, as `service.DOMAIN` does.
            if location.suffix(labels.count).elementsEqual(labels) { return self.serviceParent }
            guard labels.suffix(location.count).elementsEqual(location) else { continue }
            let front = labels.dropLast(location.count)
            if let kind = front.last, Self.kinds.contains(kind) {
                return location.isEmpty ? nil : name.firstLabels(front.count, below: self.domain)
            }
            if front.count <= 2, front.allSatisfy({ Self.text(ofUnderscored: $0) != nil }) {
                return name.firstLabels(front.count, below: self.serviceParent)
            }
        }
        return nil
    }
}
