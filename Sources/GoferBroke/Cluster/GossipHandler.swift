// SPDX-License-Identifier: Apache-2.0
// Application logic that owns a key group.

/// Application logic that owns a key group: told of changes in it, and of members that come and go.
///
/// Each handler has a task of its own and an inbox of its own. Calls come one after the other; while one runs, changes wait in
/// the inbox, one for each (participant, key) and one for each member, the newest wins. So a slow handler misses
/// steps in between but never the newest state, and costs nobody else anything. An error that it throws is logged, and it goes on.
/// It may call anything of the node. When the node stops no call begins any more, and the task of one that runs is cancelled; nobody waits
/// for it, so that it may end the node itself. It begins with ``started(on:)``, and then with what is there:
/// ``joined(_:on:)`` for every live member but self, ``changed(_:on:)`` for every value of the group.
public protocol GossipHandler: Sendable {
    /// The key group it owns.
    var keyGroup: DeltaLabel { get }
    /// The time from the end of ``started(on:)`` or ``tick(on:)`` to the next tick. It is read at each of those ends, and less than
    /// 1 ms counts as 1 ms. Nil, the default, means no more ticks and no timer.
    var tickInterval: Duration? { get }
    /// The first call, made once in each process, also on a node that is alone or has not joined yet. Publish initial values and
    /// serve requests here.
    func started(on node: any ClusterNode) async throws
    /// Periodic work; see ``tickInterval``. A tick that is due during another call waits for its end, and ticks never pile up. In a
    /// simulated cluster, ticks follow the simulated clock.
    func tick(on node: any ClusterNode) async throws
    /// A value of the group is new, changed or deleted, self's included.
    func changed(_ change: DeltaChange, on node: any ClusterNode) async throws
    /// A member is there: new, restarted, or alive again after it was held for dead.
    func joined(_ member: Member, on node: any ClusterNode) async throws
    /// A member said good-bye.
    func left(_ member: Member, on node: any ClusterNode) async throws
    /// A member is gone without a word.
    func died(_ member: Member, on node: any ClusterNode) async throws
}

extension GossipHandler {
    /// Nil: the handler gets no ticks.
    public var tickInterval: Duration? { nil }
    /// Does nothing.
    public func started(on node: any ClusterNode) async throws {}
    /// Does nothing.
    public func tick(on node: any ClusterNode) async throws {}
    /// Does nothing.
    public func joined(_ member: Member, on node: any ClusterNode) async throws {}
    /// Does nothing.
    public func left(_ member: Member, on node: any ClusterNode) async throws {}
    /// Does nothing.
    public func died(_ member: Member, on node: any ClusterNode) async throws {}
}
