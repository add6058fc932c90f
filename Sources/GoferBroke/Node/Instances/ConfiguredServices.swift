// SPDX-License-Identifier: Apache-2.0
// The instances and checks that a node's configuration asks for.

package import GoferBrokeConfiguration

package struct ConfiguredServices: Sendable {
    package private(set) var settings = NodeConfiguration.Services()
    /// Without their checks.
    package private(set) var instances: [InstanceID: ServiceRegistration] = [:]
    /// The tags that offer an unchecked service. They stay tags, so that a client can delete them.
    private(set) var tags: [String: String] = [:]
    /// By the id in lower case.
    private var checksByID: [String: [ServiceRegistration.Check]] = [:]

    init() {}

    package init(_ configuration: NodeConfiguration) {
        self.settings = configuration.services
        for entry in self.settings.checks { self.checksByID[entry.service, default: []].append(entry.check) }
        for instance in self.settings.instances { self.instances[InstanceID(instance.id)] = instance }
        for tag in configuration.tags {
            guard let found = ServiceInstance(tag: tag), found.health == .healthy else { continue }
            guard self.instances[found.key] == nil else { continue }
            if self.checksByID[found.id] == nil {
                self.tags[tag.key] = tag.value
            } else {
                self.instances[found.key] = ServiceRegistration(found.service, port: found.port)
            }
        }
    }

    /// The configured tags that do not offer a service.
    package static func otherTags(_ configuration: NodeConfiguration) -> [String: String] {
        configuration.tags.filter { ServiceInstance(tag: $0)?.health != .healthy }
    }

    /// What the configuration has under this id, also as a tag.
    func entry(_ id: InstanceID) -> ServiceRegistration? {
        if let instance = self.instances[id] { return instance }
        let tagged = self.tags.compactMap(ServiceInstance.init(tag:)).first { $0.key == id }
        return tagged.map { ServiceRegistration($0.service, port: $0.port) }
    }

    func checks(of id: String) -> [ServiceRegistration.Check] { self.checksByID[id.lowercased()] ?? [] }

    /// Puts the configured checks before those that a client gave. A configured check follows its instance to another port.
    package func addingChecks(to given: ServiceRegistration) -> ServiceRegistration {
        var registration = given
        for index in given.checks.indices {
            registration.checks[index].hidesBody = true
            registration.checks[index].isFromClient = true
        }
        guard let port = self.instances[InstanceID(given.id)]?.port else { return registration }
        var configured = self.checks(of: given.id)
        for index in configured.indices where given.port != port && configured[index].target.port == port {
            configured[index].target.port = given.port
            configured[index].hidesBody = true
        }
        registration.checks.insert(contentsOf: configured, at: 0)
        return registration
    }
}

extension ServiceInstance {
    init?(tag: (key: String, value: String)) {
        guard let found = Self.list(node: "", host: nil, status: .alive, tags: [tag.key: tag.value]).first else { return nil }
        self = found
    }

    package var key: InstanceID { InstanceID(self.id) }
}
