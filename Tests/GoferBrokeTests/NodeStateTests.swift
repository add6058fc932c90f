// SPDX-License-Identifier: Apache-2.0

import GoferBrokeConfiguration
import Testing

@testable import GoferBroke

@Suite struct NodeStateTests {
    private func state(_ name: String, file: ClusterConfiguration = ClusterConfiguration()) -> ClusterState {
        let given = file.differences(from: ClusterConfiguration()).map(\.key.path)
        return ClusterState(name: name, file: ParsedConfiguration(file, givenKeys: given), own: [])
    }

    private func delta(_ publication: ConfigurationPublication, from name: String) throws -> DeltaNews {
        DeltaNews(
            Delta(
                participant: name,
                generation: 1,
                lane: .config,
                group: ClusterState.group,
                key: DeltaLabel(publication.key),
                version: 1,
                type: .bytes,
                bytes: try publication.value.encoded()
            )
        )
    }

    @Test func aLoneNodePublishesItsFile() throws {
        var file = ClusterConfiguration()
        file.phiThreshold = 12
        var state = self.state("a", file: file)
        let outcome = state.joined(memberCount: 1, time: 0)
        #expect(outcome.publish.map(\.key) == ["Cluster.PhiThreshold"])
        #expect(outcome.isNewlySettled)
        #expect(state.configuration.phiThreshold == 12)
    }

    @Test func aJoinerTakesTheClustersAndTellsTheDifference() throws {
        var file = ClusterConfiguration()
        file.phiThreshold = 12
        var first = self.state("a", file: file)
        let published = first.joined(memberCount: 1, time: 0).publish

        var own = ClusterConfiguration()
        own.phiThreshold = 3
        var joiner = self.state("b", file: own)
        #expect(joiner.joined(memberCount: 2, time: 0).isNewlySettled == false)
        for publication in published {
            _ = joiner.handle(try self.delta(publication, from: "a"))
        }
        #expect(joiner.settleIfDue(time: ClusterState.arrivalTime - 1).isNewlySettled == false)
        let settled = joiner.settleIfDue(time: ClusterState.arrivalTime)
        #expect(settled.isNewlySettled)
        #expect(settled.publish.isEmpty)
        #expect(joiner.configuration.phiThreshold == 12)
        let outcome = joiner.tick(time: ClusterState.arrivalTime + ClusterState.differenceTime) { ["a", "b"] }
        #expect(outcome.differences.map(\.key.path) == ["Cluster.PhiThreshold"])
        #expect(outcome.differences.first?.otherText == "12.0")
    }

    @Test func nodesThatBeganTogetherPublishTheirFiles() throws {
        var file = ClusterConfiguration()
        file.phiThreshold = 12
        var states = ["a": self.state("a", file: file), "b": self.state("b", file: file)]
        var published: [String: [ConfigurationPublication]] = [:]
        for name in ["a", "b"] {
            _ = states[name]?.joined(memberCount: 2, isNewCluster: true, time: 0)
            published[name] = states[name]?.settleIfDue(time: ClusterState.silenceTime).publish
        }
        #expect(published["a"]?.map(\.key) == ["Cluster.PhiThreshold"] && published["b"]?.map(\.key) == ["Cluster.PhiThreshold"])
        for publication in published["b"] ?? [] { _ = states["a"]?.handle(try self.delta(publication, from: "b")) }
        #expect(states["a"]?.configuration.phiThreshold == 12)
    }

    /// Whoever said first what its file says had its way, and the other's file was dropped whole.
    @Test func ofFilesThatDifferTheGreaterNameWinsForEachKey() throws {
        var file = ClusterConfiguration()
        file.phiThreshold = 12
        var first = self.state("a", file: file)
        var own = ClusterConfiguration()
        own.phiThreshold = 9
        own.gossipInterval = .milliseconds(300)
        var second = self.state("b", file: own)
        _ = first.joined(memberCount: 2, isNewCluster: true, time: 0)
        _ = second.joined(memberCount: 2, isNewCluster: true, time: 0)
        for publication in first.settleIfDue(time: ClusterState.foundingTime).publish {
            _ = second.handle(try self.delta(publication, from: "a"))
        }
        let published = second.settleIfDue(time: ClusterState.foundingTime).publish
        #expect(published.map(\.key) == ["Cluster.GossipInterval", "Cluster.PhiThreshold"])
        for publication in published { _ = first.handle(try self.delta(publication, from: "b")) }
        #expect([first, second].map(\.configuration.phiThreshold) == [9, 9])
        #expect([first, second].map(\.configuration.gossipInterval) == [.milliseconds(300), .milliseconds(300)])
        let outcome = first.tick(time: ClusterState.foundingTime + ClusterState.differenceTime) { ["a", "b"] }
        #expect(outcome.differences.map(\.key.path) == ["Cluster.PhiThreshold"])
    }

