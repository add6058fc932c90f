// SPDX-License-Identifier: Apache-2.0
// Shards that are spread over the live members, with a handoff between owners.

public import GoferBroke

/// Spreads shards over the live members, and tells this node which ones to start and stop.
///
/// ```swift
/// let shards = try Shards(on: node)
/// for try await change in shards.changes {
///     for shard in change.lost { await stop(shard) }
///     for shard in change.gained { await start(shard) }
/// }
/// ```
///
/// A new owner starts only after a live old owner has released the shard, or after a time limit, which is reported. So a shard has at
/// most one active primary and at most ``Options/replicas`` active owners.
///
/// **A partition can give a shard two owners**, and so can a pause that gets a node declared dead. This is not consensus: protect data
/// that must never have two writers with a lease or a conditional write in the store that holds it.
///
/// It runs until the node stops. When the node leaves, it sets the tag `draining` and releases its shards first.
public final class Shards: Sendable {
    /// The settings. `name`, `count`, `replicas` and `filter` must be the same on all nodes.
    public struct Options: Sendable {
        /// Keeps independent sets of shards apart. The request name is this name followed by `.shards`.
        public var name: String
        /// The number of shards: 1 to 65,536.
        public var count: Int
        /// The number of owners of each shard, including the primary: 1 to 16.
        public var replicas: Int
        /// Selects the owners among the live members. A selected member that does not run `Shards` leaves its shards unserved.
        public var filter: MemberFilter
        /// How long the members must stay unchanged before shards are reassigned: 0 to 24 hours.
        public var settleTime: Duration
        /// The longest that further changes can postpone a reassignment: `settleTime` to 24 hours.
        public var settleTimeLimit: Duration
        /// How long a new owner waits for a release: above `settleTimeLimit`, for which the old owner may lag, and at most 24 hours.
        public var handoffTimeout: Duration
        /// How long a node that starts without any other live member waits before it takes shards: 0 to 24 hours.
        ///
        /// A node whose only seed is itself is alone after a restart until the others dial it, which they do about every
        /// `Cluster.ReconnectInterval`. Use 0 only if that cannot happen, as with a single node.
        public var aloneTime: Duration

        /// Makes settings. ``Shards/init(on:options:)`` checks them.
        public init(
            name: String = "kit",
            count: Int = 256,
            replicas: Int = 1,
            filter: MemberFilter = .live,
            settleTime: Duration = .seconds(1),
            settleTimeLimit: Duration = .seconds(5),
            handoffTimeout: Duration = .seconds(30),
            aloneTime: Duration = .seconds(20)
        ) {
            (self.name, self.count, self.replicas, self.filter) = (name, count, replicas, filter)
            (self.settleTime, self.settleTimeLimit, self.handoffTimeout) = (settleTime, settleTimeLimit, handoffTimeout)
            self.aloneTime = aloneTime
        }
    }

    /// What an owner is to a shard.
    public enum Role: Sendable, Hashable {
        /// The first owner. With one replica, every owner is a primary.
        case primary
        /// Any further owner.
        case replica
    }

    struct State {
        var table: ShardTable
        var handoff: ShardHandoff
        /// The input of the next table, and the part of it that affects the result.
        var members: [Member] = []
        var candidates: [CorePlacement.Candidate] = []
        /// The times of the first and the last change of `candidates` since the last reassignment.
        var unsettled: (first: Duration, last: Duration)?
        var hasConsumer = false
        /// The node is leaving or has stopped, and wants no shards.
        var isRetiring = false
    }

    /// The settings in use.
    public let options: Options
    let node: any ClusterNode
    let runtime: any NodeRuntime
    let state: Lock<State>
    /// One for each task that waits.
    let signals = (settle: NodeSignal(), acquire: NodeSignal(), mismatch: NodeSignal(), consumer: NodeSignal(), leave: NodeSignal())

    /// Starts to take part. The node takes no shard before it is synced and the members have settled.
    ///
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `invalidArgument`, `invalidName`, `busy` if the node already has shards of this name,
    ///   `closed`, `notSupported`.
    public init(on node: any ClusterNode, options: Options = Options()) throws(GoferBrokeError) {
        let (settle, limit, timeout) = (options.settleTime, options.settleTimeLimit, options.handoffTimeout)
        guard settle >= .zero, settle <= limit, limit < timeout, timeout <= .seconds(86_400) else {
            let reason = "expected 0 <= settleTime <= settleTimeLimit < handoffTimeout <= 24 hours, found \(settle), \(limit), \(timeout)"
            throw GoferBrokeError(code: .invalidArgument, operation: "start shards", reason: reason)
        }
        guard (.zero ... .seconds(86_400)).contains(options.aloneTime) else {
            let reason = "expected 0 <= aloneTime <= 24 hours, found \(options.aloneTime)"
            throw GoferBrokeError(code: .invalidArgument, operation: "start shards", reason: reason)
        }
        let table = try ShardTable(members: [], count: options.count, replicas: options.replicas)
        self.options = options
        self.node = node
        self.runtime = try node.requireRuntime(for: "start shards")
        self.state = Lock(State(table: table, handoff: ShardHandoff(options: options)))
        try self.start()
    }

    /// The current assignment. It has no owners until the node is synced, and follows the members after the settle time.
    ///
    /// During a handoff it already names the new owner, which may not have started yet.
    public var table: ShardTable {
        self.state.withLock { $0.table }
    }

    /// The shards that this node gains and loses. Read them in one loop, for as long as the node runs.
    ///
    /// **Asking for the next change releases the losses of the previous one**, so finish stopping them inside the loop's body.
    /// A slow reader gets merged changes: a gain and a loss of the same shard that it has not seen cancel each other. When the node
    /// stops, all remaining shards are reported as lost and the sequence ends.
    public var changes: ShardChanges {
        ShardChanges(shards: self)
    }

    /// The shard that a key belongs to.
    public func shard(of key: String) -> Int {
        self.table.shard(of: key)
    }

    /// The owners of a key in ``table``, the primary first. Use it to route requests.
    public func owners(of key: String) -> [String] {
        self.table.owners(of: key)
    }

    /// This node's role according to the changes that were read so far. Nil if it does not own the shard, or there is no such shard.
    public func role(in shard: Int) -> Role? {
        guard (0..<self.options.count).contains(shard) else { return nil }
        switch self.state.withLock({ $0.handoff.ledger.entries[shard].announced }) {
        case .unowned: return nil
        case .replica: return .replica
        case .primary: return .primary
        }
    }

    func nextChange() async -> ShardChange? {
        let now = self.runtime.now
        if self.state.withLock({ $0.handoff.ledger.release(now: now) }) {
            self.signals.acquire.raise()
            self.signals.leave.raise()
        }
        var isRunning = true
        while !Task.isCancelled {
            if let change = self.state.withLock({ $0.handoff.ledger.takeChange() }) { return change }
            guard isRunning else { break }
            isRunning = await self.signals.consumer.wait()
        }
        return nil
    }
}

extension Problem.Code {
    /// This node started shards that their old owner had not released within the time limit.
    public static let shardHandoffTimedOut = Self(rawValue: "shard_handoff_timed_out")
    /// A live member uses another shard count or number of replicas under the same name.
    public static let shardSettingsDiffer = Self(rawValue: "shard_settings_differ")
}
