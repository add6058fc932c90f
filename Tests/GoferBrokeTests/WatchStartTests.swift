// SPDX-License-Identifier: Apache-2.0
// A watch that begins while the event loop applies an own value.

import GoferBroke
import Testing

@Suite struct WatchStartTests {
    @Test func aWatchGetsTheValueThatWasSetJustBefore() async throws {
        try await withCluster(of: 1) { cluster in
            let node = cluster.nodes[0]
            for number in 0..<500 {
                let key = DeltaKey<Int64>(group: DeltaLabel("group-\(number)"), key: "key")
                try await node.set(key, to: Int64(number))
                let first = try await within("the value \(number)") { () -> Int64? in
                    for await change in node.changes(of: key) { return change.value }
                    return nil
                }
                #expect(first == Int64(number))
            }
        }
    }
}
