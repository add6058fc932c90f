// SPDX-License-Identifier: Apache-2.0
// Which instances a node should have, from its configuration and its clients. The catalog keeps their health and drains.

internal import GoferBroke
package import GoferBrokeConfiguration

/// It has no clock and does no I/O.
package struct ServiceTable: Sendable {
    package private(set) var settings = NodeConfiguration.Services()
    /// By id, without their checks.
    package private(set) var configured: [String: ServiceRegistration] = [:]
    /// By id, as clients gave them. They replace configured instances until the next start.
    package private(set) var added: [String: ServiceRegistration] = [:]
    /// The configured tags that offer an unchecked service. They stay tags, so that a client can delete them.
    package private(set) var tags: [String: String] = [:]
    private var removed: Set<String> = []

    /// The configuration wins over a stored instance with the same id.
    package init(_ configuration: NodeConfiguration, added: [ServiceRegistration] = []) {
        for registration in added { self.add(registration) }
        self.configure(configuration)
    }

    static func instance(ofTag tag: (key: String, value: String)) -> ServiceInstance? {
        ServiceInstance.list(node: "", host: nil, status: .alive, tags: [tag.key: tag.value]).first
    }

    /// The configured tags that do not offer a service. The table takes care of the others.
    package static func otherTags(_ configuration: NodeConfiguration) -> [String: String] {
        configuration.tags.filter { self.instance(ofTag: $0)?.health != .healthy }
    }

    /// By id, with all their checks. A configured check follows its instance to another port.
    package var registrations: [String: ServiceRegistration] {
        let checks = Dictionary(grouping: self.settings.checks, by: \.service)
        return self.configured.filter { !self.removed.contains($0.key) }.merging(self.added) { $1 }.mapValues { given in
            var registration = given
            for index in given.checks.indices {
                (registration.checks[index].hidesBody, registration.checks[index].isFromClient) = (true, true)
            }
            guard let port = self.configured[given.id]?.port else { return registration }
            let configured = checks[given.id.lowercased(), default: []].map { entry in
                var check = entry.check
                if given.port != port, check.target.port == port { (check.target.port, check.hidesBody) = (given.port, true) }
                return check
            }
            registration.checks.insert(contentsOf: configured, at: 0)
            return registration
        }
    }

    /// Applies what differs from the last configuration.
    package mutating func configure(_ configuration: NodeConfiguration) {
        let old = self
        (self.settings, self.tags) = (configuration.services, [:])
        self.configured = Dictionary(self.settings.instances.map { ($0.id, $0) }) { $1 }
        for tag in configuration.tags {
            guard let found = Self.instance(ofTag: tag), found.health == .healthy, self.configured[found.id] == nil else { continue }
            if self.settings.checks.contains(where: { $0.service == found.id }) {
                self.configured[found.id] = ServiceRegistration(found.service, port: found.port)
            } else {
                self.tags[tag.key] = tag.value
                if old.tags[tag.key] != tag.value { self.added[found.id] = nil }
            }
        }
        for (id, registration) in self.configured where old.configured[id] != registration { self.add(registration) }
    }

    package mutating func add(_ registration: ServiceRegistration) {
        self.added[registration.id] = registration == self.configured[registration.id] ? nil : registration
        self.removed.remove(registration.id)
    }

    package mutating func remove(_ id: String) {
        self.added[id] = nil
        if self.configured[id] != nil { self.removed.insert(id) }
    }
}
