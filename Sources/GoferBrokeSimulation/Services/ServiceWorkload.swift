// SPDX-License-Identifier: Apache-2.0
// Announces, changes and restarts service instances on all nodes of a scenario with operations.

internal import GoferBroke
internal import GoferBrokeMembership

/// It adds itself to the simulation's `onStart`, and takes over `onLeaveRequest` and `onEnd`.
final class ServiceWorkload {
    static let graces = Duration.seconds(2)...Duration.seconds(10)
    /// An id with a number has its own weight and labels. The last one is a tag of the host.
    private static let ids = ["web", "web-1", "web-2", "api", "db-1", "cache"]

    let checker: ServiceChecker
    var isChanging = true
    private unowned let simulation: Simulation
    private var random: SimulationRandom
    private var lastPort: UInt16 = 0

    /// Call it after the operator was made, and before any node starts.
    init(_ application: Application, interval: Duration) {
        let simulation = application.simulation
        self.simulation = simulation
        self.checker = ServiceChecker(application)
        self.random = SimulationRandom(seed: simulation.options.seed ^ 0x5e2f_1ce5_5e2f_1ce5)
        let hosts = self.checker.hosts
        for host in hosts {
            for id in Self.ids where self.random.chance(0.5) { host.instances[id] = self.randomInstance(id) }
        }
        simulation.onStart = { [next = simulation.onStart] place, engine, start in
            next?(place, engine, start)
            self.start(hosts[Int(place.slot)])
        }
        simulation.onLeaveRequest = { self.leave(hosts[Int($0.slot)]) }
        simulation.onEnd = { self.noteEnd(of: hosts[Int($0.slot)]) }
        self.changeLater(interval: interval)
        self.renewLater()
    }

    // MARK: Processes

    private func start(_ host: ServiceHost) {
        let (now, life) = (self.simulation.now, host.place.life)
        for drain in host.drains.sorted(by: { $0.scope.rawValue < $1.scope.rawValue }) { self.apply(.drain(drain), at: host) }
        guard let restart = host.restart, restart.endsAt > now, self.random.chance(0.5) else { return self.announceAll(at: host) }
        self.checker.count("late_announcements")
        self.simulation.schedule(at: now + self.random.below(restart.endsAt - now)) { simulation in
            guard host.place.life == life, !host.place.isFrozen else { return }
            self.announceAll(at: host)
            simulation.settle(host.place)
        }
    }

    private func announceAll(at host: ServiceHost) {
        guard host.place.isRunning, !host.hasAnnounced else { return }
        host.hasAnnounced = true
        let isInTime = self.simulation.now < host.restart?.endsAt ?? 0
        for id in Self.ids {
            if !isInTime { host.instances[id]?.offeredSince = nil }
            self.announce(id, at: host)
        }
        host.updateOffers(now: self.simulation.now)
    }

    /// The operator decides whether the node returns, and when.
    private func leave(_ host: ServiceHost) {
        guard let engine = host.place.engine, !host.place.isLeaving else { return }
        self.announceAll(at: host)
        host.restart = nil
        if self.random.chance(0.75) {
            let (now, grace) = (self.simulation.now, self.random.time(in: Self.graces))
            self.apply(.restart(grace: grace), at: host)
            host.restart = engine.participants(changedAfter: 0).first(where: \.isSelf).map {
                .init(
                    time: now,
                    endsAt: now + grace.positiveMicros,
                    life: host.place.life,
                    published: $0,
                    clockLeads: self.checker.clockLeads
                )
            }
            self.checker.count("announced_restarts")
        }
        self.simulation.leave(host.place)
    }

    private func noteEnd(of host: ServiceHost) {
        if host.restart?.life != host.place.life { host.restart = nil }
        (host.hasAnnounced, host.endedAt) = (false, self.simulation.now)
        host.updateOffers(now: self.simulation.now)
        for id in Self.ids { host.instances[id]?.expiresAt = .max }
    }

    // MARK: Changes

    private func changeLater(interval: Duration) {
        self.simulation.schedule(after: self.random.time(in: .zero...(interval * 2))) { simulation in
            guard self.isChanging else { return }
            self.changeLater(interval: interval)
            guard let host = self.random.pick(self.checker.hosts.filter(\.isActive)), let id = self.random.pick(Self.ids) else { return }
            host.updateOffers(now: simulation.now)
            self.change(id, at: host)
            host.updateOffers(now: simulation.now)
            simulation.settle(host.place)
        }
    }

