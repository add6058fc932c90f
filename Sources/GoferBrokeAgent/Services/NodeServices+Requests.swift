// SPDX-License-Identifier: Apache-2.0
// Answers `gofer services`.

internal import GoferBroke
internal import GoferBrokeConfiguration

extension NodeServices {
    private static let firstCheckTime = Duration.seconds(5)

    func serveRequests() throws(GoferBrokeError) {
        if !self.node.nodeConfiguration.dns.endpoints.isEmpty { try self.node.setFact(Self.dnsFact, to: "true") }
        try self.node.serve(ServiceRequest.key) { payload, sender in
            // A failure travels as an answer, because an error of a handler would lose its code.
            do {
                return try await ClientJSON.encode(self.answer(ClientJSON.decode(ServiceRequest.self, from: payload), from: sender))
            } catch let error as GoferBrokeError {
                return try ClientJSON.encode(ClientFailure(error))
            } catch let failure as ClientFailure {
                return try ClientJSON.encode(failure)
            }
        }
        // The core would take a drain from any member, and would not store it.
        try self.node.serve(RequestKey<[UInt8], [UInt8]>(ServiceInstance.drainTopic)) { payload, sender in
            let words = payload.split(separator: 0x20, maxSplits: 1, omittingEmptySubsequences: false).map {
                String(decoding: $0, as: UTF8.self)
            }
            guard let op = [ServiceRequest.Operation.drain, .resume].first(where: { $0.rawValue == words.first }) else {
                throw ClientFailure(.badRequest, "expected drain or resume, and optionally a name")
            }
            _ = try await self.answer(ServiceRequest(op: op, names: Array(words.dropFirst())), from: sender)
            return []
        }
    }

    private func answer(_ request: ServiceRequest, from sender: CallSender) async throws -> ServiceAnswer {
        let names = request.names
        switch request.op {
        case .output:
            return try await self.ownOutputs(of: names)
        case .confirm:
            return try await self.confirm(request, of: request.member ?? sender.name)
        case _ where !sender.name.utf8.elementsEqual(self.node.name.utf8) || sender.isQuery:
            throw ClientFailure(.forbidden, "only this node's own clients can change its services")
        case .outputs:
            return try await self.outputs(of: names)
        case .unverified:
            let all = try await self.instances.read { logic throws(GoferBrokeError) in try logic.unverified(of: nil) }
            return ServiceAnswer(showing: all.filter { names.contains($0.service) })
        case .add, .register:
            return try await self.add(request)
        case .report:
            guard let given = request.report, let id = names.first else { throw ClientFailure(.badRequest, "expected an id and a report") }
            let report = HealthReport(ServiceInstance.Health(rawValue: given.health), output: given.output)
            try await self.instances.perform(.command(.report(report, id: id, check: given.check)))
            return ServiceAnswer()
        case .remove:
            return try await self.remove(names)
        case .drain, .resume:
            return try await self.changeDrains(of: names, isDrain: request.op == .drain)
        case .awaitDrain, .awaitResume:
            return try await self.awaitChange(request, of: request.member ?? sender.name)
        }
    }

    private func change(_ command: InstanceRequest.Command) async throws -> (chosen: [ServiceInstance], notes: [String]) {
        let outcome = try await self.instances.perform(.command(command))
        var notes = outcome.notes.map(Self.text)
        if let failure = await self.store() { notes.append(failure.message) }
        return (outcome.instances, notes)
    }

    private static func text(of note: InstanceOutcome.Note) -> String {
        switch note {
        case .replaced(let old): "replaced \(old.text); to keep both, give each its own --id"
        case .replacedChecks(let id): "replaced the checks of \(id)"
        case .returnsAtNextStart(let entry): "\(entry.text) is in the node's configuration, so it returns at the next start"
        case .checkFollows(let kind, let id, let port): "the \(kind) check of \(id) now tests port \(port)"
        case .checkStays(let kind, let id): "the \(kind) check of \(id) is unchanged"
        }
    }

    private func add(_ request: ServiceRequest) async throws -> ServiceAnswer {
        let simple = request.ports.map { ServiceRegistration($0.key, port: $0.value) }
        let all = simple + (request.instances ?? [])
        guard simple.allSatisfy(\.isSimple), all.allSatisfy({ $0.checks.allSatisfy { $0.target.kind == "ttl" } }) else {
            throw ClientFailure(.badRequest, "expected service names with their ports, and only TTL checks")
        }
        var notes = all.compactMap(ConfiguredServices.warning)
        notes += try await self.change(.add(all)).notes
        let added = try await self.awaitFirstChecks(of: all.map { InstanceID($0.id) })
        notes += added.filter { $0.health == .draining }.map { "\($0.id) is drained; end that with gofer services resume" }
        return ServiceAnswer(showing: added, notes: notes)
    }

    private func remove(_ names: [String]) async throws -> ServiceAnswer {
        var (removed, notes) = try await self.change(.remove(names: names))
        if removed.count > names.count {
            notes.insert("removed \(removed.count) instances: \(ServiceInstance.shortList(removed.map(\.id)))", at: 0)
        }
        return ServiceAnswer(showing: [], notes: notes, unconfirmed: try await self.awaitDNSServers(removed))
    }

    private func changeDrains(of names: [String], isDrain: Bool) async throws -> ServiceAnswer {
        var (chosen, notes) = try await self.change(isDrain ? .drain(names: names) : .resume(names: names))
        if chosen.isEmpty, names.isEmpty {
            notes.append("node \(self.node.name.quoted) has no services" + (isDrain ? "; later ones will be drained" : ""))
        }
        let unconfirmed = isDrain ? try await self.awaitDNSServers(chosen, services: names.map { $0.lowercased() }) : []
        return ServiceAnswer(showing: try await self.awaitFirstChecks(of: chosen.map(\.key)), notes: notes, unconfirmed: unconfirmed)
    }

    /// It does not wait for a TTL check, which the caller may be about to report.
    private func awaitFirstChecks(of ids: [InstanceID]) async throws -> [ServiceInstance] {
        let instances = try await self.poll(for: Self.firstCheckTime) {
            try await self.instances.read { logic in Set(ids).compactMap(logic.instance) }
        } untilAll: { instance in
            instance.health != .starting || !instance.checks.contains { $0.health == .starting && $0.timeToLive == nil }
        }
        return instances.sorted { ($0.service, $0.key) < ($1.service, $1.key) }
    }

    /// Returns the last list, also if the time is over. A long list is read less often.
    func poll(for time: Duration?, _ list: () async throws -> [ServiceInstance], untilAll isSettled: (ServiceInstance) -> Bool)
        async throws -> [ServiceInstance]
    {
        let deadline = time.map { self.runtime.now + $0 }
        while true {
            let instances = try await list()
            if instances.allSatisfy(isSettled) { return instances }
            if let deadline, self.runtime.now >= deadline { return instances }
            try await self.runtime.sleep(for: .milliseconds(20 + instances.count / 20))
        }
    }
}
