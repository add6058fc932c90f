// SPDX-License-Identifier: Apache-2.0
// The service catalog (services.h) as Swift values, for a node and for a bare engine.

internal import CGoferBroke

private typealias InstanceVisitor = @convention(c) (UnsafeMutableRawPointer?, UnsafePointer<gb_instance>?) -> Bool

extension gb_slice {
    fileprivate var textIfAny: String? { self.len > 0 ? self.text : nil }
}

extension CStringPool {
    fileprivate func slice(_ text: String?) -> gb_slice {
        gb_slice(base: self.copy(text?.slice ?? []), len: text?.utf8.count ?? 0)
    }
}

extension gb_pick_options {
    fileprivate static func with(tag: String?, fallback: Duration, _ body: (UnsafePointer<Self>) -> gb_err) -> gb_err {
        var tag = tag ?? ""
        let milliseconds = UInt64(clamping: fallback.clampedMilliseconds)
        return tag.withUTF8 { tag in
            withUnsafePointer(to: Self(size: MemoryLayout<Self>.stride, tag: gb_slice(tag), fallback_ms: milliseconds), body)
        }
    }
}

extension LostInstance {
    fileprivate typealias Visitor = @convention(c) (UnsafeMutableRawPointer?, UnsafePointer<gb_instance>?, UInt32) -> Void

    fileprivate static func collect(_ service: String?, _ list: (gb_slice, Visitor, UnsafeMutableRawPointer) -> Void) -> [LostInstance] {
        guard service != "" else { return [] }
        let visit: Visitor = { user, core, milliseconds in
            guard let core else { return }
            let lost = LostInstance(instance: ServiceInstance(core.pointee), age: .milliseconds(milliseconds))
            user?.assumingMemoryBound(to: [LostInstance].self).pointee.append(lost)
        }
        var name = service ?? ""
        var found: [LostInstance] = []
        name.withUTF8 { name in withUnsafeMutablePointer(to: &found) { list(gb_slice(name), visit, $0) } }
        return found
    }
}

extension ServiceInstance.Health {
    fileprivate init(core: UInt8) {
        self.init(rawValue: String(cString: gb_health_name(core)))
    }

    /// The core's number for this health state. An unknown state gives a number that the core refuses.
    fileprivate var core: UInt8 { (0...UInt8(GB_HEALTH_UNREACHABLE)).first { Self(core: $0) == self } ?? .max }
}

extension ServiceInstance {
    package static let countMax = Int(GB_INSTANCES_MAX)
    static let checkCountMax = Int(GB_INSTANCE_CHECKS_MAX)
    /// The topic on which the core of any member takes drains.
    package static let drainTopic = GB_TOPIC_DRAIN

    fileprivate init(_ core: gb_instance) {
        let health = Health(core: core.health)
        self.init(service: core.service.text, node: core.node.text, host: core.host.textIfAny, port: core.port, health: health)
        (self.id, self.output, self.revision) = (core.id.text, core.output.text, core.revision)
        (self.address, self.otherHost, self.zone) = (core.address.textIfAny, core.other_host.textIfAny, core.zone.textIfAny)
        (self.weight, self.warningWeight, self.flags) = (core.weight, core.warning_weight, Flags(rawValue: core.flags))
        self.tags = UnsafeBufferPointer(start: core.tags, count: Int(core.tag_count)).map { $0.text }
        for pair in UnsafeBufferPointer(start: core.metadata, count: Int(core.metadata_count)) {
            self.metadata[pair.key.text] = pair.value.text
        }
        self.checks = UnsafeBufferPointer(start: core.checks, count: Int(core.check_count)).map { core in
            var check = Check(id: core.id.text, health: Health(core: core.health), grace: .milliseconds(core.grace_ms))
            (check.name, check.kind, check.output) = (core.name.text, core.kind.text, core.output.text)
            check.timeToLive = core.ttl_ms == 0 ? nil : .milliseconds(core.ttl_ms)
            return check
        }
    }

