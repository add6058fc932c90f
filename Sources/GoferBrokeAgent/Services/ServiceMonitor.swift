// SPDX-License-Identifier: Apache-2.0
// Announces the instances of a ServiceTable, runs their checks, and logs their health.

internal import GoferBroke
internal import GoferBrokeConfiguration
internal import Logging

extension ServiceInstance {
    /// A drain with a reason is Consul's maintenance, during which the checks go on.
    var pausesChecks: Bool { self.health == .draining && self.output.isEmpty }
}

/// Has a task for each running check. It leaves alone the instances that others announce on this node, except to drain them.
final class ServiceMonitor: Sendable {
    private struct Announced {
        let registration: ServiceRegistration
        /// Nil while it is not checked.
        var tasks: [Task<Void, Never>]?
        /// The latest of each check that did not pass. The catalog has only the first, because later ones would cause gossip.
        var outputs: [String: String] = [:]
        /// The checks whose latest run in this process did not fail.
        var verified: Set<String> = []
        /// When each failing check that has a time limit removes the instance.
        var removalTimes: [String: Duration] = [:]
        /// It is announced again even if it has not changed.
        var needsRenewal = false
    }

    private struct State {
        var table: ServiceTable
        /// These two are by id.
        var announced: [String: Announced] = [:]
        var logged: [String: ServiceInstance] = [:]
        var changes = ServiceChanges()
        var expiryWatch: Task<Void, Never>?
        var isAwaitingRemovals = false
        /// The instance's id for each check's id in the Consul API. It is made on the first use after a change.
        var checkOwners: [String: String]?
        var isLeaving = false
    }

    private let node: GossipNode
    private let runtime: any NodeRuntime
    /// The variables of `exec:` checks.
    private let environment: [String: String]
    private let file: ServiceFile?
    private let state: Mutex<State>

    /// The node must not have joined yet.
    init(node: GossipNode, configuration: NodeConfiguration, file: ServiceFile?, environment: [String: String]) throws(GoferBrokeError) {
        try ServiceTable(configuration).validateFiles()
        let handOver = HandOver.read(for: node)
        let (changes, former) = (handOver?.changes ?? file?.changes ?? ServiceChanges(), handOver?.instances ?? [:])
        let table = ServiceTable(configuration, added: changes.registrations)
        (self.node, self.runtime) = (node, try node.requireRuntime(for: "check services"))
        (self.environment, self.file, self.state) = (environment, file, Mutex(State(table: table)))
        try self.change { state throws(GoferBrokeError) in
            for rule in changes.rules { try node.apply(.drain(rule)) }
            if !table.tags.isEmpty { try node.changeTags(from: [:], to: table.tags) }
            for (key, value) in handOver?.tags ?? [:] where (try? node.changeTags(from: [:], to: [key: value])) == nil {
                node.logger.warning("no room for a service tag of the previous process", metadata: ["tag": "\(key)"])
            }
            try self.announce(table, &state, former: former)
            node.adopt(handOver?.announced ?? [])
            let ids = Set(self.own().map(\.id))
            let gone = former.filter { !ids.contains($0.key) }
            for (id, instance) in gone {
                // The members keep it until the grace ends, unless this process has a record of it.
                var definition = ServiceDefinition(instance.service, port: max(instance.port, 1), id: id)
                definition.checks = [ServiceInstance.Check(id: "removed")]
                if (try? node.apply(.announce(definition))) != nil { try node.apply(.withdraw(id: id)) }
            }
            let names = handOver == nil ? changes.rules.map(\.name) : gone.flatMap { [$0.key, $0.value.service] }
            try self.forgetDrains(of: names.filter { changes.awaited?.contains($0) != true })
            state.changes.awaited = changes.awaited
            state.logged = Dictionary(self.own().map { ($0.id, $0) }) { $1 }
        }
        self.runtime.beforeLeaving { [weak self] in await self?.stop() }
    }

    var table: ServiceTable { self.state.withLock { $0.table } }
    var changes: ServiceChanges { self.state.withLock { $0.changes } }

    /// All instances of this node, with the latest output of those that fail or warn.
    var instances: [ServiceInstance] {
        let announced = self.state.withLock { $0.announced }
        return self.own().map { instance in
            var instance = instance
            if [.failing, .warning].contains(instance.health), let check = instance.checks.first(where: { $0.health == instance.health }) {
                instance.output = announced[instance.id]?.outputs[check.id] ?? instance.output
            }
            return instance
        }
    }

