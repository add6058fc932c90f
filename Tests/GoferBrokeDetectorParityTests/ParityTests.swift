// SPDX-License-Identifier: Apache-2.0
// Holds the Swift detector and the C detector to the same decisions, apart from the intended differences.

import Foundation
import GoferBrokeMembership
import Testing

@Suite("Both detectors")
struct ParityTests {
    /// The seeds are fixed. `DETECTOR_TRACES` runs more of them.
    private static let traceCount = ProcessInfo.processInfo.environment["DETECTOR_TRACES"].flatMap(UInt64.init) ?? 400

    @Test func randomTracesShowOnlyIntendedDifferences() throws {
        var reached: [Situation: Int] = [:]
        var comparedToTheEnd: UInt64 = 0
        for seed in 1...Self.traceCount {
            let random = RandomTrace(seed: seed)
            let comparison = Comparison(try Replay(random.trace))
            if comparison.unexplained != nil {
                Issue.record("seed \(seed): \(comparison.report)")
            }
            self.checkOutcome(of: comparison.replay, victims: random.victims, seed: seed)
            for situation in Situation.all(in: comparison) {
                reached[situation, default: 0] += 1
            }
            comparedToTheEnd += comparison.end == random.trace.duration ? 1 : 0
        }
        for situation in Situation.allCases {
            #expect(reached[situation, default: 0] >= 5, "too few traces compare the situation \(situation)")
        }
        #expect(comparedToTheEnd * 10 >= Self.traceCount * 6, "the intended differences end too many comparisons early")
    }

    /// This holds after the detectors have diverged, too.
    private func checkOutcome(of replay: Replay, victims: Set<Int>, seed: UInt64) {
        let aliveInSwift = replay.finalStatuses[.swift]?.map { $0 == .alive }
        let aliveInC = replay.finalStatuses[.c]?.map { $0 == .alive }
        #expect(aliveInSwift == aliveInC, "seed \(seed): different members are alive at the end")
        for (side, log) in replay.logs {
            let dead = Set(log.filter { $0.decision.choice == .declare(.dead) }.map(\.decision.member))
            #expect(dead.isSubset(of: victims), "seed \(seed): \(side) declares a healthy member dead")
        }
    }

    @Test(arguments: IntendedDifference.all.map(\.rule))
    func eachIntendedDifferenceHasATraceThatNeedsIt(rule: String) throws {
        let difference = try #require(IntendedDifference.all.first { $0.rule == rule })
        let replay = try Replay(difference.example)
        let withAll = Comparison(replay)
        #expect(withAll.unexplained == nil, "\(withAll.report)")
        let withoutIt = Comparison(replay, allowing: IntendedDifference.all.filter { $0.rule != rule })
        #expect(withoutIt.unexplained != nil, "the difference is gone, so remove it here and from FAILURE-DETECTION.md")
    }

    @Test func theTableInTheDocsNamesExactlyTheIntendedDifferences() throws {
        let root = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let page = try String(contentsOfFile: root + "/docs/design/FAILURE-DETECTION.md", encoding: .utf8)
        let section = page.split(separator: "\n").drop { !$0.hasPrefix("## The built-in ") }.dropFirst().prefix { !$0.hasPrefix("#") }
        let rules = section.filter { $0.hasPrefix("| `") }.map { String($0.split(separator: "`")[1]) }
        #expect(rules.sorted() == IntendedDifference.all.map(\.rule).sorted())
    }
}
