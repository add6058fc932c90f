// SPDX-License-Identifier: Apache-2.0
// Passes the verbs of `gofer services` to the agent.

extension Requests.ServicesAdd: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try await self.callAgent(in: context) { try await $0.add(self.instances) }
    }
}

extension Requests.ServicesRemove: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try await self.callAgent(in: context) { try await $0.remove(self.names) }
    }
}

extension Requests.ServicesDrain: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try await self.callAgent(in: context) { try await $0.changeDrains(of: self.names, isDrain: true) }
    }
}

extension Requests.ServicesResume: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try await self.callAgent(in: context) { try await $0.changeDrains(of: self.names, isDrain: false) }
    }
}

extension Requests.ServicesReport: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try await self.callAgent(in: context) {
            try await $0.report(HealthReport(word: self.health, output: self.output), of: self.id, check: self.check)
        }
    }
}

extension Requests.ServicesAwait: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try await self.callAgent(in: context) { try await $0.awaitChange(of: self.names, on: self.node, isDrain: self.isDrained) }
    }
}

extension Requests.ServicesOutputs: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try await self.callAgent(in: context) { try await $0.outputs(of: self.names) }
    }
}

extension TimedRequest {
    fileprivate func callAgent(in context: ClientContext, _ body: @escaping @Sendable (any ClientAgent) async throws -> ClientReply.Answer)
        async throws(ClientFailure) -> ClientReply
    {
        let timeout = try self.callTimeout()
        guard let agent = try await context.dispatcher.agent() else {
            throw ClientFailure(.noHandler, "only gofer node serves \(self.verb.rawValue), and this node is inside an application")
        }
        return .call { () throws(ClientFailure) in
            // Not a task group, which would wait for a write to a disk that hangs.
            let outcome = Mailbox(Once<Result<ClientReply.Answer, ClientFailure>>())
            let work = Task {
                do {
                    let answer = try await body(agent)
                    outcome.update { $0.set(.success(answer)) }
                } catch let error as GoferBrokeError {
                    outcome.update { $0.set(.failure(ClientFailure(error))) }
                } catch {
                    outcome.update { $0.set(.failure(error as? ClientFailure ?? ClientFailure(.failed, "\(error)"))) }
                }
            }
            defer { work.cancel() }
            if let result = await cancelling(after: timeout, { await outcome.next() }) { return try result.get() }
            throw ClientFailure(
                Task.isCancelled ? .cancelled : .timedOut,
                "\(self.verb.rawValue) did not end in time; its change may be in effect"
            )
        }
    }
}