    /// The instances with a probe that has not run in this process, or failed its latest run. They may be offered all the same.
    var unverified: [ServiceInstance] {
        let announced = self.state.withLock { $0.announced }
        return self.own().filter { instance in
            instance.checks.contains { $0.timeToLive == nil && announced[instance.id]?.verified.contains($0.id) == false }
        }
    }

    /// The states in the result may be a second old.
    func check(consulID: String) -> (instance: ServiceInstance, check: ServiceInstance.Check)? {
        self.state.withLock { state in
            if state.checkOwners == nil {
                let pairs = state.logged.values.flatMap { instance in instance.checks.map { (instance.consulID(of: $0), instance.id) } }
                state.checkOwners = Dictionary(pairs) { $1 }
            }
            guard let id = state.checkOwners?[consulID], let instance = state.logged[id] else { return nil }
            return instance.checks.first { instance.consulID(of: $0) == consulID }.map { (instance, $0) }
        }
    }

    private func own(service: String? = nil, id: String? = nil) -> [ServiceInstance] {
        (try? self.node.instances(on: self.node.name, of: service, id: id)) ?? []
    }

    // MARK: Changes

    /// Applies a configuration that was read again. After an error the previous one stays in force.
    func configure(_ configuration: NodeConfiguration) throws(GoferBrokeError) {
        try self.change { state throws(GoferBrokeError) in
            var table = state.table
            table.configure(configuration)
            try table.validateFiles()
            try self.replaceTable(with: table, &state, former: Dictionary(self.own().map { ($0.id, HandOver.Instance($0)) }) { $1 })
            // They start again with the new settings, and read the CA file again.
            for id in Array(state.announced.keys) { Self.cancelChecks(of: id, &state) }
        }
    }

    /// Adds all or none. The instances in `states` begin their TTLs again, and have the first states of their new checks.
    func add(_ registrations: [ServiceRegistration], states: [ServiceInstance]) throws(GoferBrokeError) {
        try self.change { state throws(GoferBrokeError) in
            var table = state.table
            for registration in registrations { table.add(registration) }
            for instance in states { state.announced[instance.id]?.needsRenewal = true }
            try self.replaceTable(with: table, &state, former: Dictionary(states.map { ($0.id, HandOver.Instance($0)) }) { $1 })
        }
    }

    /// A program that deregisters at each restart must not end an operator's drain, so it passes `keepsDrains`.
    func remove(_ instances: [ServiceInstance], keepsDrains: Bool = false) throws(GoferBrokeError) {
        try self.change { state throws(GoferBrokeError) in
            let before = keepsDrains ? state.changes.rules.filter { $0.isDrained && $0.reason.isEmpty } : []
            var table = state.table
            for instance in instances {
                guard state.announced[instance.id] != nil || instance.flags.contains(.tag) else {
                    let reason = "a program has announced it; drain it, or stop that program"
                    throw GoferBrokeError(code: .invalidArgument, operation: "remove \(instance.id.quoted)", reason: reason)
                }
                table.remove(instance.id)
            }
            try self.replaceTable(with: table, &state)
            try self.deleteTags(of: instances.map(\.id))
            for rule in Set(before).subtracting(try self.node.serviceDrains()) {
                try self.node.apply(.drainOnly(rule))
                state.changes.awaited = (state.changes.awaited ?? []) + [rule.name]
            }
        }
    }

    func changeDrains(_ changes: [ServiceChange]) throws(GoferBrokeError) {
        try self.change { _ throws(GoferBrokeError) in
            for change in changes { try self.node.apply(change) }
        }
    }

    /// Only for TTL checks, because a client must not overrule a probe.
    func report(_ health: ServiceInstance.Health, of id: String, check: String?, output: String) throws(GoferBrokeError) {
        try self.state.withLock { state throws(GoferBrokeError) in
            try Self.requireRunning(state)
            let found = (state.announced[id] ?? state.announced[id.lowercased()])?.registration
            guard let found, found.definition.checks.contains(where: { $0.timeToLive != nil && (check ?? $0.id) == $0.id }) else {
                let reason = found == nil ? "this node has no instance with that id" : "it has no such TTL check"
                throw GoferBrokeError(code: .notFound, operation: "report the health of \(id.quoted)", reason: reason)
            }
            // During a drain, a pass may come from the process that is about to be replaced.
            let health = health.isOffered && state.logged[found.id]?.pausesChecks == true ? .starting : health
            try self.node.apply(.report(id: found.id, check: check, health: health, output: output))
            // Most reports change nothing, and a listing costs as much as the service has instances.
            guard state.logged[found.id]?.checks.first(where: { $0.id == check })?.health != health else { return }
            self.log(self.own(service: found.service, id: found.id), &state)
        }
    }

