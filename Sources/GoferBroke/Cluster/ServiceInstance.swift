// SPDX-License-Identifier: Apache-2.0
// Services, as they are read from the members' tags.

internal import GoferBrokeConfiguration

/// A program that listens on a port of a member's host, such as a web server.
///
/// A member offers a service with the tag `service.NAME=PORT`. While it does not offer it, it has the tag
/// `offline.NAME=PORT STATE OUTPUT` instead, which wins if both exist. `gofer node --service` maintains both;
/// an application can set them itself.
public struct ServiceInstance: Sendable, Hashable {
    /// Whether an instance should get requests, and if not, why. Later releases may add values.
    public struct Health: RawRepresentable, Sendable, Hashable, CustomStringConvertible {
        /// The word in commands, JSON and metrics.
        public let rawValue: String

        /// Makes the value for a word.
        public init(rawValue: String) {
            self.rawValue = rawValue
        }

        /// The raw value.
        public var description: String { self.rawValue }

        /// It is offered, and its member is alive or suspect.
        public static let healthy = Health(rawValue: "healthy")
        /// Its checks have not yet passed or failed often enough.
        public static let starting = Health(rawValue: "starting")
        /// One of its checks fails.
        public static let failing = Health(rawValue: "failing")
        /// An operator took it out, or its member is leaving.
        public static let draining = Health(rawValue: "draining")
        /// Its member is dead.
        public static let dead = Health(rawValue: "dead")
    }

    /// The service's name: a DNS label of at most 56 bytes, in lower case.
    public var service: String
    /// The name of its member.
    public var node: String
    /// The IP address or host name that the member advertises; nil if it has none.
    public var host: String?
    /// From 1 to 65535.
    public var port: UInt16
    /// Whether it should get requests.
    public var health: Health
    /// The start of the check's output from the time when it began to fail; otherwise empty.
    public var output: String

    /// Makes an instance.
    public init(service: String, node: String, host: String?, port: UInt16, health: Health = .healthy, output: String = "") {
        (self.service, self.node, self.host, self.port, self.health, self.output) = (service, node, host, port, health, output)
    }

    package static let offeredPrefix = "service."
    package static let offlinePrefix = "offline."

    /// The instances in a member's tags, by name. Tags of another form are ordinary tags.
    package static func list(node: String, host: String?, status: Member.Status, tags: [String: String]) -> [ServiceInstance] {
        guard status != .left else { return [] }
        var instances: [String: ServiceInstance] = [:]
        // The last tag of a name counts. `offline.` comes last, so that a program that sets its tag again does not end a drain.
        for (key, value) in tags.filter({ self.service(ofTag: $0.key) != nil }).sorted(by: { $0.key > $1.key }) {
            guard var instance = ServiceInstance(node: node, host: host, key: key, value: value) else { continue }
            if status == .dead { (instance.health, instance.output) = (.dead, "") }
            instances[instance.service] = instance
        }
        return instances.values.sorted { $0.service < $1.service }
    }

    /// The service that a tag key names, in lower case.
    package static func service(ofTag key: String) -> String? {
        guard key.utf8.starts(with: self.offeredPrefix.utf8) || key.utf8.starts(with: self.offlinePrefix.utf8) else { return nil }
        let name = String(decoding: key.utf8.dropFirst(self.offeredPrefix.utf8.count), as: UTF8.self)
        return ServiceName.reasonToRefuse(name) == nil ? name.lowercased() : nil
    }

    /// Nil unless the tag describes an instance.
    package init?(node: String, host: String?, key: String, value: String) {
        let words = value.unicodeScalars.split(separator: " ", maxSplits: 2).map { String($0) }
        guard let service = Self.service(ofTag: key), let port = words.first.flatMap(ServiceName.port) else { return nil }
        self.init(service: service, node: node, host: host, port: port)
        if key.utf8.starts(with: Self.offeredPrefix.utf8) {
            guard words.count == 1 else { return nil }
        } else {
            guard words.count > 1, [.starting, .failing, .draining].contains(Health(rawValue: words[1])) else { return nil }
            (self.health, self.output) = (Health(rawValue: words[1]), words.count > 2 ? words[2] : "")
        }
    }
}

extension Member {
    /// The member's service instances, ordered by name. A member that left has none.
    public var services: [ServiceInstance] {
        ServiceInstance.list(node: self.name, host: self.address?.host, status: self.status, tags: self.tags)
    }
}

extension ClusterNode {
    /// The instances of one service or of all, whatever their health, ordered by service and then as ``members``.
    ///
    /// This reads the node's memory. The name is compared in lower case.
    public func services(named name: String? = nil) -> [ServiceInstance] {
        let name = name?.lowercased()
        return self.members.flatMap(\.services).filter { name == nil || $0.service == name }.sorted { $0.service < $1.service }
    }
}