    fileprivate static func collect(
        _ service: String,
        _ list: (gb_slice, InstanceVisitor, UnsafeMutableRawPointer) -> gb_err
    ) -> (instances: [ServiceInstance], err: gb_err) {
        var (instances, service) = ([ServiceInstance](), service)
        let visit: InstanceVisitor = { user, core in
            if let core { user?.assumingMemoryBound(to: [ServiceInstance].self).pointee.append(ServiceInstance(core.pointee)) }
            return true
        }
        let err = service.withUTF8 { service in withUnsafeMutablePointer(to: &instances) { list(gb_slice(service), visit, $0) } }
        return (instances, err)
    }

    fileprivate static func listing(
        _ service: String?,
        _ list: (gb_slice, InstanceVisitor, UnsafeMutableRawPointer) -> gb_err
    ) throws(GoferBrokeError) -> [ServiceInstance] {
        // The core reads an empty name as all services.
        guard service != "" else { return [] }
        let (instances, err) = self.collect(service ?? "", list)
        try GoferBrokeError.check(err, "list service instances")
        return instances
    }

    fileprivate static func picking(
        _ service: String,
        _ pick: (gb_slice, InstanceVisitor, UnsafeMutableRawPointer) -> gb_err
    ) throws(GoferBrokeError) -> ServiceInstance {
        let (instances, err) = self.collect(service, pick)
        if let instance = instances.first { return instance }
        let operation = "pick an instance of \(String(service.prefix(64)).debugDescription)"
        guard err != GB_EAGAIN else {
            throw GoferBrokeError(code: .notSynced, operation: operation, reason: "this node has not caught up with the cluster")
        }
        throw GoferBrokeError(err, operation: operation, reason: err == GB_ENOTFOUND ? "the service has no healthy instance" : "")
    }

    /// The instances in a member's tags, by name. Tags of another form are ordinary tags.
    package static func list(node: String, host: String?, status: Member.Status, tags: [String: String]) -> [ServiceInstance] {
        guard status != .left, !tags.isEmpty else { return [] }
        let pool = CStringPool()
        defer { withExtendedLifetime(pool) {} }
        let found = self.collect("") { _, visit, user in
            gb_service_tags_visit(pool.tags(tags), tags.count, visit, user)
            return GB_OK
        }
        return found.instances.sorted { $0.service < $1.service }.map { instance in
            var instance = instance
            (instance.node, instance.host) = (node, host)
            if status == .dead { (instance.health, instance.output) = (.dead, "") }
            return instance
        }
    }

    /// Why a tag that seems meant as a service describes no instance.
    package static func mistake(inTag key: String, value: String) -> String? {
        let pool = CStringPool()
        defer { withExtendedLifetime(pool) {} }
        return gb_service_tag_mistake(gb_tag(key: pool.slice(key), value: pool.slice(value))).map { String(cString: $0) }
    }
}

extension ServiceDefinition {
    /// Throws what announcing it would.
    package func validate() throws(GoferBrokeError) {
        try ServiceChange.announce(self).apply { gb_instance_validate($0.pointee.instance, $1) }
    }

    fileprivate func core(in pool: CStringPool) throws(GoferBrokeError) -> gb_instance {
        // The core reads 0 as the default, which is not what these values ask for.
        let times = ([self.timeToLive] + self.checks.map(\.timeToLive)).compactMap { $0 }
        guard self.weight > 0, self.warningWeight != 0, times.allSatisfy({ $0 > .zero && $0.clampedMilliseconds <= UInt32.max }) else {
            let reason = "a weight must be from 1 to 65535, and a time to live from 1 ms to 49 days"
            throw GoferBrokeError(code: .invalidArgument, operation: ServiceChange.announce(self).operation, reason: reason)
        }
        func milliseconds(_ time: Duration?) -> UInt32 { UInt32(clamping: time?.clampedMilliseconds ?? 0) }
        let checks = self.checks.map { check in
            gb_instance_check(
                id: pool.slice(check.id),
                name: pool.slice(check.name),
                kind: pool.slice(check.kind),
                output: pool.slice(check.output),
                ttl_ms: milliseconds(check.timeToLive),
                grace_ms: milliseconds(check.grace),
                health: check.health.core
            )
        }
        var core = gb_instance()
        core.size = MemoryLayout<gb_instance>.stride
        (core.service, core.id, core.address) = (pool.slice(self.service), pool.slice(self.id), pool.slice(self.address))
        (core.port, core.weight, core.warning_weight) = (self.port, self.weight, self.warningWeight ?? 0)
        (core.flags, core.ttl_ms) = (self.hasNoPort ? GB_INSTANCE_HAS_NO_PORT : 0, milliseconds(self.timeToLive))
        if self.isTimedOut { core.flags |= GB_INSTANCE_IS_TIMED_OUT }
        (core.tags, core.tag_count) = (pool.copy(self.tags.map(pool.slice)), UInt32(clamping: self.tags.count))
        (core.metadata, core.metadata_count) = (pool.tags(self.metadata), UInt32(clamping: self.metadata.count))
        (core.checks, core.check_count) = (pool.copy(checks), UInt32(clamping: checks.count))
        return core
    }
}

