// SPDX-License-Identifier: Apache-2.0

import Foundation
import GoferBroke
import Testing

@testable import GoferBrokeKit

/// The C, Go and Python tests read the same vectors. The file describes their format.
@Suite(.cpuBound) struct ShardTableTests {
    private static func split(_ text: String, at separator: Character) -> [String] {
        text.split(separator: separator).map { $0 == "-" ? "" : String($0) }
    }

    private static func vectors(_ kind: String) throws -> [[String]] {
        let url = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent().appending(path: "Vectors/placement.txt")
        let lines = Self.split(try String(contentsOf: url, encoding: .utf8), at: "\n").map { Self.split($0, at: " ") }
        let found = lines.filter { $0.first == kind }.map { Array($0.dropFirst()) }
        #expect(found.count >= 5)
        return found
    }

    private static func member(_ name: String, _ tags: [String: String]) -> Member {
        var member = Member(name: name, generation: 1)
        member.tags = tags
        return member
    }

    @Test func shardsWeightsAndScoresMatchTheVectors() throws {
        for line in try Self.vectors("shard") {
            #expect(CorePlacement.shard(of: Array(line[0].utf8), count: try #require(Int(line[1]))) == Int(line[2]))
        }
        for line in try Self.vectors("weight") {
            #expect(Self.member("a", ["weight": line[0], "draining": line[1]]).weight == UInt32(line[2]))
        }
        for line in try Self.vectors("score") {
            #expect(Self.member(line[1], ["weight": line[2]]).score(for: line[0]) == UInt64(line[3]))
        }
    }

    @Test func assignmentsMatchTheVectors() throws {
        for line in try Self.vectors("assign") {
            let members = Self.split(line[2], at: ",").map { Self.split($0, at: ":") }
                .map { Self.member($0[0], ["zone": $0[1], "weight": $0[2]]) }
            let table = try ShardTable(members: members, count: try #require(Int(line[0])), replicas: try #require(Int(line[1])))
            #expect(table.owners == line.dropFirst(3).map { Self.split($0, at: ",") })
        }
    }

    @Test func aKeyBelongsToTheOwnersOfItsShard() throws {
        let table = try ShardTable(members: ["a", "b", "c"].map { Self.member($0, [:]) }, count: 256, replicas: 2)
        for line in try Self.vectors("shard") where line[1] == "256" {
            let shard = try #require(Int(line[2]))
            #expect(table.shard(of: line[0]) == shard)
            #expect(table.owners(of: line[0]) == table.owners[shard])
        }
    }

    @Test(arguments: [(["a"], 0, 1), (["a"], -1, 1), (["a"], Int.max, 1), (["a"], 1, 0), (["a"], 1, 17), ([""], 1, 1), (["a", "a"], 1, 1)])
    func badArgumentsAreRefused(names: [String], count: Int, replicas: Int) {
        let error = #expect(throws: GoferBrokeError.self) {
            try ShardTable(members: names.map { Self.member($0, [:]) }, count: count, replicas: replicas)
        }
        #expect(error?.code == .invalidArgument)
    }
}
