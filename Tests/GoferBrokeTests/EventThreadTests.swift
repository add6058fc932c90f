// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import Testing

@Suite struct EventThreadTests {
    /// libdispatch has 255 threads for a whole process, and a node without a `GossipLoop` keeps one for its events.
    @Test func moreNodesHearOfThemselvesThanLibdispatchHasThreads() async throws {
        let nodes = try (0..<260).map { number in
            try GossipNode(configuration: .init(cluster: "alone", name: "n\(number)"), logger: quietLogger())
        }
        for node in nodes { try node.start() }
        // Each is told by an event that it is there.
        try await within("260 nodes are there") {
            for node in nodes { try await node.waitUntilJoined() }
        }
        await withTaskGroup(of: Void.self) { group in
            for node in nodes { group.addTask { await node.shutdown() } }
        }
    }
}