extension ServiceDrain {
    static let countMax = Int(GB_DRAINS_MAX)

    fileprivate typealias Visitor = @convention(c) (UnsafeMutableRawPointer?, UnsafePointer<gb_service_change>?) -> Void

    fileprivate static func listing(_ list: (Visitor, UnsafeMutableRawPointer) -> gb_err) throws(GoferBrokeError) -> [ServiceDrain] {
        let visit: Visitor = { user, core in
            guard let core = core?.pointee, let scope = Scope(rawValue: core.scope) else { return }
            let rule = ServiceDrain(scope, name: core.name.text, isDrained: Int(core.kind) == GB_SERVICE_DRAIN, reason: core.output.text)
            user?.assumingMemoryBound(to: [ServiceDrain].self).pointee.append(rule)
        }
        var rules: [ServiceDrain] = []
        let err = withUnsafeMutablePointer(to: &rules) { list(visit, $0) }
        try GoferBrokeError.check(err, "list drains")
        return rules
    }

    fileprivate func isFound(by find: (UInt8, gb_slice, Visitor, UnsafeMutableRawPointer) -> Void) -> Bool {
        let visit: Visitor = { user, _ in user?.storeBytes(of: true, as: Bool.self) }
        var name = self.name
        var isFound = false
        name.withUTF8 { name in withUnsafeMutablePointer(to: &isFound) { find(self.scope.rawValue, gb_slice(name), visit, $0) } }
        return isFound
    }
}

extension ServiceChange {
    private var kind: Int {
        switch self {
        case .announce: GB_SERVICE_ANNOUNCE
        case .withdraw: GB_SERVICE_WITHDRAW
        case .report: GB_SERVICE_REPORT
        case .drain(let rule): rule.isDrained ? GB_SERVICE_DRAIN : GB_SERVICE_RESUME
        case .drainOnly(let rule): rule.isDrained ? GB_SERVICE_ADD_DRAIN : GB_SERVICE_REMOVE_DRAIN
        case .restart: GB_SERVICE_RESTART
        case .cancelRestart: GB_SERVICE_CANCEL_RESTART
        case .leave: GB_SERVICE_LEAVE
        }
    }

    fileprivate func apply(
        _ body: (UnsafePointer<gb_service_change>, UnsafeMutablePointer<gb_err_info>) -> gb_err
    ) throws(GoferBrokeError) {
        let pool = CStringPool()
        defer { withExtendedLifetime(pool) {} }
        var (core, info) = (gb_service_change(), gb_err_info())
        core.kind = UInt8(self.kind)
        switch self {
        case .announce(let definition): core.instance = pool.copy([try definition.core(in: pool)])
        case .withdraw(let id): core.name = pool.slice(id)
        case .report(let id, let check, let health, let output, let isTimedOut):
            core.is_timed_out = isTimedOut
            (core.name, core.check, core.health, core.output) = (pool.slice(id), pool.slice(check), health.core, pool.slice(output))
        case .drain(let rule), .drainOnly(let rule):
            (core.scope, core.name, core.output) = (rule.scope.rawValue, pool.slice(rule.name), pool.slice(rule.reason))
        case .restart(let grace): core.grace_ms = UInt32(clamping: grace.clampedMilliseconds)
        case .cancelRestart, .leave: break
        }
        let err = body(&core, &info)
        try GoferBrokeError.check(err, info, self.operation)
    }
}

