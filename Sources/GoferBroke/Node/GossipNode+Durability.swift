// SPDX-License-Identifier: Apache-2.0
// Finding out whether a node's own changes have reached its disk and the other members.

/// What happened to a node's own changes when it left the cluster.
public struct LeaveReport: Sendable, Hashable {
    /// Whether a member that stays confirmed that it has the leave and all of this node's changes, which it then passes on to the rest.
    ///
    /// It is also true if all other members have left or crashed. It is false if no confirmation arrived within `LeaveTimeout`, if the
    /// last other member fell silent as in a partition, or if the node stopped for another reason. Other members may then lack the latest
    /// changes, and may mark the node dead instead of left.
    public var isDelivered: Bool
    /// The node's ``GossipNode/storageFailure``.
    public var storageFailure: GoferBrokeError?

    /// Makes a report, for example for a test.
    public init(isDelivered: Bool, storageFailure: GoferBrokeError? = nil) {
        self.isDelivered = isDelivered
        self.storageFailure = storageFailure
    }
}

extension GossipNode {
    /// Waits until every earlier `set` and `delete` on this node is on disk, so that it survives a crash or a power failure.
    ///
    /// This includes changes that flow control has not sent yet. It does not wait for other members. Concurrent calls share one write.
    /// After a failed write the changes stay in memory and are still gossiped, and the node retries the write every second.
    ///
    /// - Throws: ``GoferBrokeError``: `diskFull`, `dataDirectory` for any other write error, `invalidArgument` if the node has no data
    ///   directory, `closed` and `cancelled`.
    public func sync() async throws(GoferBrokeError) {
        try await self.handle.sync()
    }

    /// Set if the node has stopped with changes that it could not write to its data directory. They will be missing after a restart.
    ///
    /// The value is final once ``run()``, ``leave()`` or ``shutdown()`` has returned, and nil while the node runs. Its code is `diskFull`
    /// or `dataDirectory`.
    public var storageFailure: GoferBrokeError? {
        self.handle.closeFailure
    }

    /// Leaves the cluster like ``leave()``, and reports whether the node's changes were delivered and stored.
    ///
    /// If the node has stopped already, this returns the report at once.
    public func leaveAndReport() async -> LeaveReport {
        await self.leave()
        return LeaveReport(isDelivered: self.isEverythingDelivered, storageFailure: self.storageFailure)
    }

    /// A node that never started has no members to deliver to.
    var isEverythingDelivered: Bool {
        self.handle.isLeaveDelivered || !self.lifetime.isStarted
    }
}
