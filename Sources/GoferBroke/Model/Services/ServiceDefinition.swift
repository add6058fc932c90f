// SPDX-License-Identifier: Apache-2.0
// What a node announces about one of its service instances.

/// An instance to announce with ``ServiceCatalog/announce(_:)``. Its texts may have 16 KiB in all.
public struct ServiceDefinition: Sendable, Hashable {
    /// Up to 63 letters, digits, underscores and inner hyphens. The catalog has it in lower case.
    public var service: String
    /// From 1 to 65535.
    public var port: UInt16
    /// Up to 200 bytes that are unique on the node. Nil means the service's name.
    public var id: String?
    /// An IP address or host name. Nil means the node's.
    public var address: String?
    /// Up to 64 labels.
    public var tags: [String]
    /// Up to 64 pairs.
    public var metadata: [String: String]
    /// Its share of requests, from 1 to 65535.
    public var weight: UInt16
    /// Its share while its health is `warning`. Nil means ``weight``.
    public var warningWeight: UInt16?
    /// If set, the instance begins healthy, and fails when it has had no report for this long.
    public var timeToLive: Duration?
    /// Up to 32 checks, whose results the application reports. The worst one decides.
    public var checks: [ServiceInstance.Check] = []
    /// Allows port 0.
    package var hasNoPort = false
    /// Whether the checks that begin as `failing` only got no answer in time.
    package var isTimedOut = false

    /// Makes a definition.
    public init(
        _ service: String,
        port: UInt16,
        id: String? = nil,
        address: String? = nil,
        tags: [String] = [],
        metadata: [String: String] = [:],
        weight: UInt16 = 1,
        timeToLive: Duration? = nil
    ) {
        (self.service, self.port, self.id, self.address) = (service, port, id, address)
        (self.tags, self.metadata, self.weight, self.timeToLive) = (tags, metadata, weight, timeToLive)
    }

    /// The id that the catalog gives it.
    package var instanceID: String { self.id.flatMap { $0.isEmpty ? nil : $0 } ?? self.service.lowercased() }
}

/// A rule that takes instances of a node out of service. The narrowest rule that matches an instance decides.
package struct ServiceDrain: Codable, Sendable, Hashable {
    /// The raw values are those of `GB_DRAIN_…`.
    package enum Scope: UInt8, Codable, Sendable {
        case node, service, instance
        /// The node if the name is empty, else a service that it has, else an id. Otherwise the change throws `notFound`.
        case named
    }

    package var scope: Scope
    package var name: String
    /// False resumes the instances, also as an exception to a wider rule.
    package var isDrained: Bool
    package var reason: String

    package init(_ scope: Scope, name: String = "", isDrained: Bool = true, reason: String = "") {
        (self.scope, self.name, self.isDrained, self.reason) = (scope, name, isDrained, reason)
    }
}

/// One change of a node's own instances; see `gb_service_change`.
package enum ServiceChange: Sendable, Hashable {
    case announce(ServiceDefinition)
    case withdraw(id: String)
    case report(id: String, check: String?, health: ServiceInstance.Health, output: String, isTimedOut: Bool = false)
    /// Adds a drain rule, and removes the narrower rules that it covers.
    case drain(ServiceDrain)
    /// Adds or removes only this rule.
    case drainOnly(ServiceDrain)
    case restart(grace: Duration)
    case cancelRestart
    case leave

    package var operation: String {
        func shown(_ name: String) -> String { name.isEmpty ? "services" : String(name.prefix(64)).debugDescription }
        switch self {
        case .announce(let definition): return "announce \(shown(definition.instanceID))"
        case .withdraw(let id): return "withdraw \(shown(id))"
        case .report(let id, _, _, _, _): return "report the health of \(shown(id))"
        case .drain(let rule), .drainOnly(let rule): return "\(rule.isDrained ? "drain" : "resume") \(shown(rule.name))"
        case .restart, .cancelRestart: return "announce a restart"
        case .leave: return "leave"
        }
    }
}
