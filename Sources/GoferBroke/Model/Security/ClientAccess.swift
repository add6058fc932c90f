// SPDX-License-Identifier: Apache-2.0
// What a client's credentials allow. ClientAccess+Requests.swift applies that to the client protocol.

/// Decides access for every way into a node: the socket, the client port and HTTP.
package enum ClientAccess: Sendable, Hashable {
    /// Everything.
    case readWrite
    /// Everything that changes nothing, apart from files.
    case readOnly
    /// A member of `ClientSocketGroup`: all values, services and topics of applications, and a view of the members.
    case application
    /// A token with rules.
    case scoped(ClientScope)

    /// Nil if the client is not limited to certain names.
    var scope: ClientScope? {
        switch self {
        case .readWrite, .readOnly: nil
        case .application: .everything
        case .scoped(let scope): scope
        }
    }

    /// Whether the client can change anything at all.
    package var mayWrite: Bool { self.scope?.mayWrite ?? (self == .readWrite) }

    /// Whether the client may see the members, whose tags name their services.
    package var seesCluster: Bool { self.scope == nil || self == .application }

    /// Whether the client may do all that `need` describes.
    package func allows(_ need: ClientScope.Rule) -> Bool {
        self.scope?.allows(allOf: need) ?? (self == .readWrite || need.right == .readValue || need.right == .readService)
    }
}
