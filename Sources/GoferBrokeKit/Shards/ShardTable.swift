// SPDX-License-Identifier: Apache-2.0
// The owners of each shard, as a pure function of the members.

public import GoferBroke

/// The owners of each shard. Every node, in every language, computes the same table from the same members.
///
/// It uses three tags of a member: `zone`, `weight` (0 to 10,000; 1 by default) and `draining` (`true` counts as weight 0).
public struct ShardTable: Sendable, Hashable {
    /// For each shard, the names of its owners, the primary first. A shard has fewer owners than replicas if members are lacking.
    public let owners: [[String]]

    /// Assigns `count` shards (1 to 65,536) with `replicas` owners each (1 to 16) to all of `members`, whatever their status.
    ///
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `invalidArgument`.
    public init(members: [Member], count: Int, replicas: Int = 1) throws(GoferBrokeError) {
        let candidates = members.map { CorePlacement.Candidate(name: $0.name, zone: $0.tags["zone"] ?? "", weight: $0.weight) }
        self.owners = try CorePlacement.assign(candidates, shardCount: count, replicaCount: replicas).map { $0.map { members[$0].name } }
    }

    /// The shard that a key belongs to.
    public func shard(of key: String) -> Int {
        CorePlacement.shard(of: Array(key.utf8), count: self.owners.count)
    }

    /// The owners of a key's shard, the primary first.
    public func owners(of key: String) -> [String] {
        self.owners[self.shard(of: key)]
    }
}

extension Member {
    /// What the tags `weight` and `draining` stand for.
    var weight: UInt32 { CorePlacement.weight(tags: self.tags) }

    /// The member's rendezvous score for a key. The greatest wins.
    func score(for key: String) -> UInt64 {
        CorePlacement.score(key: Array(key.utf8), name: self.name, weight: self.weight)
    }
}
