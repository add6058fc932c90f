// SPDX-License-Identifier: Apache-2.0
// The calls of the Consul API that change this node's services.

internal import GoferBroke
internal import GoferBrokeConfiguration
internal import GoferBrokeHTTP

/// It has no state. Each call reads and changes the services in one turn, so concurrent calls keep each other's changes.
final class ConsulRegistry: Sendable {
    private static let lookupTime = Duration.seconds(3)

    private let services: NodeServices

    init(_ services: NodeServices) {
        self.services = services
    }

    func register(_ body: [UInt8], replacesChecks: Bool, access: ClientAccess) async throws {
        let new = try NewService(body)
        try Self.require(access, toChange: new.registration.service)
        try await self.validate(new.checks, of: new.registration)
        try await self.change(access) {
            var registration = new.registration
            let old = try self.instance(registration.id, access: access)
            if let old, !replacesChecks { registration.checks = self.registration(of: old)?.checks ?? [] }
            try self.add(new.checks, to: registration, replacing: old, access: access)
            // In Consul, maintenance is one of the checks. An operator's drain stays.
            if let old, replacesChecks, !old.pausesChecks { try self.endMaintenance(of: old, access: nil) }
        }
    }

    /// An unknown id is no error, so that a client can repeat the call.
    func deregister(_ id: String, access: ClientAccess) async throws {
        try await self.change(access) {
            if let instance = try self.instance(id, access: access) { try self.services.monitor.remove([instance], keepsDrains: true) }
        }
    }

    func registerCheck(_ body: [UInt8], access: ClientAccess) async throws {
        var fields = try Fields(body)
        guard let name = try fields.text("Name") else { throw ClientFailure(.badRequest, "a check needs a Name") }
        let new = try NewCheck(fields, id: name, name: name)
        guard let id = try fields.text("ServiceID") else {
            throw Self.unsupported("a check without a ServiceID", "checks belong to instances, not to the whole node")
        }
        @Sendable func owner() throws -> (instance: ServiceInstance, registration: ServiceRegistration) {
            guard let instance = try self.instance(id, access: access) else { throw Self.unknown("instance", id) }
            guard let registration = self.registration(of: instance) else {
                throw ClientFailure(.badRequest, "\(id.quoted) comes from a tag or a running program, so it cannot get a check")
            }
            return (instance, registration)
        }
        try await self.validate([new], of: owner().registration)
        try await self.change(access) {
            let (instance, registration) = try owner()
            try self.add([new], to: registration, replacing: instance, access: access)
        }
    }

    /// An unknown id is no error here either.
    func deregisterCheck(_ id: String, access: ClientAccess) async throws {
        if id == Self.nodeMaintenanceID { return try await self.setMaintenance(of: nil, isOn: false, reason: "", access: access) }
        try await self.change(access) {
            if id.hasPrefix(Self.serviceMaintenancePrefix) {
                let instance = try self.instance(String(id.dropFirst(Self.serviceMaintenancePrefix.count)), access: access)
                if let instance { try self.endMaintenance(of: instance, access: access) }
            } else if let (instance, check) = try self.check(id, access: access) {
                guard var registration = self.registration(of: instance), registration.checks.contains(where: { $0.id == check.id }) else {
                    throw ClientFailure(.badRequest, "\(id.quoted) comes from the node's configuration or a program; remove it there")
                }
                registration.checks.removeAll { $0.id == check.id }
                _ = try self.services.add([registration])
            }
        }
    }

    func report(_ health: ServiceInstance.Health, check id: String, output: String, access: ClientAccess) async throws {
        try await self.services.turns.take {
            guard let (instance, check) = try self.check(id, access: access) else { throw Self.unknown("check", id) }
            guard check.timeToLive != nil else { throw ClientFailure(.badRequest, "\(id.quoted) takes no reports, because it has no TTL") }
            try self.services.report(health, of: instance.id, check: check.id, output: output)
        }
    }

    func update(check id: String, _ body: [UInt8], access: ClientAccess) async throws {
        var fields = try Fields(body)
        let (health, output) = (try Self.health(ofStatus: fields.text("Status")), try fields.text("Output") ?? "")
        try fields.finish()
        try await self.report(health, check: id, output: output, access: access)
    }

    /// A nil id means the node. Maintenance that has begun keeps its first reason.
    func setMaintenance(of id: String?, isOn: Bool, reason: String, access: ClientAccess) async throws {
        // The reason tells maintenance from a drain, and the catalog drops spaces and control characters.
        let reason = reason.contains { $0.isLetter || $0.isNumber || $0.isPunctuation || $0.isSymbol } ? reason : "in maintenance"
        try await self.change(access) {
            guard let id else {
                guard access == .readWrite else { throw access.refusal(to: "change the maintenance of the whole node") }
                let reason = try self.services.node.serviceDrains().first { $0.scope == .node }?.reason ?? reason
                return try self.apply([ServiceDrain(.node, isDrained: isOn, reason: reason)])
            }
            guard let instance = try self.instance(id, access: access) else { throw Self.unknown("instance", id) }
            guard isOn else { return try self.endMaintenance(of: instance, access: access) }
            if !instance.flags.contains(.drained) { try self.apply([ServiceDrain(.instance, name: instance.id, reason: reason)]) }
        }
    }

    // MARK: Changes