    /// Returns a note if that failed. A full disk must not prevent a drain.
    func store() async -> [String] {
        do {
            try await self.file?.write { self.changes }
            return []
        } catch {
            self.node.logger.error("cannot store the changes of services", metadata: ["error": "\(error)"])
            return ["the change lasts only until the node restarts, because it could not be stored: \(error)"]
        }
    }

    /// Announces a restart. Nothing can be changed afterwards.
    func handOver() throws {
        try self.state.withLock { state in
            try Self.requireRunning(state)
            let (grace, own) = (state.table.settings.restartGrace, self.own())
            guard grace > .zero else { return }
            let deadline = CoreClock.nanoseconds + UInt64(Quantity.microseconds(grace)) * 1_000
            try self.node.apply(.restart(grace: grace))
            state.isLeaving = true
            let announced = self.node.announcedByClients
            guard !own.isEmpty || !announced.isEmpty || state.changes != ServiceChanges() else { return }
            let configured = state.table.tags.compactMap(ServiceTable.instance)
            let ofClients = own.filter { instance in !configured.contains { $0.id == instance.id && $0.port == instance.port } }
            let known = own.filter { state.announced[$0.id] != nil || $0.flags.contains(.tag) }.map { ($0.id, HandOver.Instance($0)) }
            let tags = self.tags(of: ofClients)
            try HandOver(changes: state.changes, instances: Dictionary(known) { $1 }, tags: tags, deadline: deadline, announced: announced)
                .write(for: self.node)
        }
    }

