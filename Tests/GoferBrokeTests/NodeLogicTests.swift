// SPDX-License-Identifier: Apache-2.0
// Tests of the event logic that real and simulated nodes share.

import GoferBrokeConfiguration
import GoferBrokeMembership
import Testing

@testable import GoferBroke

@Suite struct NodeLogicTests {
    private struct SingleNode: NodeReader {
        func members() -> [GoferBroke.Member] { [.init(name: "a", generation: 1, isSelf: true)] }
        func configuration() -> ConfigurationSnapshot? { ConfigurationSnapshot(isSettled: true) }
    }

    private func joinedLogic() -> NodeLogic {
        let file = ParsedConfiguration(ClusterConfiguration(name: "logic"), givenKeys: [])
        var logic = NodeLogic(name: "a", cluster: ClusterState(file: file))
        _ = logic.handle(.joined(memberCount: 1, isNewCluster: true), reading: SingleNode())
        return logic
    }

    @Test func eventsReuseTheCommandStorage() {
        var logic = self.joinedLogic()
        var capacities: Set<Int> = []
        // A tick with housekeeping returns two commands and the others return one, so new arrays would differ in capacity.
        for time: UInt64 in [0, 1, 2, 1_000_000] {
            capacities.insert(logic.handle(.fact(.tick, time: time), reading: SingleNode()).capacity)
        }
        #expect(capacities.count == 1)
    }
}
