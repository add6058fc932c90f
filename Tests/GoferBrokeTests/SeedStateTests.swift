// SPDX-License-Identifier: Apache-2.0

import GoferBrokeConfiguration
import Testing

@testable import GoferBroke

@Suite struct SeedStateTests {
    private let first = Endpoint(host: "10.0.0.1", port: 8_081)
    private let second = Endpoint(host: "10.0.0.2", port: 8_081)
    private let file = SeedSource.file("/seeds")

    @Test func aNodeStartsAClusterOnceAndOnlyAfterAllLookups() {
        var state = SeedState(seeds: [self.first])
        state.providerWait = .pending
        state.replaceSources(with: [self.file])
        var founds = [state.beginsCluster(isSeed: true)]
        state.providerWait = .over
        founds.append(state.beginsCluster(isSeed: true))
        _ = state.record(.success([self.second, self.first]), of: self.file)
        founds += [state.beginsCluster(isSeed: false), state.beginsCluster(isSeed: true), state.beginsCluster(isSeed: true)]
        #expect(founds == [false, false, false, true, false])
        #expect(state.seedsForCore == nil)
        let ended = state.noteJoined()
        #expect(ended == .founding)
        #expect(state.seedsForCore == [self.first, self.second])
    }

    @Test func sourcesThatNameNobodyLetOnlyASeedJoin() {
        var state = SeedState(seeds: [])
        state.replaceSources(with: [self.file, self.file])
        #expect(!state.mayJoin(isSeed: true))
        _ = state.record(.success([]), of: self.file)
        #expect(state.mayJoin(isSeed: true))
        #expect(!state.mayJoin(isSeed: false))
        _ = state.record(.success([self.first]), of: self.file)
        #expect(state.mayJoin(isSeed: false))
    }
}
