// SPDX-License-Identifier: Apache-2.0
// Holds the mismatches of a replay to the intended differences.

struct Comparison {
    let replay: Replay
    /// The first mismatch that no intended difference explains.
    private(set) var unexplained: Mismatch?
    /// The steps before this time were compared. In the step at this time, the detectors diverged.
    private(set) var end: Milliseconds

    init(_ replay: Replay, allowing differences: [IntendedDifference] = IntendedDifference.all) {
        self.replay = replay
        self.end = replay.trace.duration
        for step in replay.mismatches {
            let consequences = step.map { mismatch in differences.compactMap { $0.explain(mismatch, replay) } }
            // One decision leads to others in the same step, as a report leads to a suspicion.
            let hasDiverged = consequences.contains { !$0.isEmpty && !$0.contains(.harmless) }
            if !hasDiverged {
                self.unexplained = zip(step, consequences).first { $1.isEmpty }?.0
            }
            if hasDiverged || self.unexplained != nil {
                self.end = step[0].time
                return
            }
        }
    }

    /// The decisions that both detectors made in the same step, before they diverged.
    var agreed: Replay.Log {
        let ofC = self.replay.logs[.c, default: []]
        return self.replay.logs[.swift, default: []].filter { entry in entry.time < self.end && ofC.contains { $0 == entry } }
    }

    /// The unexplained mismatch, the trace, and both detectors' decisions about that member.
    var report: String {
        guard let mismatch = self.unexplained else { return "no unexplained mismatch" }
        var lines = self.replay.trace.events.map { (time: $0.time, text: "\($0.event)") }
        for side in [Side.swift, .c] {
            let log = self.replay.logs[side, default: []].filter { $0.decision.member == mismatch.member }
            lines += log.map { ($0.time, "    \(side): \($0.decision.choice)") }
        }
        let heading = "at \(mismatch.time) ms only \(mismatch.side) chose \(mismatch.choice) for member \(mismatch.member)"
        let story = lines.filter { $0.time <= mismatch.time + 2_000 }.sorted { $0.time < $1.time }.map { "\($0.time) \($0.text)" }
        return (["\(heading) of \(self.replay.trace.memberCount)"] + story).joined(separator: "\n")
    }
}