extension NodeHandle {
    func instances(of service: String?) throws(GoferBrokeError) -> [ServiceInstance] {
        try ServiceInstance.listing(service) { name, visit, user in
            self.withCore { gb_node_list_instances($0, name, visit, user) } ?? GB_ECLOSED
        }
    }

    func instances(on member: String, where isWanted: @escaping (String, String) -> Bool) throws(GoferBrokeError) -> [ServiceInstance] {
        typealias Filter = (isWanted: (String, String) -> Bool, visit: InstanceVisitor, user: UnsafeMutableRawPointer)
        let visitMatch: InstanceVisitor = { user, core in
            guard let filter = user?.assumingMemoryBound(to: Filter.self).pointee, let core else { return false }
            let isMatch = filter.isWanted(core.pointee.service.text, core.pointee.id.text)
            return !isMatch || filter.visit(filter.user, core)
        }
        return try ServiceInstance.listing(member) { name, visit, user in
            var filter: Filter = (isWanted, visit, user)
            return withUnsafeMutablePointer(to: &filter) { filter in
                self.withCore { gb_bridge_list_instances_on($0, name, visitMatch, filter) } ?? GB_ECLOSED
            }
        }
    }

    func pickInstance(of service: String, tag: String?, fallback: Duration, allowTimedOut: Bool) throws(GoferBrokeError) -> ServiceInstance
    {
        try ServiceInstance.picking(service) { name, visit, user in
            gb_pick_options.with(tag: tag, fallback: fallback) { options in
                let pick = allowTimedOut ? gb_node_pick_allowing_timed_out : gb_node_pick_instance_with
                return self.withCore { pick($0, name, options, visit, user) } ?? GB_ECLOSED
            }
        }
    }

    func lostInstances(of service: String?) -> [LostInstance] {
        LostInstance.collect(service) { name, visit, user in _ = self.withCore { gb_bridge_visit_lost($0, name, visit, user) } }
    }

    /// Nil if the core cannot name them, so that the service must be listed.
    func changedInstances(of service: String, since: UInt64) -> (instances: [ChangedInstance], revision: UInt64)? {
        let visit: @convention(c) (UnsafeMutableRawPointer?, UnsafePointer<gb_changed_instance>?) -> Void = { user, core in
            guard let core = core?.pointee else { return }
            var changed = ChangedInstance(node: core.member.text, id: core.id.text)
            if let listed = core.listed { changed.listed = ServiceInstance(listed.pointee) }
            if let lost = core.lost {
                changed.lost = LostInstance(instance: ServiceInstance(lost.pointee), age: .milliseconds(core.lost_ms))
            }
            user?.assumingMemoryBound(to: [ChangedInstance].self).pointee.append(changed)
        }
        var name = service
        var found: [ChangedInstance] = []
        let revision: UInt64 = name.withUTF8 { name in
            withUnsafeMutablePointer(to: &found) { found in
                self.withCore { gb_bridge_visit_changed($0, gb_slice(name), since, visit, found) } ?? 0
            }
        }
        return revision == 0 ? nil : (found, revision)
    }

    /// Without an id, the member has left for good. Only for the event loop.
    func goneInstances() throws(GoferBrokeError) -> [(node: String, id: String?)] {
        typealias Found = [(node: String, id: String?)]
        let visit: @convention(c) (UnsafeMutableRawPointer?, gb_slice, gb_slice) -> Void = { user, member, id in
            user?.assumingMemoryBound(to: Found.self).pointee.append((member.text, id.textIfAny))
        }
        var found = Found()
        let err = withUnsafeMutablePointer(to: &found) { found in self.withCore { gb_bridge_visit_gone($0, visit, found) } }
        try GoferBrokeError.check(err ?? GB_ECLOSED, "list withdrawn instances")
        return found
    }

    /// Zero for a member that is live or unknown. Only for the event loop.
    func timeSinceDeparture(of member: String) throws(GoferBrokeError) -> Duration {
        var name = member
        var microseconds: UInt64 = 0
        let err = name.withUTF8 { name in self.withCore { gb_bridge_time_since_departure($0, gb_slice(name), &microseconds) } }
        try GoferBrokeError.check(err ?? GB_ECLOSED, "read when a member died")
        return .microseconds(microseconds)
    }

