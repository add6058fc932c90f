// SPDX-License-Identifier: Apache-2.0
// All that the client and the commands guess about nodes of earlier releases. Up to 0.5, they send no causes and list no capabilities.
//
// The messages of those releases cannot change any more, so they can be matched. Those of later releases never are.

extension ClientFailure {
    /// A later node gives every `bad_request` a cause.
    package var isBadRequestOfReleasedNode: Bool { self.code == .badRequest && self.cause == nil }

    package func has(_ cause: Cause) -> Bool {
        guard self.cause == nil else { return self.cause == cause }
        switch cause {
        case .unknownField: return self.isBadRequestOfReleasedNode && self.message.hasPrefix("unknown field")
        case .unconfirmedChange: return self.message.hasPrefix("the change is in effect but is not confirmed")
        default: return false
        }
    }

    package func isReleasedNode(lacking field: String) -> Bool {
        self.isBadRequestOfReleasedNode && self.message.hasPrefix("unknown field \"\(field)\"")
    }

    /// How releases 0.2 to 0.6 refuse to wait for a majority.
    package var isUnknownWait: Bool { self.code == .badRequest && self.message.contains("\"all\" or a number of members") }

    /// How release 0.3 refuses an operation of the topic `gofer.services`.
    package var isUnknownServiceOperation: Bool { self.isBadRequestOfReleasedNode && self.message.hasSuffix("not valid JSON") }
}

extension ClientLink {
    /// The result is empty for a node that lacks the verb `capabilities`, so use it only to test for newer verbs and fields.
    func capabilities() async throws(ClientFailure) -> CapabilitiesAnswer {
        if let known = self.knownCapabilities.withLock({ $0 }) { return known }
        var found = CapabilitiesAnswer(verbs: [:])
        do {
            found = try ClientJSON.decode(from: await self.ask(Requests.Capabilities()))
        } catch {
            guard error.code == .unknownVerb else { throw error }
        }
        self.knownCapabilities.withLock { [found] in $0 = found }
        return found
    }

    /// Calls `send` again with false if the node may be of release 0.4, which lacks the ages of `announce` and the lost instances of a watch.
    static func tryFieldsOfRelease05(_ send: (_ usesThem: Bool) async throws -> Void) async throws {
        do {
            try await send(true)
        } catch let failure as ClientFailure where failure.isBadRequestOfReleasedNode {
            try await send(false)
        }
    }
}
