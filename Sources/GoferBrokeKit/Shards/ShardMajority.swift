// SPDX-License-Identifier: Apache-2.0
// Whether a node sees enough members to own shards.

internal import GoferBroke

/// The count behind ``Shards/Options/majorityOf``.
struct ShardMajority {
    private let aliveCount: Int
    private let memberCount: Int

    /// Nil if the options ask for no majority.
    init?(_ options: Shards.Options, among members: [Member], tagKey: String) {
        guard let statedCount = options.majorityOf else { return nil }
        // The other side of a partition offers no service and has no live member, but must still count.
        let filter = MemberFilter(statuses: [.alive, .suspect, .dead], names: options.filter.names, tags: options.filter.tags)
        let counted = members.filter { filter.matches($0) && Self.takesPart(ShardTag(of: $0, key: tagKey)) }
        // A suspect is not seen. So the smaller side usually gives up before the larger side has declared it dead.
        self.aliveCount = counted.count { $0.status == .alive }
        // The stated number covers a node that restarts in a partition and knows nobody. The known number covers a cluster that has grown.
        self.memberCount = max(statedCount, counted.count)
    }

    /// Why this node may own no shards; nil if it has a majority.
    var shortfall: String? {
        let needed = self.memberCount / 2 + 1
        guard self.aliveCount < needed else { return nil }
        return "this node sees \(self.aliveCount) of \(self.memberCount) members, and needs \(needed) (majorityOf)"
    }

    private static func takesPart(_ tag: ShardTag?) -> Bool {
        switch tag?.state {
        case .serving, .stalled, .stopping: true
        case .idle, .excluded, nil: false
        }
    }
}
