// SPDX-License-Identifier: Apache-2.0
// The model that catalogs are compared with: what the programs on one host have asked for. It never reads a catalog.

internal import GoferBroke

/// It outlives the node's processes, as the programs beside a node do.
final class ServiceHost {
    struct Instance {
        /// It has at most one check, which holds the last report.
        var definition: ServiceDefinition
        var isTag = false
        /// Whether its program renews its TTL.
        var isRenewed = true
        /// By the node's clock.
        var expiresAt = UInt64.max
        /// Since when it should have been offered without a break.
        var offeredSince: UInt64?
    }

    /// An announced restart.
    struct Restart {
        var time: UInt64
        var endsAt: UInt64
        var life: UInt32
        /// What the process had published, including the announcement.
        var published: KnownParticipant
        var clockLeads: UInt64
    }

    let place: NodePlace
    /// By id.
    var instances: [String: Instance] = [:]
    /// Oldest first. The last one that covers an instance decides.
    var drains: [ServiceDrain] = []
    /// Nil once a later process has crashed, or has left without announcing one.
    var restart: Restart?
    /// Whether the running process has been given the instances.
    var hasAnnounced = false
    /// When its last process ended.
    var endedAt: UInt64?
    /// The generations that any member has forgotten.
    var forgotten: Set<UInt64> = []

    init(_ place: NodePlace) {
        self.place = place
    }

    var isActive: Bool { self.hasAnnounced && !self.place.isFrozen && !self.place.isLeaving }

    func health(of instance: Instance, now: UInt64) -> ServiceInstance.Health {
        if self.drains.last(where: { Self.covers($0, instance.definition.instanceID) })?.isDrained == true { return .draining }
        return self.place.clock(now) >= instance.expiresAt ? .failing : instance.definition.checks.first?.health ?? .healthy
    }

    func renew(_ id: String, now: UInt64) {
        guard let time = self.instances[id]?.definition.checks.first?.timeToLive else { return }
        self.instances[id]?.expiresAt = self.place.clock(now) + time.positiveMicros
    }

    func add(_ drain: ServiceDrain) {
        self.drains.removeAll { $0.scope.rawValue >= drain.scope.rawValue && Self.covers(drain, $0.name) }
        self.drains.append(drain)
    }

    /// Call it before and after each change.
    func updateOffers(now: UInt64) {
        self.instances = self.instances.mapValues { instance in
            var instance = instance
            instance.offeredSince = self.health(of: instance, now: now).isOffered ? instance.offeredSince ?? now : nil
            return instance
        }
    }

    /// The workload's ids begin with the name of their service.
    static func service(of id: String) -> String { String(id.prefix { $0 != "-" }) }

    private static func covers(_ drain: ServiceDrain, _ id: String) -> Bool {
        drain.scope == .node || drain.name == (drain.scope == .service ? Self.service(of: id) : id)
    }
}
