// SPDX-License-Identifier: Apache-2.0
// Drains and maintenance. The catalog decides which rules replace each other; this adds their kinds and owners.

/// The rules that outlast the removal of their instance.
enum KeptDrains {
    /// An instance that an operator has removed must not be drained when it returns one day.
    case nothing
    /// An application that deregisters at each restart must not end an operator's drain.
    case drains
    case ofAdministrators

    init(consul requester: InstanceRequester) {
        self = requester == .administrator ? .drains : .ofAdministrators
    }

    func includes(_ kind: DrainRule.Kind) -> Bool {
        switch self {
        case .nothing: false
        case .drains: kind == .drain
        case .ofAdministrators: !InstanceRequester.scopedToken.mayEnd(kind)
        }
    }
}

extension InstanceLogic {
    /// The narrowest first.
    private static func targets(of id: InstanceID, service: String) -> [DrainRule.Target] {
        [DrainRule.Target(.instance, id.text), DrainRule.Target(.service, service)]
    }

    func pausesChecks(of id: InstanceID, service: String) -> Bool {
        let targets = Self.targets(of: id, service: service) + [DrainRule.Target(.node)]
        return targets.compactMap { self.stored.rules[$0] }.first?.kind == .drain
    }

    func isInUse(_ target: DrainRule.Target) -> Bool {
        switch target.scope {
        case .node, .named: true
        case .service: self.hasInstance(of: target.name)
        case .instance: self.catalog.instance(InstanceID(target.name)) != nil
        }
    }

    /// Each once, ordered by service and id.
    func instances(under targets: [DrainRule.Target]) throws(GoferBrokeError) -> [ServiceInstance] {
        var found: [InstanceID: ServiceInstance] = [:]
        for target in Set(targets) {
            if target.scope == .instance {
                found[InstanceID(target.name)] = self.instance(InstanceID(target.name))
                continue
            }
            for instance in try self.instances(of: target.scope == .service ? target.name : nil) { found[instance.key] = instance }
        }
        return found.values.sorted { ($0.service, $0.key) < ($1.service, $1.key) }
    }

    // MARK: Changes

    func requireRoom(forRules count: Int) throws(GoferBrokeError) {
        guard count > 0, self.stored.rules.count + count > ServiceDrain.countMax else { return }
        throw .refusal(.tooManyKeys, nil, "a node may have at most \(ServiceDrain.countMax) drains; resume the whole node")
    }

    /// Drains or resumes, which also ends the narrower rules. The catalog keeps an exception only where it needs one.
    mutating func changeDrains(of targets: [DrainRule.Target], to kind: DrainRule.Kind) throws(GoferBrokeError) -> InstanceOutcome {
        try self.requireRoom(forRules: targets.count { $0.scope != .node && (kind == .drain || self.stored.rules[$0] == nil) })
        let chosen = try self.instances(under: targets)
        for rule in targets.map({ DrainRule($0, kind) }) { try self.apply(.drain(rule.inCatalog), for: rule) }
        return InstanceOutcome(instances: chosen)
    }

    /// These two leave narrower drains alone.
    mutating func addRule(_ target: DrainRule.Target, _ kind: DrainRule.Kind) throws(GoferBrokeError) {
        let rule = DrainRule(target, kind)
        try self.apply(.drainOnly(rule.inCatalog), for: rule)
    }

    mutating func removeRule(_ target: DrainRule.Target) throws(GoferBrokeError) {
        let rule = DrainRule(target, .exception)
        try self.apply(.drainOnly(rule.inCatalog), for: rule)
    }

    private mutating func apply(_ change: ServiceChange, for given: DrainRule) throws(GoferBrokeError) {
        let target = given.target
        let covered = try self.instances(under: [target])
        try self.catalog.apply(change)
        var rule = self.stored.rules[target] ?? given
        rule.kind = given.kind
        if target.scope == .instance { rule.service = covered.first?.service ?? rule.service }
        self.store(self.catalog.hasRule(for: target) ? rule : nil, as: target)
        for narrower in self.rules(within: target, covering: covered) where !self.catalog.hasRule(for: narrower) {
            self.store(nil, as: narrower)
        }
        for instance in covered {
            if self.held[instance.key] != nil { self.keepDrains(of: instance.key, service: instance.service) }
            self.observe(instance.key)
        }
    }

    /// The rules that a change of `target` may have ended.
    private func rules(within target: DrainRule.Target, covering covered: [ServiceInstance]) -> [DrainRule.Target] {
        switch target.scope {
        case .node, .named: Array(self.stored.rules.keys)
        case .service: (covered.map(\.id) + [target.name]).map { DrainRule.Target(.instance, $0) } + self.exceptions
        case .instance: []
        }
    }

    // MARK: Instances that come and go

    /// Whether an absent instance of another service has left a rule for this id.
    private func hasForeignRule(_ id: InstanceID, service: String) -> Bool {
        guard self.listed[id] == nil, let former = self.stored.rules[DrainRule.Target(.instance, id.text)]?.service else { return false }
        return former != service
    }

    /// Taking such an id ends its rule, so it needs the right to do that.
    func requireUndrained(_ id: InstanceID, service: String, access: ClientAccess) throws(GoferBrokeError) {
        guard access != .readWrite, let rule = self.stored.rules[DrainRule.Target(.instance, id.text)] else { return }
        guard let former = rule.service, former != service, !InstanceRequester.client.mayEnd(rule.kind) else { return }
        throw .refusal(.forbidden, id, "an instance of another service is drained under this id; choose another id")
    }

    /// Call it for an instance that has just been announced.
    mutating func claimDrain(of id: InstanceID, for service: String) {
        let target = DrainRule.Target(.instance, id.text)
        if self.hasForeignRule(id, service: service) {
            self.attempt(on: id) { logic throws(GoferBrokeError) in try logic.removeRule(target) }
        } else if var rule = self.stored.rules[target], rule.service != nil {
            rule.service = service
            self.store(rule, as: target)
        }
    }

    mutating func keepDrains(of id: InstanceID, service: String) {
        for target in Self.targets(of: id, service: service) {
            guard var rule = self.stored.rules[target] else { continue }
            rule.awaitsInstance = true
            self.store(rule, as: target)
        }
    }

    /// Call it for an instance that may be gone, or may belong to another service now.
    mutating func forgetDrains(of id: InstanceID, service: String, keeping kept: KeptDrains) {
        for target in Self.targets(of: id, service: service) { self.forgetIfUnused(target, keeping: kept) }
    }

    mutating func forgetIfUnused(_ target: DrainRule.Target, keeping kept: KeptDrains) {
        guard var rule = self.stored.rules[target], !self.isInUse(target) else { return }
        if kept.includes(rule.kind) {
            rule.awaitsInstance = true
            self.store(rule, as: target)
        } else {
            self.attempt(on: InstanceID(target.name)) { logic throws(GoferBrokeError) in try logic.removeRule(target) }
        }
    }
}
