// SPDX-License-Identifier: Apache-2.0
// The live view of a group, and scoped values, through faults.

import GoferBroke
import GoferBrokeSimulation
import Testing

@Suite(.cpuBound) struct LiveGroupTests {
    /// What each node's reader has, built from the differences alone.
    final class Rosters: Sendable {
        let lists = Mutex([String: [String: Int]]())

        func follow(on node: any ClusterNode) async {
            var list: [String: Int] = [:]
            for await update in node.liveValues(group: "users", as: Int.self) {
                for entry in update.removed { #expect(list.removeValue(forKey: "\(entry.owner)/\(entry.key)") == entry.value) }
                for entry in update.added { #expect(list.updateValue(entry.value, forKey: "\(entry.owner)/\(entry.key)") == nil) }
                for entry in update.changed {
                    let old = list.updateValue(entry.value, forKey: "\(entry.owner)/\(entry.key)")
                    #expect(old != nil && old != entry.value)
                }
                #expect(update.all.map { "\($0.owner)/\($0.key)" } == list.keys.sorted())
                #expect(update.count == list.count)
                for key in Set((update.added + update.changed + update.removed).map(\.key)) {
                    #expect(update.entries(for: key) == update.all.filter { $0.key == key })
                }
                self.lists.withLock { $0[node.name] = list }
            }
        }
    }

    @Test(arguments: UInt64(1)...5) func everyNodeListsTheValuesOfTheLiveOwners(seed: UInt64) async throws {
        var options = SimulatedCluster.Options(seed: seed)
        options.isFalseDeathFatal = false
        let (cluster, rosters, starts) = (SimulatedCluster(options), Rosters(), Mutex([String: Int]()))
        func add(_ name: String) throws -> SimulatedNode {
            try cluster.add(name) { node in
                let start = starts.withLock { starts in
                    starts[name, default: 0] += 1
                    return starts[name, default: 0]
                }
                if start == 1 { try await node.set(DeltaKey<Int>("users", "stored"), to: 0) }
                try await node.withValue(start, for: DeltaKey("users", "start-\(start)")) { await rosters.follow(on: node) }
            }
        }
        func compare(_ step: Comment, among nodes: [SimulatedNode]) async throws {
            try await cluster.run(for: .seconds(40))
            var expected: [String: Int] = [:]
            for node in nodes {
                let start = starts.withLock { $0[node.name, default: 0] }
                expected["\(node.name)/stored"] = node.value(of: DeltaKey<Int>("users", "stored"))
                expected["\(node.name)/start-\(start)"] = start
            }
            for node in nodes { #expect(rosters.lists.withLock { $0[node.name] } == expected, step) }
        }
        let (a, b, c, d) = (try add("a"), try add("b"), try add("c"), try add("d"))
        try await compare("start", among: [a, b, c, d])
        cluster.kill(d)
        try await compare("crash", among: [a, b, c])
        let e = try add("e")
        try await compare("late join", among: [a, b, c, e])
        cluster.restart(d)
        cluster.restart(b)
        cluster.restart(a, keepsData: false, seeds: [c])
        try await compare("restart", among: [a, b, c, d, e])
        #expect(d.value(of: DeltaKey<Int>("users", "stored")) == 0)
        cluster.split([[a, b, e], [c, d]])
        try await c.set(DeltaKey<Int>("users", "stored"), to: 5)
        try await compare("partition", among: [a, b, e])
        cluster.heal()
        try await compare("healed", among: [a, b, c, d, e])
        cluster.leave(c)
        try await compare("leave", among: [a, b, d, e])
    }

    @Test(arguments: UInt64(1)...10) func theScopedValuesOfADeadProcessDoNotReturnWithItsSuccessor(seed: UInt64) async throws {
        let cluster = SimulatedCluster(seed: seed)
        let added = Mutex([String]())
        for name in ["a", "b", "c"] {
            try cluster.add(name) { node in
                for await update in node.liveValues(group: "users", as: Int.self) {
                    added.withLock { $0 += update.added.map { "\(name) sees \($0.key)" } }
                }
            }
        }
        let d = try cluster.add("d")
        for number in 0..<100 { try await d.set(DeltaKey("other", "\(number)"), to: [UInt8](repeating: 0, count: 10_000)) }
        try await d.set(DeltaKey("users", "stored"), to: 1)
        d.runtime?.spawn { _ = try? await d.withValue(1, for: DeltaKey("users", "ghost")) { await NodeSignal().wait() } }
        try await cluster.run(for: .seconds(10))
        cluster.kill(d)
        try await cluster.run(for: .seconds(10))
        added.withLock { $0 = [] }
        cluster.restart(d)
        try await cluster.run(for: .seconds(10))
        #expect(added.withLock { $0.sorted() } == ["a sees stored", "b sees stored", "c sees stored"])
    }

    @Test func aTotalKeepsTheValuesOfADeadMember() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let (a, b) = (try cluster.add("a"), try cluster.add("b"))
        try await b.set(DeltaKey("wins", "ada"), to: 3)
        try await cluster.run(for: .seconds(5))
        cluster.kill(b)
        try await cluster.run(for: .seconds(20))
        try await cluster.run {
            for isIncluded in [true, false] {
                let first = await a.liveValues(group: "wins", as: Int.self, includingDeparted: isIncluded).first { _ in true }
                #expect(first?.all.map(\.value) == (isIncluded ? [3] : []))
            }
        }
    }

    struct Counted: DeltaValue {
        static let decodings = Mutex(0)
        static var deltaValueType: DeltaValueType { .bytes }
        let bytes: [UInt8]

        init(_ byte: UInt8) { self.bytes = [byte] }
        init?(deltaBytes: [UInt8]) {
            Self.decodings.withLock { $0 += 1 }
            self.bytes = deltaBytes
        }
        func deltaBytes() -> [UInt8] { self.bytes }
    }

    @Test func theFirstUpdateHasEverythingAndLaterOnesCostOnlyTheirChange() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let node = try cluster.add("a")
        try await cluster.run {
            var empty = node.liveValues(group: "none", as: Int.self).makeAsyncIterator()
            #expect(await empty.next()?.all.isEmpty == true)
            for number in 0..<3_000 { try await node.set(DeltaKey("g", "\(number)"), to: Counted(0)) }
            var updates = node.liveValues(group: "g", as: Counted.self).makeAsyncIterator()
            #expect(await updates.next()?.added.count == 3_000)
            try await node.set(DeltaKey("g", "1"), to: Counted(0))
            try await node.set(DeltaKey("g", "2"), to: Counted(1))
            try await node.set(DeltaKey("g", "3"), to: "another type")
            let update = try #require(await updates.next())
            #expect(update.added.isEmpty && update.changed.map(\.key) == ["2"] && update.removed.map(\.key) == ["3"])
        }
        #expect(Counted.decodings.withLock { $0 } == 3_001)
        #expect(cluster.trace.count { $0.contains("ignoring a value of the wrong type") } == 1)
    }

    @Test func aKeyOfTwoScopesStaysUntilBothHaveEnded() async throws {
        let node = try SimulatedCluster(seed: 1).add("a")
        let key = DeltaKey<Int>("users", "ada")
        try await node.withValue(1, for: key) {
            try await node.withValue(2, for: key) {}
            #expect(node.value(of: key) == 2)
        }
        #expect(node.value(of: key) == nil)
    }
}
