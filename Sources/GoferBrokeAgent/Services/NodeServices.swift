// SPDX-License-Identifier: Apache-2.0
// The services of `gofer node`: what its clients can do with them, and when that is stored.

package import GoferBroke
package import GoferBrokeConfiguration
internal import Logging

/// The functions that change something return notes for the operator.
package final class NodeServices: Sendable {
    /// What is read before the node opens.
    package struct Start {
        let configuration: NodeConfiguration
        let file: ServiceFile?
        /// Those to open the node with. The tags that offer services must wait for the stored drains.
        package var tags: [String: String] { ServiceTable.otherTags(self.configuration) }

        package init(_ configuration: NodeConfiguration) throws(ClientFailure) {
            self.file = configuration.dataDirectory.isEmpty ? nil : try ServiceFile(directory: configuration.dataDirectory)
            self.configuration = configuration
        }
    }

    /// Serializes the changes that depend on what they have read. Callers that wait hold no thread.
    actor Turns {
        func take<Value: Sendable, Failure>(_ body: @Sendable () throws(Failure) -> Value) throws(Failure) -> Value { try body() }
    }

    let turns = Turns()
    let node: GossipNode
    let runtime: any NodeRuntime
    let monitor: ServiceMonitor
    private let file: ServiceFile?

    /// The node must not have joined yet, so that no member sees it with the wrong services.
    package init(_ start: Start, on node: GossipNode, environment: [String: String]) throws(GoferBrokeError) {
        (self.node, self.runtime, self.file) = (node, try node.requireRuntime(for: "manage services"), start.file)
        let variables = ScriptEnvironment(node: node, inherited: environment).base
        self.monitor = try ServiceMonitor(node: node, configuration: start.configuration, file: start.file, environment: variables)
        try self.serveRequests()
        for rule in self.monitor.changes.rules where rule.isDrained {
            let name = rule.scope == .node ? "*" : rule.name
            node.logger.notice("service is still drained; end that with gofer services resume", metadata: ["service": "\(name)"])
        }
        self.storeLater()
    }

    /// Until this call, a start that fails leaves the previous process's state to the next attempt.
    package func confirmStart() {
        HandOver.delete(for: self.node)
    }

    package func configure(_ configuration: NodeConfiguration) throws(GoferBrokeError) {
        try self.monitor.configure(configuration)
        self.storeLater()
    }

    /// Lets the members keep the instances for the grace, and leaves their state to the next process. The node must leave next.
    package func handOver() {
        do {
            try self.monitor.handOver()
        } catch {
            self.node.logger.warning("cannot hand over the services to the next process", metadata: ["error": "\(error)"])
        }
    }

    package func stop() async {
        await self.monitor.stop()
    }

    /// The configured and the added ones, by id.
    package var registrations: [String: ServiceRegistration] { self.monitor.table.registrations }
    /// All instances of this node, with the latest output of their checks.
    package var instances: [ServiceInstance] { self.monitor.instances }

    /// Adds all or none, and replaces those with the same ids. It refuses commands.
    package func register(_ registrations: [ServiceRegistration]) async throws(GoferBrokeError) -> [String] {
        try await self.turns.take { () throws(GoferBrokeError) in try self.add(registrations) } + self.monitor.store()
    }

    /// The same within a turn, and without storing. See ``ServiceMonitor/add(_:states:)``.
    func add(_ registrations: [ServiceRegistration], states: [ServiceInstance] = []) throws(GoferBrokeError) -> [String] {
        let (table, before) = (self.monitor.table, Dictionary(self.instances.map { ($0.id, $0) }) { $1 })
        var notes = registrations.compactMap(ServiceTable.warning)
        for new in registrations {
            try new.validateAsAdded()
            if let instance = before[new.id] {
                guard table.added[new.id] ?? table.configured[new.id] != nil || instance.flags.contains(.tag) else {
                    let reason = "a program has announced an instance with this id; choose another --id"
                    throw GoferBrokeError(code: .invalidArgument, operation: "add \(new.id.quoted)", reason: reason)
                }
                let old =
                    table.added[new.id] ?? table.configured[new.id]
                    ?? ServiceRegistration(instance.service, port: instance.port, id: new.id)
                if old.text != new.text { notes.append("replaced \(old.text); to keep both, give each its own --id") }
                if old.checks != new.checks, !old.checks.isEmpty { notes.append("replaced the checks of \(new.id)") }
            }
            guard let configured = table.configured[new.id], configured != new else { continue }
            notes.append(Self.returns(configured.text))
            let targets = table.settings.checks.filter { $0.service == new.id.lowercased() }.map(\.target)
            guard configured.address == new.address || targets.allSatisfy({ $0.port == nil }) else {
                let reason = "its check would test the old address; change both in the node's configuration"
                throw GoferBrokeError(code: .invalidArgument, operation: "add \(new.id.quoted)", reason: reason)
            }
            for target in targets where configured.port != new.port {
                let effect = target.port == configured.port ? "now tests port \(new.port)" : "is unchanged"
                notes.append("the \(target.kind) check of \(new.id) \(effect)")
            }
        }
        try self.monitor.add(registrations, states: states)
        return notes
    }

    /// Takes some of ``instances``.
    package func deregister(_ instances: [ServiceInstance]) async throws(GoferBrokeError) -> [String] {
        let table = self.monitor.table
        let tagged = table.tags.compactMap(ServiceTable.instance).map { ServiceRegistration($0.service, port: $0.port) }
        let configured = instances.compactMap { instance in table.configured[instance.id] ?? tagged.first { $0.id == instance.id } }
        try await self.turns.take { () throws(GoferBrokeError) in try self.monitor.remove(instances) }
        return await configured.map { Self.returns($0.text) } + self.monitor.store()
    }

    /// Renews one TTL check of an instance, or all of them. Throws `notFound` if there is none.
    package func report(_ health: ServiceInstance.Health, of id: String, check: String?, output: String) throws(GoferBrokeError) {
        try self.monitor.report(health, of: id, check: check, output: output)
    }

    /// Begins or ends drains. It does not wait for other members.
    package func drain(_ rules: [ServiceDrain]) async throws(GoferBrokeError) -> [String] {
        try await self.turns.take { () throws(GoferBrokeError) in try self.monitor.changeDrains(rules.map { .drain($0) }) }
        return await self.monitor.store()
    }

    private static func returns(_ entry: String) -> String {
        "\(entry) is in the node's configuration, so it returns at the next start"
    }

    private func storeLater() {
        guard let file = self.file, file.changes != self.monitor.changes else { return }
        self.runtime.spawn { _ = await self.monitor.store() }
    }
}
