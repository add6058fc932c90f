// SPDX-License-Identifier: Apache-2.0
// Runs the checks of a node's own services, and keeps their tags up to date.

package import GoferBroke
package import GoferBrokeConfiguration
internal import Logging

/// Has a task only for each service that is being checked.
package final class ServiceMonitor: Sendable {
    /// What the checks of one service depend on. They start again when it changes.
    private struct Plan: Equatable {
        let settings: NodeConfiguration.Services
        let checks: [ServiceCheck]
        /// A reload reads the CA file again.
        let reloadCount: Int
    }

    private struct State {
        var table: ServiceTable
        var running: [String: (plan: Plan, task: Task<Void, Never>)] = [:]
        var reloadCount = 0
        var isLeaving = false
    }

    let node: GossipNode
    let runtime: any NodeRuntime
    private let environment: [String: String]
    private let state: Mutex<State>

    /// - Parameters:
    ///   - table: The node must have been opened with its tags.
    ///   - environment: The variables of `exec:` checks.
    package init(node: GossipNode, table: ServiceTable, environment: [String: String]) throws(GoferBrokeError) {
        (self.node, self.runtime) = (node, try node.requireRuntime(for: "check services"))
        (self.environment, self.state) = (environment, Mutex(State(table: table)))
        try self.validate(table.settings)
        self.runtime.beforeLeaving { [weak self] in await self?.withdraw() }
        self.state.withLock { self.schedule(&$0) }
    }

    package var table: ServiceTable { self.state.withLock { $0.table } }

    /// Applies a configuration that was read again. After an error the previous one stays in force.
    package func configure(_ configuration: NodeConfiguration) throws(GoferBrokeError) {
        try self.validate(configuration.services)
        self.state.withLock { $0.reloadCount += 1 }
        try self.change { $0.configure(configuration) }
    }

    /// Changes the table and the tags together, or neither.
    package func change(_ body: (inout ServiceTable) throws(GoferBrokeError) -> Void) throws(GoferBrokeError) {
        try self.state.withLock { state throws(GoferBrokeError) in
            guard !state.isLeaving else {
                throw GoferBrokeError(code: .closed, operation: "change services", reason: "the node is leaving")
            }
            let tags = self.ownTags
            state.table.adopt(tags: tags)
            var table = state.table
            try body(&table)
            try self.publish(table, replacing: state.table, present: tags)
            state.table = table
            self.schedule(&state)
        }
    }

    /// Stops the checks, and returns when their commands have ended.
    package func stop() async {
        let tasks = self.state.withLock { state in
            state.isLeaving = true
            defer { state.running = [:] }
            return state.running.values.map(\.task)
        }
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    private func withdraw() async {
        self.state.withLock { state in
            let tags = self.ownTags
            state.table.adopt(tags: tags)
            state.isLeaving = true
            // Only a copy is drained, because the next process must not find this drain in the data directory.
            var table = state.table
            // Handlers of the leave may read a tag that the user has set.
            for (name, entry) in table.entries where entry.origin != .tag { table.drain(name) }
            // The leave withdraws them in any case.
            try? self.publish(table, replacing: state.table, present: tags)
        }
        await self.stop()
    }

    // MARK: Tags

    private var ownTags: [String: String] { self.node.member(named: self.node.name)?.tags ?? [:] }

    private func publish(_ table: ServiceTable, replacing old: ServiceTable, present: [String: String]) throws(GoferBrokeError) {
        // A tag that someone else set stays as it is, unless this change concerns it.
        let names = Set(table.entries.keys).union(old.entries.keys).filter { name in
            let (new, old) = (table.entries[name], old.entries[name])
            return new?.origin != .tag || new?.health != old?.health || new?.port != old?.port
        }
        let wanted = table.tags.filter { ServiceInstance.service(ofTag: $0.key).map(names.contains) == true }
        let own = present.filter {
            ServiceInstance(node: "", host: nil, key: $0.key, value: $0.value).map { names.contains($0.service) } == true
        }
        if own != wanted { try self.node.changeTags(from: own, to: wanted) }
        for name in names.sorted() {
            let entry = table.entries[name]
            guard entry?.health != old.entries[name]?.health || entry?.port != old.entries[name]?.port else { continue }
            var metadata: Logger.Metadata = ["service": "\(name)"]
            if let entry { metadata["port"] = "\(entry.port)" }
            if let entry, entry.health == .failing { metadata["output"] = "\(entry.lastOutput)" }
            let level: Logger.Level = entry?.health == .failing ? .warning : .info
            self.node.logger.log(level: level, "service is \(entry?.health.rawValue ?? "removed")", metadata: metadata)
        }
    }

    // MARK: Checks

    private func validate(_ settings: NodeConfiguration.Services) throws(GoferBrokeError) {
        for check in settings.checks {
            _ = try CheckProbe(check, settings: settings, environment: self.environment, logger: self.node.logger)
        }
    }

    /// A drained service is not checked, because its server is expected to be down.
    private func schedule(_ state: inout State) {
        var plans: [String: Plan] = [:]
        for (name, entry) in state.table.entries where !entry.isDrained && entry.origin != .tag {
            var settings = state.table.settings
            (settings.ports, settings.checks) = ([name: entry.port], [])
            let checks = state.table.checks(of: name)
            if !checks.isEmpty { plans[name] = Plan(settings: settings, checks: checks, reloadCount: state.reloadCount) }
        }
        for (name, running) in state.running where plans[name] != running.plan {
            running.task.cancel()
            state.running[name] = nil
        }
        for (name, plan) in plans where state.running[name] == nil {
            state.running[name] = (plan, self.runtime.spawn { await self.check(name, plan) })
        }
    }

    private func check(_ name: String, _ plan: Plan) async {
        var probes: [CheckProbe] = []
        while !Task.isCancelled {
            let start = self.runtime.now
            do {
                if probes.isEmpty {
                    probes = try plan.checks.map { check throws(GoferBrokeError) in
                        try CheckProbe(check, settings: plan.settings, environment: self.environment, logger: self.node.logger)
                    }
                }
                self.record(await Self.run(probes), of: name)
            } catch {
                self.record(CheckResult(passed: false, output: "\(error)"), of: name)
            }
            try? await self.runtime.sleep(for: max(start + plan.settings.interval - self.runtime.now, .milliseconds(1)))
        }
    }

    /// All checks of a service must pass. The first that fails decides at once.
    private static func run(_ probes: [CheckProbe]) async -> CheckResult {
        await withTaskGroup(of: CheckResult.self) { group in
            for probe in probes { group.addTask { await probe.run() } }
            defer { group.cancelAll() }
            return await group.first { !$0.passed } ?? CheckResult(passed: true, output: "")
        }
    }

    private func record(_ result: CheckResult, of name: String) {
        self.state.withLock { state in
            // Tasks are cancelled under this lock, so a result from before a drain never counts after it.
            guard !Task.isCancelled, !state.isLeaving else { return }
            let tags = self.ownTags
            state.table.adopt(tags: tags)
            let old = state.table
            state.table.record(result, of: name)
            do {
                try self.publish(state.table, replacing: old, present: tags)
            } catch {
                // The next result tries again. Deleting needs no room, so a failing service is at least withdrawn.
                let offered = tags.filter { $0.key == ServiceInstance.offeredPrefix + name }
                if state.table.entries[name]?.health != .healthy { try? self.node.changeTags(from: offered, to: [:]) }
                self.runtime.report(
                    Problem.Code(rawValue: "service_unpublished"),
                    message: "cannot publish the health of a service",
                    detail: "\(name): \(error)",
                    advice: "delete tags that this node does not need",
                    quietTime: state.table.settings.interval * 2 + state.table.settings.timeout
                )
            }
        }
    }
}
