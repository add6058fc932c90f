// SPDX-License-Identifier: Apache-2.0
// When problems begin and end, and what a node logs about them.

import Foundation
import GoferBrokeConfiguration
import Logging
import Testing

@testable import GoferBroke

@Suite struct ProblemListTests {
    private let start = ContinuousClock.now

    private func observe(_ kind: ProblemKind, in list: inout ProblemList, second: Int, subject: String = "") -> Problem? {
        let date = Date(timeIntervalSince1970: Double(second))
        return list.observe(kind, subject: subject, detail: "at \(second)", at: self.start + .seconds(second), date: date)
    }

    @Test func aProblemBeginsOnceAfterItsDelayAndKeepsItsStartTime() {
        var list = ProblemList()
        let beginnings = (0...20).filter { self.observe(.noSeedAnswers, in: &list, second: $0) != nil }
        #expect(beginnings == [5])
        #expect(list.current.map(\.since) == [Date(timeIntervalSince1970: 0)])
        #expect(list.current.map(\.summary) == ["cannot join the cluster: no seed answers (at 20)"])
        #expect(list.expire(at: self.start + .seconds(86_400)).isEmpty)
        #expect(list.resolve(.noSeedAnswers).map(\.code) == [.noSeedAnswers])
        #expect(list.resolve(.noSeedAnswers).isEmpty)
        #expect(list.current.isEmpty)
    }

    @Test func theAdviceFollowsTheLatestCause() {
        var list = ProblemList()
        #expect(self.observe(.noSeedAnswers, in: &list, second: 0) == nil)
        #expect(self.observe(.joinRefusedForNetwork, in: &list, second: 5)?.advice == ProblemKind.joinRefusedForNetwork.advice)
        #expect(list.resolve(.noSeedAnswers).count == 1)
    }

    @Test func shortBurstsNeverBecomeAProblem() {
        var list = ProblemList()
        for second in 0..<300 {
            if second % 30 < 20 {
                #expect(self.observe(.sustainedPacing, in: &list, second: second) == nil)
            }
            #expect(list.expire(at: self.start + .seconds(second)).isEmpty)
            #expect(list.current.isEmpty)
        }
    }

    @Test func theQuietTimeCountsFromTheLastObservation() {
        var list = ProblemList()
        #expect(self.observe(.limitReached, in: &list, second: 0) != nil)
        #expect(self.observe(.limitReached, in: &list, second: 100) == nil)
        #expect(list.expire(at: self.start + .seconds(219)).isEmpty)
        #expect(list.expire(at: self.start + .seconds(220)).count == 1)
        #expect(self.observe(.limitReached, in: &list, second: 221)?.since == Date(timeIntervalSince1970: 221))
    }

    @Test func aFloodOfOneCodeIsBoundedAndHidesNoOtherCode() {
        var list = ProblemList()
        for subject in 0..<1_000 {
            _ = self.observe(.limitReached, in: &list, second: 0, subject: "\(subject)")
        }
        #expect(list.current.count == ProblemList.subjectCountMax)
        #expect(self.observe(.dataDirectoryFull, in: &list, second: 1)?.severity == .error)
    }

    @Test func theTroubleshootingPageListsExactlyTheCodesWithTheirSeverities() throws {
        let page = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../docs/TROUBLESHOOTING.md")
        let sections = try String(contentsOf: page, encoding: .utf8).components(separatedBy: "\n## ")
        let section = try #require(sections.first { $0.hasPrefix("Problem codes") })
        let rows = section.split(separator: "\n").filter { $0.hasPrefix("| `") }.map { $0.split(separator: "|").prefix(2).joined() }
        #expect(rows.sorted() == ProblemKind.all.map { " `\($0.code)`  \($0.severity) " }.sorted())
    }
}

@Suite struct NodeProblemTests {
    private let log = LogRecorder()

    private func node(seeds: [Endpoint] = []) throws -> GossipNode {
        try GossipNode(configuration: .init(cluster: Unique.name("problems"), name: "n1", seeds: seeds), logger: self.log.logger())
    }

