// SPDX-License-Identifier: Apache-2.0
// What becomes of drains when their instances come and go.

internal import GoferBrokeConfiguration

/// The rules that outlast the removal of their instance.
enum KeptDrains {
    /// An instance that an operator has removed must not be drained when it returns one day.
    case nothing
    /// An application that deregisters at each restart must not end an operator's drain.
    case drains
    case ofAdministrators

    func includes(_ kind: DrainRule.Kind) -> Bool {
        switch self {
        case .nothing: false
        case .drains: kind == .drain
        case .ofAdministrators: !InstanceRequester.scopedToken.mayEnd(kind)
        }
    }
}

extension InstanceLogic {
    /// Nil leaves all rules as they are, because the application may only be restarting. Call it before the request changes anything.
    func keptDrains(after request: InstanceRequest) -> KeptDrains? {
        switch request {
        case .command, .reload: .nothing
        case .consul(_, let token): InstanceRequester(consul: token.access) == .administrator ? .drains : .ofAdministrators
        case .changeTags, .tokensReloaded: .ofAdministrators
        // The removal after a long failure counts as a deregistration by the client that asked for it.
        case .timerFired(let id): self.registered[id].map { $0.given.owner == .consul(scopedToken: nil) ? .drains : .ofAdministrators }
        case .start, .client, .linkClosed, .program, .probed, .stop: nil
        }
    }

    /// Runs after each request, for each instance that it has changed. `former` is the instance before the request.
    mutating func settleDrains(of id: InstanceID, former: ServiceInstance?, keeping kept: KeptDrains?) {
        let own = DrainRule.Target(.instance, id.text)
        let service = self.registered[id]?.complete.service ?? self.held[id]?.service
        if let service, var rule = self.stored.rules[own], let drained = rule.service, drained != service {
            if former == nil {
                // An absent instance of another service has left the rule.
                self.attempt(on: id) { logic throws(GoferBrokeError) in try logic.removeRule(own) }
            } else {
                rule.service = service
                self.store(rule, as: own)
            }
        }
        if let service = self.held[id]?.service {
            for var rule in Self.targets(of: id, service: service).compactMap({ self.stored.rules[$0] }) {
                rule.awaitsInstance = true
                self.store(rule, as: rule.target)
            }
        }
        // Deleting a tag is how an application withdraws such an instance, so only an operator's removal ends its drains.
        guard let former, let kept, kept != .ofAdministrators || !former.flags.contains(.tag) else { return }
        for target in Self.targets(of: id, service: former.service) { self.forgetIfUnused(target, keeping: kept) }
    }

    /// Taking the id of another service's absent instance ends its rule, so it needs the right to do that.
    func requireUndrained(_ id: InstanceID, service: String, access: ClientAccess) throws(GoferBrokeError) {
        guard access != .readWrite, let rule = self.stored.rules[DrainRule.Target(.instance, id.text)] else { return }
        guard let former = rule.service, former != service, !InstanceRequester.client.mayEnd(rule.kind) else { return }
        throw .refusal(.forbidden, id, "an instance of another service is drained under this id; choose another id")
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
