// SPDX-License-Identifier: Apache-2.0
// What a node lists and logs about the core's problems and its own.

import Foundation
import GoferBrokeConfiguration
import Logging
import Testing

@testable import GoferBroke

@Suite struct ProblemCodeTests {
    @Test func theReferenceListsExactlyTheCodesWithTheirSeverities() throws {
        let page = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("../../docs/reference/PROBLEM-CODES.md")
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
        try await eventually("the problem begins") { !node.problems.isEmpty }
        #expect(node.problems.map(\.code) == [.noSeedAnswers])
        #expect(node.problems.first?.summary.contains("127.0.0.1:1") == true)

        let seed = try GossipNode(configuration: .init(cluster: node.cluster, name: "seed"), logger: quietLogger())
        try seed.start()
        try node.setSeeds([Endpoint(host: "127.0.0.1", port: seed.port)])
        try await within("it joins") { try await node.waitUntilJoined() }
        #expect(node.problems.isEmpty)
        #expect(self.log.with("cannot join the cluster: no seed answers").map(\.level) == [.warning])
        #expect(self.log.with("problem ended").map { $0.metadata["problem"] } == ["no_seed_answers"])
        await node.shutdown()
        await seed.shutdown()
    }

    @Test func aReportedProblemIsLoggedOnceAndEndsAfterItsQuietTime() async throws {
        let node = try self.node()
        let code = Problem.Code(rawValue: "late")
        for detail in ["first", "second"] {
            node.processRuntime.report(code, message: "it is late", detail: detail, advice: "hurry", quietTime: .seconds(3_600))
            try await eventually("it is logged") { !self.log.with("it is late").isEmpty }
        }
        #expect(node.problems.map(\.description) == ["late: it is late (second); hurry"])
        #expect(abs(try #require(node.problems.first).since.timeIntervalSinceNow) < 600)
        node.processRuntime.report(code, message: "it is late", detail: "third", advice: "hurry", quietTime: .milliseconds(1))
        try await eventually("it ends") { self.log.with("problem ended").map { $0.metadata["was"] } == ["it is late (third)"] }
        let lines = self.log.with("it is late")
        #expect(lines.map(\.level) == [.warning] && node.problems.isEmpty)
        #expect(["problem", "detail", "advice"].map { lines.first?.metadata[$0] } == ["late", "first", "hurry"])
        await node.shutdown()
    }

    @Test func aProblemJustBeforeAShutdownIsLoggedAndStaysListed() async throws {
        let node = try self.node()
        node.processRuntime.report(Problem.Code(rawValue: "late"), message: "it is late", detail: "", advice: "", quietTime: .seconds(60))
        await node.shutdown()
        #expect(self.log.with("it is late").count == 1 && node.problems.map(\.code.rawValue) == ["late"])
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
        let message = "disk writes are failing; some changes are in memory only"
        try await eventually("the problem is logged") { !self.log.with(message).isEmpty }
        #expect(node.problems.first?.summary.contains(directory) == true)
        await node.shutdown()
        #expect(node.problems.map(\.code) == [.dataDirectoryUnwritable])
        #expect(self.log.with(message).map(\.level) == [.error])
    }
}
