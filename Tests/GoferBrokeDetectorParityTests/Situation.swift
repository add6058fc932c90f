// SPDX-License-Identifier: Apache-2.0
// The situations that the random traces must reach. One counts only if both detectors have agreed on it before they diverged.

import GoferBrokeMembership

enum Situation: CaseIterable {
    case deathByCrash
    case deathOfSilentHost
    case deathBySoleObserver
    case deathOfUnobservedMember
    case deathsAcrossPartition
    case returnFromDeath
    case probeAfterHangUp
    case confirmedReport
    case refutedOwnReport
    case retractionByOthers
    case dialBack
    case decisionAfterOwnPause

    static func all(in comparison: Comparison) -> [Situation] {
        let story = Story(trace: comparison.replay.trace, agreed: comparison.agreed)
        return Self.allCases.filter { situation in story.agreed.contains { story.shows(situation, at: $0.time, $0.decision) } }
    }
}

private struct Story {
    var trace: Trace
    var agreed: Replay.Log

    func shows(_ situation: Situation, at time: Milliseconds, _ decision: Decision) -> Bool {
        let member = decision.member
        switch (situation, decision.choice) {
        case (.deathByCrash, .declare(.dead)):
            return self.hasAccused(member, of: .crashed, by: time)
        case (.deathOfSilentHost, .declare(.dead)):
            return self.hasAccused(member, of: .silent, by: time)
        case (.deathBySoleObserver, .declare(.dead)):
            return self.trace.memberCount == 2 && self.hasAccused(member, of: .silent, by: time)
        case (.deathOfUnobservedMember, .declare(.dead)):
            return !self.trace.neighbours(of: 0).contains(member)
        case (.deathsAcrossPartition, .declare(.dead)):
            // Two members that fell silent together.
            let silenced = self.trace.events.compactMap { time, event in
                if case .path(let member, .silent) = event { (time: time, member: member) } else { nil }
            }
            let start = silenced.first { $0.member == member }?.time
            return silenced.contains { $0.time == start && $0.member != member && self.hasDied($0.member, by: time) }
        case (.returnFromDeath, .declare(.alive)):
            return self.hasDied(member, by: time)
        case (.probeAfterHangUp, .probe):
            return self.hasEvent(in: time...time) { $0 == .linkCloses(member, .reset) || $0 == .linkCloses(member, .ended) }
        case (.confirmedReport, .accuse(.unreachable, _)):
            return self.hasEvent(in: 0...time) { if case .report(member, _, _) = $0 { true } else { false } }
        case (.refutedOwnReport, .retract):
            return self.hasEvent(in: time...time) { $0 == .refutation(member) }
        case (.retractionByOthers, .declare(.alive)):
            return self.hasEvent(in: time...time) { if case .retraction(member, _) = $0 { true } else { false } }
        case (.dialBack, .dialBack):
            return true
        case (.decisionAfterOwnPause, _):
            return self.hasEvent(in: 0...time) { if case .ownPause = $0 { true } else { false } }
        default:
            return false
        }
    }

    private func hasEvent(in window: ClosedRange<Milliseconds>, where isMeant: (Event) -> Bool) -> Bool {
        self.trace.events.contains { window.contains($0.time) && isMeant($0.event) }
    }

    private func hasDied(_ member: Int, by time: Milliseconds) -> Bool {
        self.agreed.contains { $0.time <= time && $0.decision == Decision(member: member, choice: .declare(.dead)) }
    }

    private func hasAccused(_ member: Int, of reason: AccusationReason, by time: Milliseconds) -> Bool {
        self.agreed.contains { $0.time <= time && $0.decision == Decision(member: member, choice: .accuse(reason, incarnation: 0)) }
    }
}
