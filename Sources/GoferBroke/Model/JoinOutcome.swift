// SPDX-License-Identifier: Apache-2.0
// The result of joining through one address.

public import GoferBrokeConfiguration

/// The result of ``GossipNode/join(_:timeout:)`` for one seed.
public struct JoinOutcome: Sendable, Hashable {
    /// The address that was tried.
    public var seed: Endpoint
    /// The name of the member that answered there, or why the attempt failed.
    public var result: Result<String, GoferBrokeError>

    /// Creates an outcome, for example for a test.
    public init(seed: Endpoint, result: Result<String, GoferBrokeError>) {
        self.seed = seed
        self.result = result
    }

    /// The failures that no retry can fix: the node's own address, and a client port.
    static let permanentFailures: [GoferBrokeError.Code] = [.invalidArgument, .roleRefused]
}