    /// Stops the checks, and returns when their commands have ended.
    func stop() async {
        let tasks = self.state.withLock { state in
            state.isLeaving = true
            state.expiryWatch?.cancel()
            return state.announced.values.flatMap { $0.tasks ?? [] }
        }
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    private static func requireRunning(_ state: State) throws(GoferBrokeError) {
        if state.isLeaving { throw GoferBrokeError(code: .closed, operation: "change services", reason: "the node is leaving") }
    }

    /// Runs `body`, and then brings the checks, the log and `changes` in line with the catalog.
    private func change(_ body: (inout State) throws(GoferBrokeError) -> Void) throws(GoferBrokeError) {
        try self.state.withLock { state throws(GoferBrokeError) in
            try Self.requireRunning(state)
            var failure: GoferBrokeError?
            do throws(GoferBrokeError) { try body(&state) } catch { failure = error }
            let own = self.own()
            for instance in own { try self.schedule(instance, &state) }
            for id in Set(state.logged.keys).subtracting(own.map(\.id)).sorted() {
                self.node.logger.info("service is removed", metadata: state.logged.removeValue(forKey: id).map(Self.metadata))
            }
            self.log(own, &state)
            state.checkOwners = nil
            let drained = own.filter { $0.health == .draining }.map(\.service)
            let ofClients = own.filter { state.announced[$0.id] == nil && !$0.flags.contains(.tag) }.flatMap { [$0.id, $0.service] }
            let names = Set(ofClients + (state.changes.awaited ?? []))
            state.changes = ServiceChanges(Array(state.table.added.values), rules: try self.node.serviceDrains(), drainedServices: drained)
            let awaited = state.changes.rules.map(\.name).filter(names.contains)
            state.changes.awaited = awaited.isEmpty ? nil : awaited
            if let failure { throw failure }
        }
    }

    // MARK: The catalog

    private func replaceTable(with table: ServiceTable, _ state: inout State, former: [String: HandOver.Instance] = [:])
        throws(GoferBrokeError)
    {
        let (old, names) = (state.table, state.announced.flatMap { [$0.key, $0.value.registration.service] })
        do throws(GoferBrokeError) {
            try self.announce(table, &state, former: former)
            if old.tags != table.tags {
                try self.node.changeTags(from: old.tags, to: table.tags)
                // The tag of a drained service has another key.
                let kept = table.tags.compactMap(ServiceTable.instance).map(\.id)
                try self.deleteTags(of: old.tags.compactMap(ServiceTable.instance).map(\.id).filter { !kept.contains($0) })
            }
        } catch {
            try? self.announce(old, &state, former: former)
            throw error
        }
        state.table = table
        try self.forgetDrains(of: names)
    }

    private func announce(_ table: ServiceTable, _ state: inout State, former: [String: HandOver.Instance]) throws(GoferBrokeError) {
        let wanted = table.registrations
        guard wanted.count <= ServiceInstance.countMax else {
            let reason = "a node may have at most \(ServiceInstance.countMax) instances, and this one would have \(wanted.count)"
            throw GoferBrokeError(code: .invalidArgument, operation: "change services", reason: reason)
        }
        var unwanted = state.announced.keys.filter { wanted[$0] == nil }
        func withdraw(_ id: String, _ state: inout State) throws(GoferBrokeError) {
            try self.node.apply(.withdraw(id: id))
            Self.cancelChecks(of: id, &state)
            state.announced[id] = nil
        }
        // New instances come first while there is room, so that a service whose ids change has no gap.
        let due = wanted.values.filter { new in state.announced[new.id].map { $0.needsRenewal || $0.registration != new } ?? true }
        for new in due.sorted(by: { $0.id < $1.id }) {
            if state.announced.count == ServiceInstance.countMax, let id = unwanted.popLast() { try withdraw(id, &state) }
            var definition = new.definition
            former[new.id]?.pass(to: &definition)
            try self.node.apply(.announce(definition))
            Self.cancelChecks(of: new.id, &state)
            state.announced[new.id] = Announced(registration: new)
        }
        for id in unwanted { try withdraw(id, &state) }
    }

    /// The tags that are the only description of these instances.
    private func tags(of instances: [ServiceInstance]) -> [String: String] {
        let ids = instances.filter { $0.flags.contains(.tag) }.map(\.id)
        return self.node.member(named: self.node.name)?.tags.filter { ids.contains(ServiceTable.instance(ofTag: $0)?.id ?? "") } ?? [:]
    }

    private func deleteTags(of ids: [String]) throws(GoferBrokeError) {
        let tags = self.tags(of: self.own().filter { ids.contains($0.id) })
        if !tags.isEmpty { try self.node.changeTags(from: tags, to: [:]) }
        try self.forgetDrains(of: ids)
    }

    /// A service or instance that is gone must not be drained when it returns one day.
    private func forgetDrains(of names: [String]) throws(GoferBrokeError) {
        let names = Set(names)
        let rules = try self.node.serviceDrains().filter { $0.scope != .node && names.contains($0.name) }
        let own = rules.isEmpty ? [] : self.own()
        for rule in rules where !own.contains(where: { rule.name == (rule.scope == .service ? $0.service : $0.id) }) {
            try self.node.apply(.drainOnly(ServiceDrain(rule.scope, name: rule.name, isDrained: false)))
        }
    }

    // MARK: The log

    private static func metadata(of instance: ServiceInstance) -> Logger.Metadata {
        var metadata: Logger.Metadata = ["service": "\(instance.service)", "port": "\(instance.port)"]
        if instance.id != instance.service { metadata["id"] = "\(instance.id)" }
        return metadata
    }

    private func log(_ instances: [ServiceInstance], _ state: inout State, output: String? = nil) {
        for instance in instances {
            self.planRemoval(of: instance, &state)
            let old = state.logged.updateValue(instance, forKey: instance.id)
            guard old?.health != instance.health || old?.port != instance.port else { continue }
            var metadata = Self.metadata(of: instance)
            let isBad = instance.health == .failing || instance.health == .warning
            if isBad { metadata["output"] = "\(output ?? instance.output)" }
            self.node.logger.log(level: isBad ? .warning : .info, "service is \(instance.health)", metadata: metadata)
        }
    }

    /// The core ends a TTL by itself. The pause bounds the work in a busy cluster.
    private func logExpiries() async {
        let feed = self.node.catalog.changes()
        while await feed?.next() != nil, (try? await self.runtime.sleep(for: .seconds(1))) != nil {
            self.state.withLock { self.log(self.own(), &$0) }
        }
    }

    // MARK: Removal after a long failure

    private func planRemoval(of instance: ServiceInstance, _ state: inout State) {
        for (given, check) in zip(state.announced[instance.id]?.registration.checks ?? [], instance.checks) {
            guard let limit = given.removalMilliseconds else { continue }
            let time = state.announced[instance.id]?.removalTimes[check.id] ?? self.runtime.now + .milliseconds(limit)
            // The end of a drain resets the checks after they were listed.
            let isFailing = check.health == .failing && !instance.pausesChecks && state.logged[instance.id]?.pausesChecks != true
            state.announced[instance.id]?.removalTimes[check.id] = isFailing ? time : nil
            guard isFailing, !state.isAwaitingRemovals else { continue }
            state.isAwaitingRemovals = true
            self.runtime.spawn { await self.removeWhenDue() }
        }
    }

    /// One task removes all that are due together, because each change reads every instance.
    private func removeWhenDue() async {
        while (try? await self.runtime.sleep(for: .milliseconds(250))) != nil {
            let next = self.state.withLock { state in
                let next = state.isLeaving ? nil : state.announced.values.flatMap(\.removalTimes.values).min()
                state.isAwaitingRemovals = next != nil
                return next
            }
            guard let next else { return }
            let now = self.runtime.now
            guard next <= now else { continue }
            // After an error they are still due in the next round.
            try? self.change { state throws(GoferBrokeError) in
                let ids = state.announced.filter { $0.value.removalTimes.values.contains { $0 <= now } }.keys.sorted()
                var table = state.table
                for id in ids { table.remove(id) }
                try self.replaceTable(with: table, &state)
                for id in ids {
                    self.node.logger.notice("service failed for its DeregisterCriticalServiceAfter", metadata: ["id": "\(id)"])
                }
            }
            _ = await self.store()
        }
    }

    // MARK: Checks

    private static func cancelChecks(of id: String, _ state: inout State) {
        for task in state.announced[id]?.tasks ?? [] { task.cancel() }
        state.announced[id]?.tasks = nil
    }

    /// A drained instance is not checked, because its server is expected to be down. Afterwards it must pass again.
    private func schedule(_ instance: ServiceInstance, _ state: inout State) throws(GoferBrokeError) {
        guard let announced = state.announced[instance.id], !instance.checks.isEmpty else { return }
        let (registration, settings) = (announced.registration, state.table.settings)
        let probes = zip(registration.checks, instance.checks).filter { $1.timeToLive == nil }
        if probes.count < registration.checks.count, state.expiryWatch == nil {
            state.expiryWatch = self.runtime.spawn { await self.logExpiries() }
        }
        let isDrained = instance.pausesChecks
        // At the end of a drain, the report begins the start-up grace again.
        for check in instance.checks where isDrained ? check.health != .starting : state.logged[instance.id]?.pausesChecks == true {
            try self.node.apply(.report(id: instance.id, check: check.id, health: .starting, output: ""))
        }
        if isDrained {
            Self.cancelChecks(of: instance.id, &state)
        } else if announced.tasks == nil {
            state.announced[instance.id]?.tasks = probes.map { check, listed in
                self.runtime.spawn { await self.run(check, id: listed.id, of: registration, settings: settings.applying(check)) }
            }
        }
    }

    private func run(_ check: ServiceRegistration.Check, id: String, of instance: ServiceRegistration, settings: NodeConfiguration.Services)
        async
    {
        var streak = CheckStreak(failures: settings.failures, successes: settings.successes)
        var prepared: CheckProbe?
        let networks = check.isFromClient == true ? self.node.nodeConfiguration.consul.checkNetworks : nil
        while !Task.isCancelled {
            let start = self.runtime.now
            let result: CheckResult
            do {
                let probe =
                    try prepared
                    ?? CheckProbe(
                        check,
                        of: instance,
                        settings: settings,
                        networks: networks,
                        environment: self.environment,
                        logger: self.node.logger
                    )
                prepared = probe
                result = await probe.run()
            } catch {
                result = CheckResult(passed: false, output: "\(error)")
            }
            let warns = result.status != nil && result.status == check.warningStatus
            let health: ServiceInstance.Health = warns ? .warning : result.passed ? .healthy : .failing
            self.state.withLock { state in
                guard !Task.isCancelled else { return }
                state.announced[instance.id]?.verified.remove(id)
                if health.isOffered { state.announced[instance.id]?.verified.insert(id) }
            }
            if streak.add(health) { self.record(health, output: health == .healthy ? nil : result.output, check: id, of: instance) }
            try? await self.runtime.sleep(for: max(start + settings.interval - self.runtime.now, .milliseconds(1)))
        }
    }

    private func record(_ health: ServiceInstance.Health, output: String?, check: String, of instance: ServiceRegistration) {
        self.state.withLock { state in
            // Tasks are cancelled under this lock, so a result from before a drain never counts after it.
            guard !Task.isCancelled, !state.isLeaving else { return }
            state.announced[instance.id]?.outputs[check] = output
            guard state.logged[instance.id]?.checks.first(where: { $0.id == check })?.health != health else { return }
            do throws(GoferBrokeError) {
                try self.node.apply(.report(id: instance.id, check: check, health: health, output: output ?? ""))
                self.log(self.own(service: instance.service, id: instance.id), &state, output: output)
            } catch {
                guard error.code != .closed else { return }
                self.runtime.report(
                    Problem.Code(rawValue: "service_unpublished"),
                    message: "cannot publish the health of a service",
                    detail: "\(instance.id): \(error)",
                    advice: "the next check tries again; see whether the node is overloaded or out of memory",
                    quietTime: state.table.settings.interval * 2 + state.table.settings.timeout
                )
            }
        }
    }
}
