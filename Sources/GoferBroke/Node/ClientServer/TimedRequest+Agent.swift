// SPDX-License-Identifier: Apache-2.0
// Runs the work of `gofer node` for a request.

extension TimedRequest {
    var lackOfAgent: ClientFailure {
        ClientFailure(.noHandler, "only gofer node serves \(self.verb.rawValue), and this node is inside an application")
    }

    /// Answers at the timeout even if `body` ignores its cancellation.
    func call(_ body: @escaping @Sendable () async throws -> ClientReply.Answer) throws(ClientFailure) -> ClientReply {
        let timeout = try self.callTimeout()
        return .call { () throws(ClientFailure) in
            // Not a task group, which would wait for a write to a disk that hangs.
            let outcome = Mailbox(Once<Result<ClientReply.Answer, ClientFailure>>())
            let work = Task {
                do {
                    let answer = try await body()
                    outcome.update { $0.set(.success(answer)) }
                } catch {
                    outcome.update { $0.set(.failure(ClientFailure(any: error))) }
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

extension ClientFailure {
    package init(any error: any Error) {
        switch error {
        case let failure as ClientFailure: self = failure
        case let error as GoferBrokeError: self.init(error)
        default: self.init(.failed, "\(error)")
        }
    }
}