    private func change(_ id: String, at host: ServiceHost) {
        self.checker.count("changes")
        switch (self.random.below(8), host.instances[id]) {
        case (0, let instance), (1, let instance):
            let targets = [
                ServiceDrain(.node), ServiceDrain(.service, name: ServiceHost.service(of: id)), ServiceDrain(.instance, name: id),
            ]
            var drain = targets[self.random.below(instance == nil ? 2 : 3)]
            drain.isDrained = self.random.chance(0.35)
            host.add(drain)
            self.apply(.drain(drain), at: host)
        case (2, let instance?):
            host.instances[id] = nil
            if instance.isTag { self.setTag(id, port: nil, at: host) } else { self.apply(.withdraw(id: id), at: host) }
            host.drains.removeAll { $0.scope == .instance && $0.name == id }
            self.apply(.drainOnly(ServiceDrain(.instance, name: id, isDrained: false)), at: host)
        case (4..., let instance?) where !instance.definition.checks.isEmpty:
            host.instances[id]?.definition.checks[0].health = self.randomHealth()
            host.instances[id]?.isRenewed = self.random.chance(0.7)
            self.report(id, at: host)
        default:
            host.instances[id] = self.randomInstance(id)
            self.announce(id, at: host)
        }
    }

    private func renewLater() {
        self.simulation.schedule(after: .seconds(1)) { simulation in
            self.renewLater()
            self.checker.checkIfSettled()
            for host in self.checker.hosts where host.place.isRunning && !host.place.isFrozen && !host.place.isLeaving {
                // It was frozen when its announcements were due.
                if simulation.now >= host.restart?.endsAt ?? 0 { self.announceAll(at: host) }
                host.updateOffers(now: simulation.now)
                for id in Self.ids where host.instances[id].map({ $0.isRenewed && $0.expiresAt != .max }) == true {
                    self.report(id, at: host)
                }
                host.updateOffers(now: simulation.now)
                simulation.settle(host.place)
            }
        }
    }

    private func randomHealth() -> ServiceInstance.Health {
        self.random.pick([.healthy, .healthy, .healthy, .healthy, .warning, .starting, .failing, .failing]) ?? .healthy
    }

    /// Each has a new port, so it inherits no state from the one that it replaces.
    private func randomInstance(_ id: String) -> ServiceHost.Instance {
        self.lastPort = self.lastPort % .max + 1
        var definition = ServiceDefinition(ServiceHost.service(of: id), port: self.lastPort, id: id)
        guard id != Self.ids.last else { return .init(definition: definition, isTag: true) }
        if id != definition.service || self.random.chance(0.2) {
            (definition.tags, definition.metadata, definition.weight) = (["v\(self.lastPort)"], ["id": id], 1 + self.lastPort % 5)
            if self.random.chance(0.4) { definition.address = "192.0.2.\(self.lastPort % 256)" }
        }
        if self.random.chance(0.7) {
            let timeToLive = self.random.chance(0.4) ? Duration.milliseconds(2_500) : nil
            definition.checks = [.init(id: "check", health: self.randomHealth(), timeToLive: timeToLive)]
        }
        return .init(definition: definition)
    }

    // MARK: Calls

    private func announce(_ id: String, at host: ServiceHost) {
        guard let instance = host.instances[id] else { return }
        guard !instance.isTag else { return self.setTag(id, port: instance.definition.port, at: host) }
        self.apply(.announce(instance.definition), at: host)
        host.renew(id, now: self.simulation.now)
    }

    private func report(_ id: String, at host: ServiceHost) {
        guard let check = host.instances[id]?.definition.checks.first else { return }
        self.apply(.report(id: id, check: check.id, health: check.health, output: ""), at: host)
        host.renew(id, now: self.simulation.now)
    }

    private func setTag(_ service: String, port: UInt16?, at host: ServiceHost) {
        self.call("tag \(service)=\(port ?? 0)", at: host) { engine, now in
            if let port { return try engine.setTag("service." + service, to: "\(port)", now: now) }
            // A drain renames the tag.
            for key in ["service." + service, "offline." + service]
            where engine.shownMember(host.place.name)?.tags[key] != nil {
                try engine.deleteTag(key, now: now)
            }
        }
    }

    private func apply(_ change: ServiceChange, at host: ServiceHost) {
        self.call("\(change)", at: host) { try $0.apply(change, now: $1) }
    }

    private func call(_ text: @autoclosure () -> String, at host: ServiceHost, _ body: (EngineHandle, UInt64) throws -> Void) {
        guard let engine = host.place.engine else { return }
        self.simulation.tell { "\(host.place.name) services: \(text())" }
        do {
            try body(engine, host.place.clock(self.simulation.now))
        } catch {
            self.checker.report("call", at: host.place, "\(error)")
        }
    }
}

extension FaultScenario {
    /// Adds service instances to a scenario with operations.
    package func withServices() -> FaultScenario {
        var random = SimulationRandom(seed: self.seed ^ 0xca7a_1065_ca7a_1065)
        var scenario = self
        scenario.serviceInterval = random.time(in: .milliseconds(50) ... .milliseconds(800))
        // Those checks expect that tags never change.
        scenario.operations.checks = []
        // The hosts of the instances cannot be saved in a snapshot.
        scenario.reverts = []
        return scenario
    }
}
