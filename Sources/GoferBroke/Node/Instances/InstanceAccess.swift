// SPDX-License-Identifier: Apache-2.0
// The access rules for instances. docs/reference/SECURITY-REFERENCE.md shows the same table.

/// Where an instance comes from.
package enum InstanceOwner: Codable, Sendable, Hashable {
    case configuration
    case command
    /// With the fingerprint of its token, if that has a scope.
    case consul(scopedToken: String?)
    case tag
    /// It lasts while a client holds it.
    case clients
    /// The program that embeds the node.
    case program
}

/// The sender of a request. The configuration and the embedding program are the node itself, and may change everything.
enum InstanceRequester: Sendable {
    /// `gofer services`, `gofer tags`, or the Consul API without a scope.
    case administrator
    /// The Consul API with a scoped token.
    case scopedToken
    /// The verbs `announce`, `report_health` and `withdraw`, with any token.
    case client

    enum Right {
        /// Replace or remove the instance or its checks.
        case change
        case report
    }

    init(consul access: ClientAccess) {
        self = access == .readWrite ? .administrator : .scopedToken
    }

    /// A scope must also cover the instance's service.
    func rights(over owner: InstanceOwner) -> [Right] {
        switch (self, owner) {
        case (.administrator, .configuration), (.administrator, .command): [.change, .report]
        case (.administrator, .consul): [.change, .report]
        case (.administrator, .tag): [.change]
        case (.administrator, .clients), (.administrator, .program): []

        case (.scopedToken, .configuration), (.scopedToken, .command): [.report]
        case (.scopedToken, .consul): [.change, .report]
        case (.scopedToken, .tag), (.scopedToken, .clients), (.scopedToken, .program): []

        case (.client, .clients): [.change, .report]
        case (.client, _): []
        }
    }

    func mayEnd(_ kind: DrainRule.Kind) -> Bool {
        switch kind {
        case .drain, .exception, .maintenance(_, by: .administrator): self == .administrator
        case .maintenance(_, by: .application): true
        }
    }

    /// Throws unless the requester has `right` over the instance. Any requester may use an id that has no owner.
    func require(_ right: Right, over owner: InstanceOwner?, id: InstanceID) throws(GoferBrokeError) {
        guard let owner, !self.rights(over: owner).contains(right) else { return }
        switch (self, owner, right) {
        case (.client, _, _):
            throw .refusal(.invalidArgument, id, "it belongs to the node itself; choose another id")
        case (_, _, .report):
            throw .refusal(.notFound, id, "it has no such TTL check, or only its program can report")
        case (_, .clients, .change), (_, .program, .change):
            throw .refusal(
                .invalidArgument,
                id,
                "a program has announced it; drain it or stop that program, or add yours with another --id"
            )
        case (_, _, .change):
            throw .refusal(.forbidden, id, "it belongs to the node's operator; use another id, or a read-write token")
        }
    }
}

extension ClientAccess {
    func mayChange(service: String) -> Bool {
        self.allows(ClientScope.Rule(.writeService, ClientScope.Names(Array(service.utf8))))
    }

    /// `shown` replaces a name that the client may not know.
    package func require(service: String, shown: @autoclosure () -> String? = nil) throws(GoferBrokeError) {
        guard !self.mayChange(service: service) else { return }
        let rule = shown().map { "changing \($0)" } ?? "write:service:\(service)".clientQuoted
        throw .refusal(.forbidden, nil, "the token has no rule that allows \(rule); add one in the node's token file")
    }
}

extension GoferBrokeError {
    static func refusal(_ code: Code, _ id: InstanceID?, _ reason: String) -> Self {
        Self(code: code, operation: id.map { "change the instance \($0.text.clientQuoted)" } ?? "change services", reason: reason)
    }
}