    private func change(_ access: ClientAccess, _ body: @Sendable () throws -> Void) async throws {
        guard access.mayWrite else { throw access.refusal(to: "change services") }
        try await self.services.turns.take(body)
        if let note = await self.services.monitor.store().first { throw ClientFailure(.failed, note) }
    }

    /// As in Consul, a check whose id exists keeps its state, also if it moves to another port or instance.
    private func add(_ checks: [NewCheck], to given: ServiceRegistration, replacing old: ServiceInstance?, access: ClientAccess) throws {
        var (registration, others) = (given, [String: ServiceRegistration]())
        var first = ServiceInstance(service: given.service, node: "", host: nil, port: given.port, health: .starting)
        (first.id, first.address) = (given.id, given.address)
        first.checks = old?.checks.filter { state in given.checks.contains { $0.id == state.id } } ?? []
        for new in checks {
            let id = new.firstState.id
            var owner = old
            if let other = try self.check(new.consulID, access: access)?.instance, other.id != given.id {
                owner = try self.instance(other.id, access: access)
                others[other.id] = others[other.id] ?? self.registration(of: other)
                others[other.id]?.checks.removeAll { $0.id == id }
            }
            first.checks.append(owner?.checks.first { $0.id == id } ?? new.firstState)
            if let index = registration.checks.firstIndex(where: { $0.id == id }) {
                registration.checks[index] = new.check
            } else {
                registration.checks.append(new.check)
            }
        }
        _ = try self.services.add([registration] + others.values, states: [first])
    }

    /// Also ends an operator's drain, which clients see as maintenance, if `access` allows that. Nil leaves such a drain alone.
    private func endMaintenance(of instance: ServiceInstance, access: ClientAccess?) throws {
        guard instance.flags.contains(.drained) else { return }
        var rules = [ServiceDrain(.instance, name: instance.id, isDrained: false)]
        if let access {
            let isServiceDrained = try self.services.node.serviceDrains().contains(ServiceDrain(.service, name: instance.service))
            guard access == .readWrite || !(isServiceDrained || instance.pausesChecks) else {
                throw access.refusal(to: "end a drain by gofer services")
            }
            if isServiceDrained {
                // The others get rules of their own, because an exception for this one would also override the node's maintenance.
                let others = self.services.instances.filter { $0.service == instance.service && $0.flags.contains(.drained) }
                rules.insert(contentsOf: others.map { ServiceDrain(.instance, name: $0.id, reason: $0.output) }, at: 0)
                rules.append(ServiceDrain(.service, name: instance.service, isDrained: false))
            }
        }
        try self.apply(rules)
    }

    private func apply(_ rules: [ServiceDrain]) throws {
        try self.services.monitor.changeDrains(rules.map { .drainOnly($0) })
    }

    /// Each run of a check tests its addresses again. This is for a clear refusal.
    private func validate(_ checks: [NewCheck], of given: ServiceRegistration) async throws {
        var registration = given
        registration.checks = Array(Dictionary(checks.map { ($0.consulID, $0.check) }) { $1 }.values)
        try registration.validateAsAdded()
        for check in registration.checks {
            switch check.target {
            case .exec, .ttl: continue
            case .http(let host, let port, _, _), .tcp(let host, let port):
                let networks = self.services.node.nodeConfiguration.consul.checkNetworks
                switch await HTTPClient(host: host, port: Int(port), timeout: Self.lookupTime, networks: networks).lookUp() {
                case .success: continue
                case .failure(.cannotConnect(let reason)): throw ClientFailure(.badRequest, "cannot check \(host.quoted): \(reason)")
                case .failure: throw ClientFailure(.cancelled, "the request was cancelled")
                }
            }
        }
    }

    // MARK: Lookups, which also apply the client's scope

    private func instance(_ id: String, access: ClientAccess) throws -> ServiceInstance? {
        let instance = try self.services.node.instances(on: self.services.node.name, id: id).first
        // The id of a configured instance brings its checks along, even after a removal.
        for case let service? in [instance?.service, self.services.monitor.table.configured[id]?.service] {
            try Self.require(access, toChange: service, shown: "the service of \(id.quoted)")
        }
        return instance
    }

    private func check(_ id: String, access: ClientAccess) throws -> (instance: ServiceInstance, check: ServiceInstance.Check)? {
        guard let found = self.services.monitor.check(consulID: id) else { return nil }
        try Self.require(access, toChange: found.instance.service, shown: "the service of the check \(id.quoted)")
        return found
    }

    /// With only the checks that clients gave. They get explicit ids, because a default id depends on the check's position.
    private func registration(of instance: ServiceInstance) -> ServiceRegistration? {
        let table = self.services.monitor.table
        guard var registration = table.added[instance.id] ?? table.configured[instance.id] else { return nil }
        for (index, check) in instance.checks.suffix(registration.checks.count).enumerated() { registration.checks[index].id = check.id }
        return registration
    }

    /// `shown` replaces a name that the client may not know.
    private static func require(_ access: ClientAccess, toChange service: String, shown: @autoclosure () -> String? = nil) throws {
        guard !access.allows(ClientScope.Rule(.writeService, ClientScope.Names(Array(service.utf8)))) else { return }
        let rule = shown().map { "changing \($0)" } ?? "write:service:\(service)".quoted
        throw ClientFailure(.forbidden, "the token has no rule that allows \(rule); add one in the node's token file")
    }

    private static func unknown(_ kind: String, _ id: String) -> ClientFailure {
        ClientFailure(.notFound, "this node has no \(kind) with the id \(id.quoted); register it first")
    }
}
