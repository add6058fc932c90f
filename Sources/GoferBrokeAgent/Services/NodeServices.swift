// SPDX-License-Identifier: Apache-2.0
// The services of `gofer node`, and the request through which `gofer services` changes them.

package import GoferBroke
package import GoferBrokeConfiguration
internal import Logging

/// No request carries a check: those come from the configuration alone.
package final class NodeServices: Sendable {
    /// What a node needs before it opens, so that the other members never see it with the wrong services.
    package struct Start {
        let file: ServiceFile?
        let table: ServiceTable
        package let tags: [String: String]

        package init(_ configuration: NodeConfiguration) throws(ClientFailure) {
            self.file = configuration.dataDirectory.isEmpty ? nil : try ServiceFile(directory: configuration.dataDirectory)
            self.table = ServiceTable(configuration, changes: self.file?.changes ?? ServiceChanges())
            self.tags = ServiceTable.otherTags(configuration).merging(self.table.tags) { $1 }
            guard self.tags.count <= TagList.countMax else {
                let counts = "\(self.table.entries.count) services and \(self.tags.count - self.table.entries.count) tags"
                throw ClientFailure(.configuration, "each service is a tag, and \(counts) exceed \(TagList.countMax) tags")
            }
        }
    }

    /// The host fact of a member that serves DNS.
    private static let dnsFact: DeltaLabel = "serves_dns"
    private static let confirmationTime = Duration.seconds(3)
    private static let firstCheckTime = Duration.seconds(5)
    /// With outputs of about 1 KiB, the answer stays far below the size of a value.
    private static let outputCountMax = 100

    private let node: GossipNode
    private let runtime: any NodeRuntime
    private let monitor: ServiceMonitor
    private let file: ServiceFile?

    package init(_ start: Start, on node: GossipNode, environment: [String: String]) throws(GoferBrokeError) {
        (self.node, self.runtime, self.file) = (node, try node.requireRuntime(for: "manage services"), start.file)
        let variables = ScriptEnvironment(node: node, inherited: environment).base
        self.monitor = try ServiceMonitor(node: node, table: start.table, environment: variables)
        if node.nodeConfiguration.dns.port != nil { try node.setFact(Self.dnsFact, to: "true") }
        try node.serve(ServiceRequest.key) { payload, sender in
            // A failure travels as an answer, because an error of a handler would lose its code.
            do {
                return try await ClientJSON.encode(self.answer(ClientJSON.decode(ServiceRequest.self, from: payload), from: sender))
            } catch let error as GoferBrokeError {
                return try ClientJSON.encode(ClientFailure(error))
            } catch let failure as ClientFailure {
                return try ClientJSON.encode(failure)
            }
        }
        for name in start.table.changes.drained {
            node.logger.notice("service is still drained; end that with gofer services resume", metadata: ["service": "\(name)"])
        }
        self.storeLater()
    }

    /// Refuses a check of an unknown service, which is probably a misspelling that would leave the real one unchecked.
    package static func validate(_ configuration: NodeConfiguration) throws(ClientFailure) {
        let ports = ServiceTable.ports(configuration)
        guard let name = configuration.services.checks.map(\.service).first(where: { ports[$0] == nil }) else { return }
        let message = "there is a check for \(name.quoted), but no such service; correct the name, or add the service"
        throw ClientFailure(.configuration, message)
    }

    package func configure(_ configuration: NodeConfiguration) throws(GoferBrokeError) {
        try self.monitor.configure(configuration)
        self.storeLater()
    }

    package func stop() async {
        await self.monitor.stop()
    }

    /// A service that has left the configuration must not be drained when it returns one day.
    private func storeLater() {
        guard let file = self.file, file.changes != self.monitor.table.changes else { return }
        self.runtime.spawn { _ = await self.store() }
    }

    /// Returns a note if that failed. A full disk must not prevent a drain.
    private func store() async -> String? {
        do {
            try await self.file?.write { self.monitor.table.changes }
            return nil
        } catch {
            self.node.logger.error("cannot store the changes of services", metadata: ["error": "\(error)"])
            return "the change lasts only until the node restarts, because it could not be stored: \(error)"
        }
    }

    private func answer(_ request: ServiceRequest, from sender: CallSender) async throws -> ServiceAnswer {
        switch request.op {
        case .output:
            return ServiceAnswer(services: self.own(request.names).filter { $0.output != nil })
        case .confirm:
            while self.node.member(named: sender.name)?.services.contains(where: {
                $0.health == .healthy && request.names.contains($0.service)
            }) == true {
                try await self.runtime.sleep(for: .milliseconds(20))
            }
            return ServiceAnswer()
        case _ where !sender.name.utf8.elementsEqual(self.node.name.utf8) || sender.isQuery:
            throw ClientFailure(.forbidden, "only this node's own clients can change its services")
        case .outputs:
            return try await self.outputs(of: request.names)
        case .add, .remove, .drain, .resume:
            return try await self.change(request)
        }
    }

    private func change(_ request: ServiceRequest) async throws -> ServiceAnswer {
        let ports = try? ServiceName.parse(request.ports.map { "\($0.key)=\($0.value)" })
        guard let ports else { throw ClientFailure(.badRequest, "expected up to \(TagList.countMax) service names with their ports") }
        var names = request.op == .add ? Array(ports.keys) : request.names
        var notes: [String] = []
        try self.monitor.change { table throws(GoferBrokeError) in
            if names.isEmpty, request.op != .remove { names = Array(table.entries.keys) }
            let known = table.entries.isEmpty ? "it has none" : "it has \(table.entries.keys.sorted().joined(separator: ", "))"
            for name in Set(names).sorted() {
                guard table.entries[name] != nil || ports[name] != nil else {
                    let reason = "node \(self.node.name.quoted) has no such service; \(known)"
                    throw GoferBrokeError(code: .notFound, operation: "\(request.op) \(name.quoted)", reason: reason)
                }
                if let port = table.settings.ports[name], request.op == .remove || (request.op == .add && ports[name] != port) {
                    notes.append("\(name)=\(port) is in the node's configuration, so it returns at the next start")
                }
                switch request.op {
                case .remove: table.remove(name)
                case .drain: table.drain(name)
                case .resume: table.resume(name)
                default: if let port = ports[name] { table.add(name, port: port) }
                }
            }
        }
        guard !names.isEmpty else { return ServiceAnswer(notes: ["node \(self.node.name.quoted) has no services"]) }
        if let note = await self.store() { notes.append(note) }
        if request.op == .drain || request.op == .remove {
            notes += try await self.awaitDNSServers(names)
        } else {
            let deadline = self.runtime.now + Self.firstCheckTime
            while self.runtime.now < deadline, names.contains(where: { self.monitor.table.entries[$0]?.health == .starting }) {
                try await self.runtime.sleep(for: .milliseconds(20))
            }
        }
        return ServiceAnswer(services: self.own(names), notes: notes.isEmpty ? nil : notes)
    }

    /// This node's instances, with the latest output of those that fail.
    private func own(_ names: [String]) -> [ServiceAnswer.Instance] {
        let (instances, table) = (self.node.member(named: self.node.name)?.services ?? [], self.monitor.table)
        return instances.filter { names.isEmpty || names.contains($0.service) }.map { instance in
            var instance = instance
            if instance.health == .failing, let entry = table.entries[instance.service] { instance.output = entry.lastOutput }
            return ServiceAnswer.Instance(instance)
        }
    }

    /// Only those members are asked, because others might run a catch-all script for the query.
    private func awaitDNSServers(_ names: [String]) async throws -> [String] {
        let servers = self.node.members(matching: .live).map(\.name).filter { self.node.fact(Self.dnsFact, of: $0) != nil }
        let answers = try await self.ask(servers, ServiceRequest(op: .confirm, names: names), timeout: Self.confirmationTime)
        let silent = servers.filter { answers[$0] == nil && self.node.member(named: $0).map(MemberFilter.live.matches) == true }
        guard !silent.isEmpty else { return [] }
        return ["these members have not confirmed, so their DNS may still list it: \(silent.prefix(10).joined(separator: ", "))"]
    }

    private func outputs(of names: [String]) async throws -> ServiceAnswer {
        let failing = self.node.services().filter { $0.health == .failing && (names.isEmpty || names.contains($0.service)) }
        let members = failing.prefix(Self.outputCountMax).map(\.node)
        let answers = try await self.ask(members, ServiceRequest(op: .output, names: names), timeout: .seconds(1))
        let instances = answers.flatMap { member, answer in answer.services.filter { $0.node == member } }
        return ServiceAnswer(services: Array(instances.prefix(Self.outputCountMax)))
    }

    /// The answers by member, without those that failed.
    private func ask(_ members: [String], _ request: ServiceRequest, timeout: Duration) async throws -> [String: ServiceAnswer] {
        var answers: [String: ServiceAnswer] = [:]
        let filter = MemberFilter(names: Set(members))
        for try await answer in try self.node.query(ServiceRequest.key, ClientJSON.encode(request), to: filter, timeout: timeout) {
            answers[answer.member] = try? ClientJSON.decode(ServiceAnswer.self, from: answer.result.get())
        }
        return answers
    }
}
