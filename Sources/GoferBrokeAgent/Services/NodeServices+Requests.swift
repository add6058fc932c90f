// SPDX-License-Identifier: Apache-2.0
// Answers `gofer services` and the other members.

internal import GoferBroke
internal import GoferBrokeConfiguration

extension NodeServices {
    /// The host fact of a member that serves DNS.
    private static let dnsFact: DeltaLabel = "serves_dns"
    private static let confirmationTime = Duration.seconds(3)
    private static let syncTime = Duration.seconds(2)
    private static let firstCheckTime = Duration.seconds(5)
    /// With outputs of about 1 KiB, the answer stays far below the size of a value.
    private static let outputCountMax = 100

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
        let (names, member) = (request.names, request.member ?? sender.name)
        switch request.op {
        case .output:
            return Self.answer(self.instances.filter { !$0.output.isEmpty && (names.isEmpty || names.contains($0.service)) })
        case .confirm:
            let ids = request.ids.map { Set($0) }
            _ = try await self.instances(of: member, within: nil) { instance in
                let isCovered = request.services.map { $0.isEmpty || $0.contains(instance.service) } == true
                return !instance.health.isOffered || !(isCovered || ids?.contains(instance.id) ?? names.contains(instance.service))
            }
            var answer = ServiceAnswer()
            if ids != nil { answer.checkedIDs = true }
            return answer
        case _ where !sender.name.utf8.elementsEqual(self.node.name.utf8) || sender.isQuery:
            throw ClientFailure(.forbidden, "only this node's own clients can change its services")
        case .outputs:
            return try await self.outputs(of: names)
        case .unverified:
            return Self.answer(self.monitor.unverified.filter { names.contains($0.service) })
        case .add, .register:
            return try await self.add(request)
        case .report:
            guard let report = request.report, let id = names.first else { throw ClientFailure(.badRequest, "expected an id and a report") }
            try self.report(ServiceInstance.Health(rawValue: report.health), of: id, check: report.check, output: report.output)
            return ServiceAnswer()
        case .remove:
            let chosen = names.isEmpty ? [] : try self.select(request, from: self.instances, of: self.node.name)
            let notes = try await self.deregister(chosen) + self.awaitDNSServers(chosen)
            let removed = "removed \(chosen.count) instances: \(Self.list(chosen.map(\.id)))"
            return Self.answer([], notes: (chosen.count > names.count ? [removed] : []) + notes)
        case .drain, .resume:
            return try await self.changeDrains(request)
        case .awaitDrain, .awaitResume:
            let chosen = try self.select(request, from: self.node.instances(on: member), of: member)
            let (ids, isDrain) = (Set(chosen.map(\.id)), request.op == .awaitDrain)
            let notes = isDrain ? try await self.awaitDNSServers(chosen) : []
            let now = try await self.instances(of: member, within: Self.confirmationTime) {
                !ids.contains($0.id) || $0.health.isOffered != isDrain
            }
            return Self.answer(now.filter { ids.contains($0.id) }, notes: notes)
        }
    }

    private func add(_ request: ServiceRequest) async throws -> ServiceAnswer {
        let simple = request.ports.map { ServiceRegistration($0.key, port: $0.value) }
        let all = simple + (request.instances ?? [])
        guard simple.allSatisfy(\.isSimple), all.allSatisfy({ $0.checks.allSatisfy { $0.target.kind == "ttl" } }) else {
            throw ClientFailure(.badRequest, "expected service names with their ports, and only TTL checks")
        }
        let notes = try await self.register(all)
        let added = try await self.awaitFirstChecks(Set(all.map(\.id)))
        let drained = added.filter { $0.health == .draining }.map { "\($0.id) is drained; end that with gofer services resume" }
        return Self.answer(added, notes: notes + drained)
    }

    private func changeDrains(_ request: ServiceRequest) async throws -> ServiceAnswer {
        let chosen = try self.select(request, from: self.instances, of: self.node.name)
        let isDrain = request.op == .drain
        let rules = request.names.map { ServiceDrain(.named, name: $0, isDrained: isDrain) }
        var notes = try await self.drain(rules.isEmpty ? [ServiceDrain(.node, isDrained: isDrain)] : rules)
        if chosen.isEmpty, rules.isEmpty {
            notes.append("node \(self.node.name.quoted) has no services" + (isDrain ? "; later ones will be drained" : ""))
        }
        if isDrain { notes += try await self.awaitDNSServers(chosen, services: request.names.map { $0.lowercased() }) }
        return Self.answer(try await self.awaitFirstChecks(Set(chosen.map(\.id))), notes: notes)
    }

    /// A name is a service, or else an id, as in the catalog's drains. A request that names nothing means all.
    private func select(_ request: ServiceRequest, from all: [ServiceInstance], of member: String) throws -> [ServiceInstance] {
        let (services, ids) = (Set(all.map(\.service)), Set(all.map(\.id)))
        let wantedServices = services.intersection(request.names.map { $0.lowercased() })
        let wantedIDs = Set(request.names.filter { !services.contains($0.lowercased()) })
        // The drain of an application's instance outlasts the application.
        let drained = request.op == .resume ? try self.node.serviceDrains().map(\.name) : []
        if let name = wantedIDs.subtracting(ids).subtracting(drained).min() {
            let reason = "node \(member.quoted) has no such service; it has \(all.isEmpty ? "none" : Self.list(ids.union(services)))"
            throw GoferBrokeError(code: .notFound, operation: "\(request.op) \(name.quoted)", reason: reason)
        }
        return all.filter { request.names.isEmpty || wantedServices.contains($0.service) || wantedIDs.contains($0.id) }
    }

    private static func list(_ names: some Collection<String>) -> String {
        names.sorted().prefix(32).joined(separator: ", ") + (names.count > 32 ? " and more" : "")
    }

    /// A list that must be cut begins with the instances that are not offered, because they decide the exit status.
    private static func answer(_ instances: [ServiceInstance], notes: [String] = []) -> ServiceAnswer {
        var (instances, notes) = (instances, Array(notes.suffix(self.outputCountMax)))
        if instances.count > self.outputCountMax {
            notes.append("only \(self.outputCountMax) of \(instances.count) instances are shown")
            instances = instances.filter { !$0.health.isOffered } + instances.filter(\.health.isOffered)
        }
        return ServiceAnswer(services: instances.prefix(self.outputCountMax).map { .init($0) }, notes: notes.isEmpty ? nil : notes)
    }

    /// A member's instances, once all of them meet the condition or the time is over.
    private func instances(of member: String, within time: Duration?, until isSettled: (ServiceInstance) -> Bool) async throws
        -> [ServiceInstance]
    {
        let deadline = time.map { self.runtime.now + $0 }
        while true {
            let instances = try self.node.instances(on: member)
            if instances.allSatisfy(isSettled) || deadline.map({ self.runtime.now >= $0 }) == true { return instances }
            try await self.runtime.sleep(for: .milliseconds(20))
        }
    }

    /// It does not wait for a TTL check, which the caller may be about to report.
    private func awaitFirstChecks(_ ids: Set<String>) async throws -> [ServiceInstance] {
        _ = try await self.instances(of: self.node.name, within: Self.firstCheckTime) {
            !ids.contains($0.id) || $0.health != .starting || !$0.checks.contains { $0.health == .starting && $0.timeToLive == nil }
        }
        return self.instances.filter { ids.contains($0.id) }
    }

    /// Only those members are asked, because others might run a catch-all script for the query. The instances are of one member.
    private func awaitDNSServers(_ instances: [ServiceInstance], services: [String]? = nil) async throws -> [String] {
        guard let member = instances.first?.node ?? services.map({ _ in self.node.name }) else { return [] }
        // Members that this node does not know yet may still offer the instances of its previous process.
        let isSynced = (try? await self.node.waitUntilSynced(timeout: Self.syncTime)) != nil
        // Release 0.3 reads only the names, and waits until the sender's tags no longer offer them. No tag has an address.
        let offered = Set(self.instances.filter { $0.health.isOffered && $0.address == nil }.map(\.service))
        let needsIDs = instances.contains { $0.address == nil && (member != self.node.name || offered.contains($0.service)) }
        var request = ServiceRequest(op: .confirm, names: Array(Set(instances.map(\.service)).subtracting(offered)))
        (request.ids, request.member, request.services) = (instances.map(\.id), member, services)
        let servers = self.node.members(matching: .live).map(\.name).filter { self.node.fact(Self.dnsFact, of: $0) != nil }
        let answers = try await self.ask(servers, request, timeout: Self.confirmationTime)
        var silent = servers.filter { answers[$0] == nil && self.node.member(named: $0).map(MemberFilter.live.matches) == true }
        if needsIDs { silent += answers.filter { $0.value.checkedIDs != true }.keys.sorted().map { "\($0) (too old to confirm this)" } }
        if !isSynced { silent.append("any that this node does not know, because it has not synced") }
        return silent.isEmpty ? [] : [ServiceRequest.unconfirmedNote + silent.prefix(10).joined(separator: ", ")]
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
