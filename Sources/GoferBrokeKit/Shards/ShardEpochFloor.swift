// SPDX-License-Identifier: Apache-2.0
// Keeps epochs growing when shards stop and start again in one process of a node.

internal import GoferBroke

/// The greatest epoch that stopped shards of a node knew. It is found by the node's messenger, which wrappers of the node share.
enum ShardEpochFloor {
    private struct Entry {
        weak var messenger: Messenger?
        var epoch: UInt64
    }

    private static let entries = Mutex<[Entry]>([])

    static func of(_ node: any ClusterNode) -> UInt64 {
        let messenger = node.messenger
        return self.entries.withLock { $0.first { $0.messenger != nil && $0.messenger === messenger }?.epoch ?? 0 }
    }

    static func raise(of node: any ClusterNode, to epoch: UInt64) {
        let messenger = node.messenger
        self.entries.withLock { entries in
            let earlier = entries.first { $0.messenger === messenger }?.epoch ?? 0
            entries.removeAll { $0.messenger == nil || $0.messenger === messenger }
            entries.append(Entry(messenger: messenger, epoch: max(earlier, epoch)))
        }
    }
}
