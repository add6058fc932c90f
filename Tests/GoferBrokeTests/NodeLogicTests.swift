// SPDX-License-Identifier: Apache-2.0
// Tests of the event logic that real and simulated nodes share.

import GoferBrokeConfiguration
import GoferBrokeMembership
import Testing

@testable import GoferBroke

@Suite struct NodeLogicTests {
    private struct SingleNode: NodeReader {
        func members() -> [GoferBroke.Member] { [.init(name: "a", generation: 1, isSelf: true)] }
        func deltas(of participant: String, lane: DeltaLane) -> [Delta]? { [] }
    }

    private func joinedLogic() -> NodeLogic {
        let file = ParsedConfiguration(ClusterConfiguration(name: "logic"), givenKeys: [])
        var logic = NodeLogic(name: "a", cluster: ClusterState(name: "a", file: file, own: []))
        _ = logic.handle(.joined(memberCount: 1, isNewCluster: true), reading: SingleNode(), now: 0)
        return logic
    }

    private func publishedKeys(_ commands: [NodeCommand]) -> [String] {
        commands.compactMap { if case .publishEntry(let publication) = $0 { publication.key } else { nil } }
    }

    @Test func anEntryIsPublishedAgainUntilItIsStored() throws {
        let key = "Cluster.PhiThreshold"
        var logic = self.joinedLogic()
        func tick(atSecond second: UInt64) -> [String] {
            self.publishedKeys(logic.handle(.fact(.tick, time: second * 1_000_000), reading: SingleNode(), now: 0))
        }
        let published = self.publishedKeys(try logic.changeConfiguration(key, to: "11"))
        #expect(published == [key])
        let isFirstFailure = logic.notePublication(of: key, isStored: false)
        #expect(isFirstFailure)
        #expect(tick(atSecond: 1) == [key])
        logic.notePublication(of: key, isStored: true)
        #expect(tick(atSecond: 2) == [])
    }

    @Test func eventsReuseTheCommandStorage() {
        var logic = self.joinedLogic()
        var capacities: Set<Int> = []
        // A tick with housekeeping returns two commands and the others return one, so new arrays would differ in capacity.
        for time: UInt64 in [0, 1, 2, 1_000_000] {
            capacities.insert(logic.handle(.fact(.tick, time: time), reading: SingleNode(), now: 0).capacity)
        }
        #expect(capacities.count == 1)
    }
}
