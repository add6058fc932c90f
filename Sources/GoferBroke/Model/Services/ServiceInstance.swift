// SPDX-License-Identifier: Apache-2.0
// One entry of the service catalog.

internal import GoferBrokeConfiguration

/// A program that listens on a port, such as a web server, as the ``ServiceCatalog`` lists it.
///
/// A member announces it, or describes it with the tag `service.NAME=PORT`. Equality ignores ``checks``, ``zone`` and ``otherHost``.
public struct ServiceInstance: Sendable, Hashable {
    /// Whether an instance should get requests, and if not, why. Later releases may add values.
    public struct Health: RawRepresentable, Sendable, Hashable, CustomStringConvertible {
        /// The state's name in commands, JSON and metrics.
        public let rawValue: String

        /// Creates the state with this name.
        public init(rawValue: String) {
            self.rawValue = rawValue
        }

        /// The raw value.
        public var description: String { self.rawValue }

        /// It is offered, and its member is alive or suspect.
        public static let healthy = Health(rawValue: "healthy")
        /// A check warns, but the instance is still offered.
        public static let warning = Health(rawValue: "warning")
        /// Its checks have not yet passed or failed often enough.
        public static let starting = Health(rawValue: "starting")
        /// One of its checks fails.
        public static let failing = Health(rawValue: "failing")
        /// An operator took it out, or its member is leaving.
        public static let draining = Health(rawValue: "draining")
        /// Its member is dead.
        public static let dead = Health(rawValue: "dead")
        /// Its address is another host's loopback address.
        public static let unreachable = Health(rawValue: "unreachable")

        /// Whether it should get requests: it is ``healthy`` or ``warning``.
        public var isOffered: Bool { self == .healthy || self == .warning }
    }

    /// One opinion on an instance's health.
    public struct Check: Sendable, Hashable {
        /// Unique within the instance.
        public var id: String
        /// For people; may be empty.
        public var name = ""
        /// For people, such as `http`; may be empty.
        public var kind = ""
        /// `healthy`, `warning`, `starting` or `failing`. In a definition, its first state.
        public var health: Health
        /// From the report that last changed ``health``.
        public var output = ""
        /// If set, it fails when it has had no report for this long.
        public var timeToLive: Duration?
        /// For this long after it became `starting`, only a pass or a warning changes that.
        public var grace: Duration

        /// Makes a check.
        public init(id: String, health: Health = .starting, timeToLive: Duration? = nil, grace: Duration = .zero) {
            (self.id, self.health, self.timeToLive, self.grace) = (id, health, timeToLive, grace)
        }
    }

    /// The `GB_INSTANCE_…` flags.
    package struct Flags: OptionSet, Sendable, Hashable {
        package let rawValue: UInt32

        package init(rawValue: UInt32) {
            self.rawValue = rawValue
        }

        package static let drained = Flags(rawValue: 0x02)
        package static let nodeDrained = Flags(rawValue: 0x04)
        package static let tag = Flags(rawValue: 0x08)
        package static let inOwnZone = Flags(rawValue: 0x10)
        package static let restarting = Flags(rawValue: 0x20)
        package static let fallback = Flags(rawValue: 0x40)
        package static let timedOut = Flags(rawValue: 0x80)
    }

    /// The service's name: a DNS label of at most 63 bytes, in lower case.
    public var service: String
    /// The name of its member.
    public var node: String
    /// Where to connect: its own ``address``, or the IP address or host name of its member; nil if that has none.
    public var host: String?
    /// 0 only for an instance that was registered without a port.
    public var port: UInt16
    /// Whether it should get requests.
    public var health: Health
    /// The start of the check's output from the time when it began to fail or warn, or the reason for its drain.
    public var output: String
    /// Unique on its member. By default it is the service's name.
    public var id: String
    /// Its own IP address or host name; nil if it uses its member's.
    public var address: String?
    /// Its member's address of the other IP family, unless it has its own ``address``.
    public var otherHost: String?
    /// Its member's tag `zone`.
    public var zone: String?
    /// Its own labels.
    public var tags: [String] = []
    /// Its own key-value pairs.
    public var metadata: [String: String] = [:]
    /// Its share of requests.
    public var weight: UInt16 = 1
    /// Its share while its health is `warning`.
    public var warningWeight: UInt16 = 1
    /// Empty if nothing checks it, or if only a tag describes it.
    public var checks: [Check] = []
    package var flags: Flags = []
    /// Grows with each change of any field. It is valid only on the node that listed the instance.
    package var revision: UInt64 = 0

    /// Makes an instance.
    public init(service: String, node: String, host: String?, port: UInt16, health: Health = .healthy, output: String = "") {
        (self.service, self.node, self.host, self.port, self.health, self.output) = (service, node, host, port, health, output)
        self.id = service
    }

    /// Whether a pick chose it only because no instance is offered. It was offered when its node was last heard.
    public package(set) var isFallback: Bool {
        get { self.flags.contains(.fallback) }
        set { self.flags = newValue ? self.flags.union(.fallback) : self.flags.subtracting(.fallback) }
    }

    /// Whether it is `failing` only because checks got no answer in time. It may be busy, or hang.
    public var isTimedOut: Bool {
        get { self.flags.contains(.timedOut) }
        set { self.flags = newValue ? self.flags.union(.timedOut) : self.flags.subtracting(.timedOut) }
    }

    /// `HOST:PORT` for a URL, with an IPv6 address in brackets.
    public var authority: String { Endpoint(host: self.host ?? "", port: self.port).description }

    /// Its share of requests in its present state, if it is offered.
    package var currentWeight: UInt16 { self.health == .warning ? self.warningWeight : self.weight }

    /// Compares what a caller of the instance depends on.
    public static func == (a: Self, b: Self) -> Bool {
        (a.service, a.node, a.id, a.port, a.health, a.output) == (b.service, b.node, b.id, b.port, b.health, b.output)
            && (a.host, a.tags, a.metadata, a.currentWeight, a.isTimedOut) == (b.host, b.tags, b.metadata, b.currentWeight, b.isTimedOut)
    }

    /// Hashes its member and id.
    public func hash(into hasher: inout Hasher) {
        hasher.combine(self.node)
        hasher.combine(self.id)
    }
}
