// SPDX-License-Identifier: Apache-2.0
// The sample of members that gofer doctor asks to compare their state.

import Testing

@testable import GoferBroke
@testable import gofer

@Suite struct DoctorSampleTests {
    @Test(arguments: [1, 3, 1_024]) func allMembersOfASmallClusterCheck(size: Int) {
        let names = (0..<size).map { "n\($0)" }
        #expect(Inspection.checkers(among: names, asking: "n0", liveCount: size) == Set(names))
    }

    @Test func theSampleIsSpreadAndIncludesTheAskingNode() {
        let names = (10_000..<20_000).map { "n\($0)" }
        let sample = Inspection.checkers(among: names, asking: "n17777", liveCount: names.count)
        let hundreds = Set(sample.map { String($0.prefix(4)) })
        #expect((104...105).contains(sample.count))
        #expect((0..<5).contains { _ in Inspection.checkers(among: names, asking: "n17777", liveCount: names.count) != sample })
        #expect(sample.contains("n17777"))
        #expect(hundreds.count == 100)
    }

    @Test func aMemberThatFailedItsCheckWasInTheSample() throws {
        var survey = try Patient().survey
        survey.reports[1].check = nil
        survey.reports[2].check = nil
        survey.add(NoReplyAnswer(node: "c", code: "timed_out", message: ""))
        #expect(survey.unsampledCount == 1)
    }
}
