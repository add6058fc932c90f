// SPDX-License-Identifier: Apache-2.0
// Serves the topics `gofer.services` and `gofer.drain`, for other members and for the commands of releases 0.3 to 0.5.

internal import GoferBroke
internal import GoferBrokeConfiguration

extension NodeServices {
    func serveRequests() throws(GoferBrokeError) {
        let dns = self.node.nodeConfiguration.dns
        if !dns.endpoints.isEmpty {
            try self.node.setFact(Self.dnsFallbackFact, to: "\(dns.fallback.wholeMilliseconds)")
            try self.node.setFact(Self.dnsFact, to: "true")
        }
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
            let simple = request.ports.map { ServiceRegistration($0.key, port: $0.value) }
            guard simple.allSatisfy(\.isSimple) else { throw ClientFailure(.badRequest, "expected service names with their ports") }
            return try await self.add(simple + (request.instances ?? []))
        case .report:
            guard let given = request.report, let id = names.first else { throw ClientFailure(.badRequest, "expected an id and a report") }
            let report = HealthReport(ServiceInstance.Health(rawValue: given.health), output: given.output)
            return try await self.report(report, of: id, check: given.check)
        case .remove:
            return try await self.remove(names, isRepetition: false)
        case .drain, .resume:
            return try await self.changeDrains(of: names, isDrain: request.op == .drain)
        case .awaitDrain, .awaitResume:
            return try await self.awaitChange(of: names, on: request.member ?? sender.name, isDrain: request.op == .awaitDrain)
        }
    }
}
