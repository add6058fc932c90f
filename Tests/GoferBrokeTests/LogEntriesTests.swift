// SPDX-License-Identifier: Apache-2.0
// Reading a node's own log.

import Foundation
import GoferBrokeConfiguration
import Logging
import Testing

@testable import GoferBroke

@Suite(.hangLimit) struct LogEntriesTests {
    private let log = LogRecorder()

    private func node() throws -> GossipNode {
        try GossipNode(configuration: .init(cluster: Unique.name("log"), name: "n1"), logger: self.log.logger(level: .warning))
    }

    private func rest(of iterator: inout GossipNode.LogEntries.Iterator) async -> [GossipNode.LogEntry] {
        var entries: [GossipNode.LogEntry] = []
        while let entry = await iterator.next() {
            entries.append(entry)
        }
        return entries
    }

    @Test func eachReaderAndTheLoggerKeepTheirOwnLevel() async throws {
        let node = try self.node()
        var debug = node.logEntries(level: .debug).makeAsyncIterator()
        var errors = node.logEntries(level: .error).makeAsyncIterator()
        let before = Date()
        for level in [Logger.Level.trace, .debug, .warning, .error] {
            node.logger.log(level: level, "line", metadata: ["key": "value"])
        }
        await node.shutdown()
        let entries = await self.rest(of: &debug).filter { $0.message == "line" }
        #expect(entries.map(\.level) == [.debug, .warning, .error])
        #expect(entries.allSatisfy { $0.metadata == ["key": "value"] && $0.time >= before && $0.droppedCount == 0 })
        #expect(await self.rest(of: &errors).map(\.level) == [.error])
        #expect(self.log.with("line").map(\.level) == [.warning, .error])
    }

    @Test func aSlowReaderGetsTheNewestLinesAndTheNumberOfDroppedOnes() async throws {
        let node = try self.node()
        var reader = node.logEntries().makeAsyncIterator()
        for index in 0..<5_000 {
            node.logger.info("\(index)")
        }
        await node.shutdown()
        let entries = await self.rest(of: &reader)
        #expect(entries.map(\.message) == (3_976..<5_000).map { "\($0)" })
        #expect(entries.map(\.droppedCount) == [3_976] + Array(repeating: 0, count: 1_023))
    }

    @Test func linesBelowTheLoggersLevelAreBuiltOnlyWhileSomebodyReads() async throws {
        let node = try self.node()
        #expect(node.logger.logLevel == .warning)
        withExtendedLifetime(node.logEntries(level: .trace).makeAsyncIterator()) {
            #expect(node.logger.logLevel == .trace)
        }
        #expect(node.logger.logLevel == .warning)
        await node.shutdown()
    }

    @Test func theSequenceOfAStoppedNodeIsEmpty() async throws {
        let node = try self.node()
        await node.shutdown()
        var reader = node.logEntries().makeAsyncIterator()
        #expect(await self.rest(of: &reader).isEmpty)
    }
}