    @Test func aJoinerThatHearsOfNoEntryTakesTheDefaults() {
        var file = ClusterConfiguration()
        file.phiThreshold = 12
        var joiner = self.state("b", file: file)
        _ = joiner.joined(memberCount: 2, time: 5)
        #expect(joiner.settleIfDue(time: 4 + ClusterState.silenceTime).isNewlySettled == false)
        #expect(joiner.configuration.phiThreshold == 12)
        #expect(joiner.settleIfDue(time: 5 + ClusterState.silenceTime).isNewlySettled)
        #expect(joiner.configuration.phiThreshold == 8)
    }

    @Test func afterSomeRoundsWithASecondMemberFilesCountNoMore() throws {
        var file = ClusterConfiguration()
        file.phiThreshold = 12
        var first = self.state("a", file: file)
        _ = first.joined(memberCount: 1, time: 0)
        first.membersChanged()
        #expect((0..<20).allSatisfy { first.tick(time: $0) { ["a"] }.publish.isEmpty }, "alone it may still meet others")
        first.membersChanged()
        let rounds = (0..<20).map { first.tick(time: $0) { ["a", "b"] }.publish.map(\.key) }
        #expect(rounds.firstIndex { !$0.isEmpty } == ClusterState.foundingRounds)
        #expect(rounds.flatMap { $0 } == ["Cluster.PhiThreshold", "Established"])
        #expect(first.configuration.phiThreshold == 12)
    }

    @Test func whereTheFirstByNameSaysNothingTheSecondHasItsTurn() {
        var second = self.state("b")
        _ = second.joined(memberCount: 1, time: 0)
        second.membersChanged()
        let rounds = (0..<20).map { second.tick(time: $0) { ["a", "b"] }.publish.map(\.key) }
        #expect(rounds.firstIndex(of: ["Established"]) == 2 * ClusterState.foundingRounds)
    }

    @Test(arguments: [false, true], [false, true])
    func amongNodesOfTheCLibraryTheFileCountsUnlessAnEntryIsLeft(isEntryLeft: Bool, hasBuiltInDetector: Bool) throws {
        var file = ClusterConfiguration()
        file.phiThreshold = 9
        var gone = self.state("m", file: file)
        file.phiThreshold = 11
        var joiner = self.state("z", file: file)
        var member = Member(name: "c", generation: 1, hasDetector: hasBuiltInDetector)
        member.keepsNoConfiguration = hasBuiltInDetector
        _ = joiner.joined(memberCount: 2, members: [member], time: 0)
        for publication in gone.joined(memberCount: 1, time: 0).publish where isEntryLeft {
            _ = joiner.handle(try self.delta(publication, from: "m"))
        }
        #expect(joiner.settleIfDue(time: ClusterState.silenceTime).isNewlySettled)
        #expect(joiner.configuration.phiThreshold == (isEntryLeft ? 9 : 11))
    }

    /// Another's file overtook the own entry just when files ceased to count: the entry was published anew and deleted at once, for everybody.
    @Test func whatIsEstablishedIsNotWithdrawnInTheSameRound() throws {
        var file = ClusterConfiguration()
        file.phiThreshold = 12
        var first = self.state("a", file: file)
        _ = first.joined(memberCount: 1, time: 0)
        first.membersChanged()
        for _ in 0..<ClusterState.foundingRounds {
            #expect(first.tick(time: 0) { ["a", "b"] }.publish.isEmpty)
        }
        var second = self.state("b", file: file)
        for publication in second.joined(memberCount: 1, time: 0).publish {
            _ = first.handle(try self.delta(publication, from: "b"))
        }
        let outcome = first.tick(time: 0) { ["a", "b"] }
        #expect(outcome.publish.map(\.key).contains("Cluster.PhiThreshold"))
        #expect(outcome.withdraw.isEmpty)
    }

    /// Events were lost while the publisher restarted: what it had published is nobody's.
    @Test func whatAPublisherNoLongerHasIsRepublished() throws {
        var publisher = self.state("b")
        _ = publisher.joined(memberCount: 1, time: 0)
        let change = try publisher.change("Cluster.PhiThreshold", to: "9")
        var reader = self.state("a")
        _ = reader.joined(memberCount: 2, time: 0)
        for publication in change.publish { _ = reader.handle(try self.delta(publication, from: "b")) }
        _ = reader.settleIfDue(time: ClusterState.arrivalTime)
        #expect(reader.tick(time: 1) { ["a", "b"] }.publish.isEmpty)
        _ = reader.handle([], of: "b")
        #expect(reader.tick(time: 2) { ["a", "b"] }.publish.map(\.key) == ["Cluster.PhiThreshold"])
    }