    @Test func aNodeWithoutAnAnsweringSeedHasAProblemUntilItJoins() async throws {
        let node = try self.node(seeds: [Endpoint(host: "127.0.0.1", port: 1)])
        try node.start()
        try await eventually("the seed fails") { !self.log.with("cannot join through a seed; retrying").isEmpty }
        #expect(self.log.with("cannot join through a seed; retrying").map(\.level) == [.warning])
        for second in 0...10 {
            node.checkProblems(load: GossipLoad(), at: .now + .seconds(second))
        }
        #expect(node.problems.map(\.code) == [.noSeedAnswers])
        #expect(node.problems.first?.summary.contains("127.0.0.1:1") == true)

        let seed = try GossipNode(configuration: .init(cluster: node.cluster, name: "seed"), logger: quietLogger())
        try seed.start()
        try node.setSeeds([Endpoint(host: "127.0.0.1", port: seed.port)])
        try await within("it joins") { try await node.waitUntilJoined() }
        #expect(node.problems.isEmpty)
        #expect(self.log.with(ProblemKind.noSeedAnswers.message).map(\.level) == [.warning])
        #expect(self.log.with("problem ended").map { $0.metadata["problem"] } == ["no_seed_answers"])
        await node.shutdown()
        await seed.shutdown()
    }

    @Test func eachLimitIsLoggedOnceAndEndsAfterAQuietTime() async throws {
        let node = try self.node()
        for _ in 0..<50 {
            node.handle(.limit(GoferBrokeError(code: .tooManyKeys, operation: "", reason: "too many keys"), participant: "n2"))
            node.handle(.limit(GoferBrokeError(code: .queueFull, operation: "", reason: "too many clients"), participant: nil))
        }
        #expect(node.problems.map(\.summary) == ["limit reached (member n2: too many keys)", "limit reached (too many clients)"])
        #expect(self.log.with("limit reached").map(\.level) == [.warning, .warning])
        node.checkProblems(load: GossipLoad(), at: .now + .seconds(121))
        #expect(node.problems.isEmpty && self.log.with("problem ended").count == 2)
        await node.shutdown()
    }

    @Test func aFailedWriteIsAProblemThatIsLoggedOnce() async throws {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent(Unique.name("problems")).path
        var configuration = GossipNode.Configuration(cluster: Unique.name("problems"), name: "n1")
        configuration.node.dataDirectory = directory
        let node = try GossipNode(configuration: configuration, logger: self.log.logger())
        try node.start()
        try await node.waitUntilJoined()
        try FileManager.default.removeItem(atPath: directory)
        try await node.set(.limit, to: 1)
        try await eventually("the problem is logged") { !self.log.with(ProblemKind.dataDirectoryUnwritable.message).isEmpty }
        #expect(node.problems.first?.summary.contains(directory) == true)
        await node.shutdown()
        node.checkProblems(load: GossipLoad(), at: .now)
        #expect(node.problems.map(\.code) == [.dataDirectoryUnwritable])
        #expect(self.log.with(ProblemKind.dataDirectoryUnwritable.message).map(\.level) == [.error])
    }

    @Test func aFullDiskHasItsOwnCodeAndEndsWithASuccessfulWrite() async throws {
        let node = try self.node()
        node.checkStorage(GoferBrokeError(code: .diskFull, operation: "", reason: "no space left"), at: .now)
        node.checkStorage(nil, at: .now)
        try await eventually("it ends") { self.log.with("problem ended").map { $0.metadata["problem"] } == ["data_directory_full"] }
        #expect(self.log.with(ProblemKind.dataDirectoryFull.message).map { $0.metadata["detail"] } == ["no space left"])
        #expect(node.problems.isEmpty)
        await node.shutdown()
    }

    @Test func pacingIsAProblemOnlyWhileChangesKeepWaiting() async throws {
        let node = try self.node()
        let start = ContinuousClock.now + .seconds(3_600)
        var load = GossipLoad()
        load.isPacing = true
        let secondsWithProblem = (0..<120).filter { second in
            load.pendingCount = (40..<100).contains(second) ? 500 : 0
            node.checkProblems(load: load, at: start + .seconds(second))
            return node.problems.map(\.code) == [.sustainedPacing]
        }
        #expect(secondsWithProblem == Array(70..<104))
        await node.shutdown()
    }
}
