// SPDX-License-Identifier: Apache-2.0
// A node's own services, their health, and the tags that follow from them.

package import GoferBroke
package import GoferBrokeConfiguration

/// What operators changed at run time. It lasts across restarts if the node has a data directory.
package struct ServiceChanges: Codable, Sendable, Hashable {
    package var added: [String: UInt16] = [:]
    package var drained: [String] = []

    package init() {}
}

/// The state of a node's own services. It has no clock and does no I/O.
package struct ServiceTable: Sendable {
    package enum Origin: Sendable {
        case configuration
        case command
        /// A client or the key `Tags` set the tag, so the service also ends when a client deletes it.
        case tag
    }

    package struct Entry: Sendable {
        package var port: UInt16
        package var origin: Origin
        package var isDrained = false
        /// What the checks say, whether or not it is drained.
        var checked: ServiceInstance.Health
        /// The latest results in a row that agree: positive if they passed.
        var streak = 0
        /// The output at the change to `failing`. Later outputs would cause gossip.
        var firstOutput = ""
        package var lastOutput = ""

        package var health: ServiceInstance.Health { self.isDrained ? .draining : self.checked }
    }

    package private(set) var entries: [String: Entry] = [:]
    package private(set) var settings = NodeConfiguration.Services()

    /// The configuration wins over a stored service of the same name.
    package init(_ configuration: NodeConfiguration, changes: ServiceChanges = ServiceChanges()) {
        self.configure(configuration)
        for (name, port) in changes.added where self.entries[name] == nil {
            self.add(name, port: port)
        }
        for name in changes.drained {
            self.entries[name]?.isDrained = true
        }
    }

    /// The configured tags that do not offer a service. The table takes care of the others.
    package static func otherTags(_ configuration: NodeConfiguration) -> [String: String] {
        configuration.tags.filter { key, value in
            key != key.lowercased() || ServiceInstance(node: "", host: nil, key: key, value: value)?.health != .healthy
        }
    }

    /// The key `Services`, and the services among the configured tags.
    package static func ports(_ configuration: NodeConfiguration) -> [String: UInt16] {
        let others = self.otherTags(configuration)
        let tagged = ServiceInstance.list(node: "", host: nil, status: .alive, tags: configuration.tags.filter { others[$0.key] == nil })
        return configuration.services.ports.merging(tagged.map { ($0.service, $0.port) }) { own, _ in own }
    }

    package var changes: ServiceChanges {
        var changes = ServiceChanges()
        changes.added = self.entries.filter { $0.value.origin == .command }.mapValues(\.port)
        changes.drained = self.entries.filter(\.value.isDrained).keys.sorted()
        return changes
    }

    package func checks(of name: String) -> [ServiceCheck] {
        self.settings.checks.filter { $0.service == name }
    }

    // MARK: Changes

    /// Applies what differs from the last configuration. An offered service stays offered until its new checks fail.
    package mutating func configure(_ configuration: NodeConfiguration) {
        let old = self.settings.ports
        self.settings = configuration.services
        self.settings.ports = Self.ports(configuration)
        for name in old.keys where self.settings.ports[name] == nil && self.entries[name]?.origin != .command {
            self.entries[name] = nil
        }
        for (name, port) in self.settings.ports {
            let origin: Origin = configuration.services.ports[name] == nil && self.checks(of: name).isEmpty ? .tag : .configuration
            if old[name] != port || self.entries[name]?.port == port { self.add(name, port: port, origin: origin) }
        }
        for name in self.entries.keys where self.checks(of: name).isEmpty {
            self.restartChecks(of: name)
        }
    }

    package mutating func add(_ name: String, port: UInt16, origin: Origin = .command) {
        let isNew = self.entries[name]?.port != port
        self.entries[name, default: Entry(port: port, origin: origin, checked: .starting)].port = port
        self.entries[name]?.origin = origin == .command && self.settings.ports[name] == port ? .configuration : origin
        if isNew { self.restartChecks(of: name) }
    }

    package mutating func remove(_ name: String) {
        self.entries[name] = nil
    }

    package mutating func drain(_ name: String) {
        self.entries[name]?.isDrained = true
    }

    /// The server has probably been restarted meanwhile, so its checks must pass again.
    package mutating func resume(_ name: String) {
        guard self.entries[name]?.isDrained == true else { return }
        self.entries[name]?.isDrained = false
        self.restartChecks(of: name)
    }

    private mutating func restartChecks(of name: String) {
        guard let old = self.entries[name] else { return }
        let health: ServiceInstance.Health = self.checks(of: name).isEmpty ? .healthy : .starting
        self.entries[name] = Entry(port: old.port, origin: old.origin, isDrained: old.isDrained, checked: health)
    }

    /// Takes the combined result of one run of a service's checks.
    package mutating func record(_ result: CheckResult, of name: String) {
        guard var entry = self.entries[name] else { return }
        entry.streak = result.passed ? max(entry.streak, 0) + 1 : min(entry.streak, 0) - 1
        if !result.passed { entry.lastOutput = result.output }
        if entry.streak >= self.settings.successes {
            entry.checked = .healthy
        } else if -entry.streak >= self.settings.failures, entry.checked != .failing {
            (entry.checked, entry.firstOutput) = (.failing, result.output)
        }
        self.entries[name] = entry
    }

    /// Follows the services that clients have set or deleted as tags, so that they can be drained too.
    package mutating func adopt(tags: [String: String]) {
        let instances = ServiceInstance.list(node: "", host: nil, status: .alive, tags: tags)
        self.entries = self.entries.filter { name, entry in
            entry.origin != .tag || instances.contains { $0.service == name && $0.health == entry.health }
        }
        for instance in instances where instance.health == .healthy && self.entries[instance.service]?.origin ?? .tag == .tag {
            self.add(instance.service, port: instance.port, origin: .tag)
        }
    }

    // MARK: Tags

    /// One tag for each service.
    package var tags: [String: String] {
        Dictionary(
            uniqueKeysWithValues: self.entries.map { name, entry in
                guard entry.health != .healthy else { return (ServiceInstance.offeredPrefix + name, "\(entry.port)") }
                let output = entry.health == .failing ? Self.line(entry.firstOutput) : ""
                return (ServiceInstance.offlinePrefix + name, "\(entry.port) \(entry.health)" + (output.isEmpty ? "" : " " + output))
            }
        )
    }

    /// The start of a text, as a tag value can hold it.
    private static func line(_ text: String) -> String {
        let words = text.unicodeScalars.split { $0.properties.generalCategory == .control || $0.properties.isWhitespace }
        var size = 0
        let start = words.map { String($0) }.joined(separator: " ").unicodeScalars.prefix {
            size += $0.utf8.count
            return size <= 200
        }
        return String(start)
    }
}