    @Test func theFirstLiveMemberByNameRepublishes() throws {
        var first = self.state("a")
        _ = first.joined(memberCount: 1, time: 0)
        let change = try first.change("Cluster.PhiThreshold", to: "9")
        var states = ["b": self.state("b"), "c": self.state("c")]
        for name in states.keys.sorted() {
            _ = states[name]?.joined(memberCount: 3, time: 0)
            for publication in change.publish {
                _ = states[name]?.handle(try self.delta(publication, from: "a"))
            }
            _ = states[name]?.settleIfDue(time: ClusterState.silenceTime)
            states[name]?.departed("a")
        }
        let b = states["b"]?.tick(time: 2) { ["b", "c"] }
        let c = states["c"]?.tick(time: 2) { ["b", "c"] }
        #expect(b?.publish.map(\.key) == ["Cluster.PhiThreshold"])
        #expect(b?.publish.first?.value == change.publish.first?.value, "republished unchanged")
        #expect(c?.publish.isEmpty == true)
    }

    /// Found by the simulator, seed 514 of the swarm: the founder came back at once without its data. First by name, it had never heard of
    /// the entry, and the others each counted one round and never the next.
    @Test func whereTheFirstByNameNeverHeardOfItTheNextRepublishes() throws {
        var first = self.state("a")
        _ = first.joined(memberCount: 1, time: 0)
        let change = try first.change("Cluster.PhiThreshold", to: "9")
        var third = self.state("c")
        _ = third.joined(memberCount: 3, time: 0)
        for publication in change.publish {
            _ = third.handle(try self.delta(publication, from: "a"))
        }
        _ = third.settleIfDue(time: ClusterState.arrivalTime)
        third.departed("a")
        var published: [String] = []
        for round in 1...5 {
            let outcome = third.tick(time: ClusterState.arrivalTime + UInt64(round) * 1_000_000) { ["a", "b", "c"] }
            published += outcome.publish.map { "\(round) \($0.key)" }
        }
        #expect(published == ["3 Cluster.PhiThreshold"], "after a round for each of the two before it")
    }

    @Test func garbageInAConfigLaneIsRefusedAndTold() {
        var state = self.state("a")
        _ = state.joined(memberCount: 1, time: 0)
        let delta = Delta(
            participant: "b",
            generation: 1,
            lane: .config,
            group: ClusterState.group,
            key: "Cluster.PhiThreshold",
            version: 1,
            type: .bytes,
            bytes: [9, 9, 9]
        )
        let outcome = state.handle(DeltaNews(delta))
        guard case .refused(key: "Cluster.PhiThreshold", publisher: "b", _)? = outcome.events.first else {
            return #expect(Bool(false), "not refused: \(outcome.events)")
        }
    }

    @Test func factsAreToldOnceAndThenOnlyWhatChanged() {
        var facts = SystemFacts()
        var host = HostFacts()
        host.host = "box"
        host.memoryTotal = 1_000
        host.memoryAvailable = 400
        var configuration = ClusterConfiguration()
        func due(_ time: UInt64, isOff: Bool = false) -> (set: [DeltaLabel: SystemFacts.Fact], delete: [DeltaLabel])? {
            facts.due(time: time, configuration: configuration, isOff: isOff, memberCount: 200) { host }
        }
        let first = due(1)
        #expect(first?.set["host"] == SystemFacts.Fact("box"))
        #expect(first?.set["memory_total"] == SystemFacts.Fact(UInt64(1_000)))
        #expect(first?.set["memory_percent_used"] == nil, "load is off by default")
        host.host = "renamed"
        #expect(due(99_000_000) == nil, "200 members: not before 100 s")
        let second = due(100_000_002)
        #expect(second?.set == ["host": SystemFacts.Fact("renamed")])
        facts.couldNotTell("host")
        facts.settingsChanged()
        #expect(due(100_000_002)?.set == ["host": SystemFacts.Fact("renamed")], "what found no room is due again")
        configuration.isSystemLoadOn = true
        facts.settingsChanged()
        #expect(due(100_000_003)?.set == ["memory_percent_used": SystemFacts.Fact(UInt8(60))])
        #expect(due(100_000_004, isOff: true)?.delete.contains("host") == true)
        #expect(due(100_000_005, isOff: true) == nil)
    }

    @Test func errorsAreOneLine() {
        let error = GoferBrokeError(code: .keySize, operation: "set a:\nb", reason: "too long")
        #expect(error.description == "set a: b: too long")
        #expect(error.code.description == "key-size")
    }
}
