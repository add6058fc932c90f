// SPDX-License-Identifier: Apache-2.0
// Names a client's token without holding the secret.

/// A token that a node accepts.
package struct ClientToken: Sendable, Hashable {
    /// A one-way digest. It stays the same when the node restarts, so it can be stored.
    package var fingerprint: String
    /// What the token allows.
    package var access: ClientAccess

    package init(fingerprint: String, access: ClientAccess) {
        self.fingerprint = fingerprint
        self.access = access
    }
}