    func revision(ofService service: String?) -> UInt64 {
        var name = service ?? ""
        return name.withUTF8 { name in self.withCore { gb_node_service_revision($0, gb_slice(name)) } ?? 0 }
    }
}

/// Only for the event loop. Once the node is closed, it finds nothing and refuses every change.
struct NodeCatalog: Sendable {
    let handle: NodeHandle

    var nodeName: String { self.handle.name }

    var tags: [String: String] {
        self.handle.tags(of: Member(name: self.nodeName, generation: self.handle.generation, status: .alive, address: nil))
    }

    func isHostTag(_ key: String) -> Bool {
        var key = key
        var isHostTag = false
        let err = key.withUTF8 { key in self.handle.withCore { gb_bridge_is_host_tag($0, gb_slice(key), &isHostTag) } }
        return err == GB_OK && isHostTag
    }

    func instance(id: String) -> ServiceInstance? {
        let found = ServiceInstance.collect(id) { id, visit, user in
            self.handle.withCore { gb_bridge_find_own($0, id, visit, user) } ?? GB_ECLOSED
        }
        return found.instances.first
    }

    func allInstances() throws(GoferBrokeError) -> [ServiceInstance] {
        try self.handle.instances(on: self.nodeName) { _, _ in true }
    }

    func hasRule(like drain: ServiceDrain) -> Bool {
        drain.isFound { scope, name, visit, user in _ = self.handle.withCore { gb_bridge_find_drain($0, scope, name, visit, user) } }
    }

    func allRules() throws(GoferBrokeError) -> [ServiceDrain] {
        try ServiceDrain.listing { visit, user in self.handle.withCore { gb_bridge_visit_drains($0, visit, user) } ?? GB_ECLOSED }
    }

    func apply(_ change: ServiceChange) throws(GoferBrokeError) {
        try change.apply { change, info in self.handle.withCore { gb_bridge_change_services($0, change, info) } ?? GB_ECLOSED }
    }

    func changeTags(set: [String: String], delete: Set<String>) throws(GoferBrokeError) {
        if !set.isEmpty || !delete.isEmpty { try self.handle.changeTags(set: set, delete: delete) }
    }
}

extension EngineHandle {
    func isHostTag(_ key: String) -> Bool {
        var key = key
        return key.withUTF8 { gb_catalog_is_host_tag(self.engine, gb_slice($0)) }
    }

    func ownInstance(id: String) -> ServiceInstance? {
        ServiceInstance.collect(id) { gb_catalog_find_own(self.engine, $0, $1, $2) }.instances.first
    }

    func hasRule(like drain: ServiceDrain) -> Bool {
        drain.isFound { gb_catalog_find_drain(self.engine, $0, $1, $2, $3) }
    }

    func allRules() throws(GoferBrokeError) -> [ServiceDrain] {
        try ServiceDrain.listing { visit, user in
            gb_catalog_visit_drains(self.engine, visit, user)
            return GB_OK
        }
    }

    package func apply(_ change: ServiceChange, now: UInt64) throws(GoferBrokeError) {
        try change.apply { gb_catalog_change(self.engine, now, $0, $1) }
    }

    package func instances(of service: String?) throws(GoferBrokeError) -> [ServiceInstance] {
        try ServiceInstance.listing(service) { gb_catalog_list(self.engine, $0, $1, $2) }
    }

    package func lostInstances(now: UInt64) -> [LostInstance] {
        LostInstance.collect(nil) { gb_catalog_visit_lost(self.engine, now, $0, $1, $2) }
    }

    package func pickInstance(
        of service: String,
        tag: String?,
        fallback: Duration,
        allowTimedOut: Bool,
        random: UInt64,
        now: UInt64
    ) throws(GoferBrokeError) -> ServiceInstance {
        try ServiceInstance.picking(service) { name, visit, user in
            gb_pick_options.with(tag: tag, fallback: fallback) {
                gb_catalog_pick_with(self.engine, now, name, $0, allowTimedOut, random, visit, user)
            }
        }
    }
}
