// SPDX-License-Identifier: Apache-2.0
// The differences between the detectors that are intended. docs/design/FAILURE-DETECTION.md gives the reason for each.

import GoferBrokeMembership

/// What a mismatch means for the rest of the trace.
enum Consequence {
    /// It changes no later decision, so the comparison goes on.
    case harmless
    /// The detectors are in different states now, so only the outcomes of the trace can be compared.
    case diverges
}

struct IntendedDifference: Sendable {
    /// As the table names it.
    var rule: String
    /// A trace in which this difference, and no other, explains a mismatch.
    var example: Trace
    /// Returns nil unless this difference can have caused the mismatch. Keep it narrow, because it hides any drift that it accepts.
    var explain: @Sendable (Mismatch, Replay) -> Consequence?

    static let all: [IntendedDifference] = [
        .stretchedByLocalHealth, .needsFinalProbe, .hasReprieve, .isSilent, .discountOwnPause, .endOfRefutationTime, .chooseHelpers,
        .confirmDoubt, .startQueuedRounds, .probeBeforeReporting, .staysDead, .proofOfCrash, .reviewTogether, .adaptTicks,
    ]
}

extension IntendedDifference {
    /// After two reports against this node, Swift allows a silent member a longer pause.
    static let stretchedByLocalHealth = IntendedDifference(
        rule: "stretchedByLocalHealth",
        example: Trace(
            memberCount: 3,
            duration: 12_000,
            hasLocalHealth: true,
            events: [(3_000, .path(1, .silent)), (5_000, .report(0, by: 2, .silent)), (6_000, .report(0, by: 2, .silent))]
        ),
        explain: { mismatch, _ in
            mismatch.circumstances.hadBadHealth ? .diverges : nil
        }
    )

    /// C probes a member once more although it has reported the member itself.
    static let needsFinalProbe = IntendedDifference(
        rule: "needsFinalProbe",
        example: Trace(memberCount: 2, duration: 20_000, events: [(3_000, .path(1, .silent))]),
        explain: { mismatch, replay in
            mismatch.circumstances.majorityAt == nil ? nil : explainByFinalProbe(mismatch, replay)
        }
    )

    private static func explainByFinalProbe(_ mismatch: Mismatch, _ replay: Replay) -> Consequence? {
        let circumstances = mismatch.circumstances
        let other = mismatch.side.other
        let aroundStart = -Host.probeTimeout...Host.probeTimeout
        let isOtherProbing = replay.does(other, choose: .patientProbe, within: -Host.finalProbeTime...Host.probeTimeout, of: mismatch)
        let isOtherFollowing =
            replay.does(other, choose: mismatch.choice, within: 0...Host.finalProbeTime, of: mismatch)
            || replay.isOvertaken(within: Host.finalProbeTime, after: mismatch)
        switch mismatch.choice {
        case .patientProbe where circumstances.isObserved || circumstances.isLinked:
            // C's final probe also replaces a reporter's repeated probe, and moves the next one.
            return circumstances.path.isRunning ? .diverges : .harmless
        case .patientProbe where mismatch.side == .c && circumstances.heardAt >= circumstances.suspectedAt - Trace.step:
            return .diverges
        case .patientProbe:
            // Other nodes must agree that it is needed. Only its start may differ.
            if replay.does(other, choose: .patientProbe, within: aroundStart, of: mismatch) {
                return .harmless
            }
            // A member's return calls for final probes for 10 s, which may end between the two starts.
            let hasNeedEnded = replay.declaresAnother(.alive, within: -10_000...Host.probeTimeout - 10_000, of: mismatch)
            return hasNeedEnded || replay.isOvertaken(within: Host.probeTimeout, after: mismatch) ? .diverges : nil
        case .askHelpers:
            return replay.does(mismatch.side, choose: .patientProbe, within: 0...0, of: mismatch) ? .harmless : nil
        case .accuse where mismatch.side == .c && replay.does(.c, choose: .patientProbe, within: -Trace.step...0, of: mismatch):
            // The final probe was refused.
            return .diverges
        case .quickProbe where mismatch.side == .swift:
            // C has no second round beside its final probe.
            return isOtherProbing ? .diverges : nil
        case .accuse(.unreachable, _), .declare(.dead):
            return isOtherProbing && isOtherFollowing ? .diverges : nil
        default:
            return nil
        }
    }

    /// A majority forms before the link is silent. Swift declares the member dead, and C first waits for that silence.
    static let hasReprieve = IntendedDifference(
        rule: "hasReprieve",
        example: Trace(
            memberCount: 5,
            duration: 12_000,
            events: [(2_400, .path(1, .silent))] + (2...4).map { (3_000, .report(1, by: $0, .silent)) }
        ),
        explain: { mismatch, _ in
            guard mismatch.followsMajority else { return nil }
            let isHeardButDead = mismatch.side == .swift && mismatch.choice == .declare(.dead) && mismatch.circumstances.isHeard
            let hasJustAnswered = mismatch.time - mismatch.circumstances.heardAt <= Host.finalProbeTime
            let isProbedAgain = mismatch.side == .c && mismatch.choice == .patientProbe && hasJustAnswered
            return isHeardButDead || isProbedAgain ? .diverges : nil
        }
    )

    /// An early heartbeat widens Swift's deviation more than C's, so C probes first.
    static let isSilent = IntendedDifference(
        rule: "isSilent",
        example: Trace(
            memberCount: 3,
            duration: 14_000,
            events: [(4_950, .heartbeat(1, roundTrip: 2)), (4_950, .path(1, .silent))]
        ),
        explain: { mismatch, _ in
            let circumstances = mismatch.circumstances
            let isQuiet = mismatch.time - circumstances.heardAt > Host.heartbeatInterval
            return circumstances.hasOutlier && circumstances.isLinked && isQuiet && mismatch.choice.isProbe ? .diverges : nil
        }
    )

    /// A round fails during the recovery from a pause. Swift repeats it after the recovery, and C at once.
    static let discountOwnPause = IntendedDifference(
        rule: "discountOwnPause",
        example: Trace(
            memberCount: 3,
            duration: 12_000,
            events: [(3_000, .path(1, .silent)), (3_000, .linkCloses(1, .timedOut)), (3_100, .ownPause(4_000))]
        ),
        explain: { mismatch, replay in
            // The pause may also have cost a link one interval of its statistics, which moves the start of a later silence.
            let isSilence = mismatch.choice.isProbe && mismatch.circumstances.isLinked && replay.status(.c, before: mismatch) == .alive
            let isNearlyAgreed = replay.does(mismatch.side.other, choose: mismatch.choice, within: 0...2 * Host.tick, of: mismatch)
            let followsPause = replay.trace.events.contains { time, event in
                guard case .ownPause(let duration) = event else { return false }
                // A suspicion that spans the pause ends within `NodeFaultyAfter` and a final probe.
                let span = isSilence && isNearlyAgreed ? Milliseconds.max : 12_000
                return (0...span).contains(mismatch.time - (time + duration))
            }
            return followsPause ? .diverges : nil
        }
    )

    /// Quick round trips follow a slow one. Swift has mostly forgotten it when a majority forms, and C has not.
    static let endOfRefutationTime = IntendedDifference(
        rule: "endOfRefutationTime",
        example: Trace(
            memberCount: 3,
            duration: 20_000,
            events: [
                (2_700, .heartbeat(2, roundTrip: 1_000)), (3_000, .path(1, .silent)), (3_000, .linkCloses(1, .timedOut)),
                (7_000, .report(1, by: 2, .silent)),
            ]
        ),
        explain: { mismatch, replay in
            let followsSlowTrip = replay.hasEvent(within: -10 * Host.heartbeatInterval...0, of: mismatch) { event in
                guard case .heartbeat(_, let roundTrip) = event else { return false }
                // Eight shorter ones fit into the least refutation time.
                return roundTrip > 1_500 / 8
            }
            return followsSlowTrip && mismatch.followsMajority && mismatch.choice == .declare(.dead) ? .diverges : nil
        }
    )

    /// C asks helpers when it confirms a report.
    static let chooseHelpers = IntendedDifference(
        rule: "chooseHelpers",
        example: Trace(memberCount: 5, duration: 5_000, events: [(3_000, .report(1, by: 2, .silent))]),
        explain: { mismatch, replay in
            let path = mismatch.circumstances.path
            if path == .indirect, mismatch.choice == .patientProbe, !mismatch.circumstances.isLinked {
                // Each has its own detour, and `doubtDetours` applies if that helper is suspected, dies or leaves.
                let past = -mismatch.time...0
                let hasFailure = [MemberStatus.suspect, .dead].contains { replay.declaresAnother($0, within: past, of: mismatch) }
                return hasFailure || replay.hasLeave(within: past, of: mismatch) ? .diverges : nil
            }
            guard mismatch.choice == .askHelpers, mismatch.side == .c || mismatch.circumstances.hasDetours else { return nil }
            // If only one detector has started a round, that is a mismatch of its own.
            let isRoundInBoth = replay.logs[mismatch.side.other, default: []].contains {
                $0.time == mismatch.time && $0.decision.member == mismatch.member && $0.decision.choice.isProbe
            }
            return isRoundInBoth && (path == .indirect || path == .undiallable) ? .diverges : .harmless
        }
    )

    /// A report follows an assumed heartbeat. Only C knows that nothing was received, and probes at once.
    static let confirmDoubt = IntendedDifference(
        rule: "confirmDoubt",
        example: Trace(
            memberCount: 3,
            duration: 6_000,
            events: [(3_000, .path(1, .silent)), (4_350, .assumedHeartbeat(1)), (4_400, .report(1, by: 2, .silent))]
        ),
        explain: { mismatch, _ in
            let circumstances = mismatch.circumstances
            let wasJustAssumed = circumstances.isHeartbeatAssumed && mismatch.time - circumstances.heardAt <= Host.probeTimeout
            return wasJustAssumed && mismatch.side == .c && mismatch.choice == .quickProbe ? .diverges : nil
        }
    )

    /// Seventy links are lost at once. Swift starts the last rounds as its rate allows, and C when others have ended.
    static let startQueuedRounds = IntendedDifference(
        rule: "startQueuedRounds",
        example: Trace(
            memberCount: 71,
            duration: 2_000,
            events: (1...70).flatMap { [(0, .linkOpens($0)), (1_000, .path($0, .silent)), (1_000, .linkCloses($0, .timedOut))] }
        ),
        explain: { mismatch, _ in
            mismatch.circumstances.hasQueuedRounds ? .diverges : nil
        }
    )

    /// A link is reset while a dial back is under way. Swift reports after three failures, and C after all four.
    static let probeBeforeReporting = IntendedDifference(
        rule: "probeBeforeReporting",
        example: Trace(
            memberCount: 2,
            duration: 5_000,
            events: [
                (3_000, .restart(1)), (3_000, .path(1, .undiallable)), (3_000, .linkOpens(1)), (3_550, .path(1, .refusing)),
                (3_550, .linkCloses(1, .reset)),
            ]
        ),
        explain: { mismatch, _ in
            guard mismatch.side == .swift, case .accuse(let reason, _) = mismatch.choice, reason != .crashed else { return nil }
            return mismatch.circumstances.hasPendingDials ? .diverges : nil
        }
    )

    /// The only reporter hears a dead member between two ticks.
    static let staysDead = IntendedDifference(
        rule: "staysDead",
        example: Trace(
            memberCount: 2,
            duration: 6_000,
            events: [(3_000, .path(1, .refusing)), (3_000, .linkCloses(1, .reset)), (5_050, .linkOpens(1))]
        ),
        explain: { mismatch, replay in
            let returns = [Choice.declare(.alive), .declare(.suspect)]
            guard mismatch.side == .swift, returns.contains(mismatch.choice) else { return nil }
            let isDeadInC =
                replay.status(.c, before: mismatch) == .dead || replay.does(.c, choose: .declare(.dead), within: 0...0, of: mismatch)
            let returnsInC = returns.contains { replay.does(.c, choose: $0, within: 0...Host.tick, of: mismatch) }
            return isDeadInC && returnsInC ? .diverges : nil
        }
    )

    /// The first crash report is a majority already. Swift declares the member suspect and then dead, and C only dead.
    static let proofOfCrash = IntendedDifference(
        rule: "proofOfCrash",
        example: Trace(memberCount: 2, duration: 4_000, events: [(3_000, .path(1, .refusing)), (3_000, .linkCloses(1, .reset))]),
        explain: { mismatch, replay in
            guard mismatch.side == .swift, mismatch.choice == .declare(.suspect), replay.status(.c, before: mismatch) == .alive else {
                return nil
            }
            let diesInBoth = [Side.swift, .c].allSatisfy { replay.does($0, choose: .declare(.dead), within: 0...0, of: mismatch) }
            return diesInBoth ? .harmless : nil
        }
    )

    /// The death of one observer makes the crash reports of the others a majority. Swift sees that in the same tick, and C in the next.
    static let reviewTogether = IntendedDifference(
        rule: "reviewTogether",
        example: Trace(
            memberCount: 3,
            duration: 16_000,
            events: [
                (3_000, .path(1, .silent)), (3_000, .linkCloses(1, .timedOut)), (7_000, .path(2, .refusing)),
                (7_000, .linkCloses(2, .reset)),
            ]
        ),
        explain: { mismatch, replay in
            guard mismatch.choice == .declare(.dead), replay.declaresAnother(.dead, within: 0...0, of: mismatch) else { return nil }
            return replay.does(mismatch.side.other, choose: .declare(.dead), within: 0...Host.tick, of: mismatch) ? .diverges : nil
        }
    )

    /// A link is closed on purpose, and no new one follows. Swift finds the neighbour overdue at its next calm tick.
    static let adaptTicks = IntendedDifference(
        rule: "adaptTicks",
        example: Trace(memberCount: 2, duration: 16_000, events: [(10_450, .linkCloses(1, .closedByUs))]),
        explain: { mismatch, replay in
            guard mismatch.side == .c, mismatch.choice == .patientProbe, replay.status(.c, before: mismatch) == .alive else { return nil }
            // A new neighbour's time to link also begins with a tick.
            let recent = -10_000...0
            let haveRingsChanged =
                replay.hasLeave(within: recent, of: mismatch) || replay.declaresAnother(.dead, within: recent, of: mismatch)
            let delay = 4 * Host.tick * [mismatch.circumstances.isSwiftCalm, haveRingsChanged].count { $0 }
            guard delay > 0 else { return nil }
            let followsInSwift = replay.does(.swift, choose: .patientProbe, within: 0...delay, of: mismatch)
            return followsInSwift || replay.isOvertaken(within: delay, after: mismatch) ? .diverges : nil
        }
    )
}

extension Choice {
    static let quickProbe = Choice.probe(timeout: Host.probeTimeout)
    /// A repeated probe, a final probe, or the probe of an overdue neighbour.
    static let patientProbe = Choice.probe(timeout: 4 * Host.probeTimeout)

    var isProbe: Bool {
        if case .probe = self { true } else { false }
    }
}

extension Host {
    /// A quick round that must end first, the final probe, and the tick that sees its result.
    fileprivate static let finalProbeTime = probeTimeout + 4 * probeTimeout + tick
}

extension Mismatch {
    fileprivate var followsMajority: Bool {
        self.circumstances.majorityAt.map { self.time - $0 <= Host.tick } ?? false
    }
}

extension Replay {
    fileprivate func hasLeave(within window: ClosedRange<Milliseconds>, of mismatch: Mismatch) -> Bool {
        self.hasEvent(within: window, of: mismatch) { if case .leave = $0 { true } else { false } }
    }

    fileprivate func declaresAnother(_ status: MemberStatus, within window: ClosedRange<Milliseconds>, of mismatch: Mismatch) -> Bool {
        self.logs.values.joined().contains { time, decision in
            window.contains(time - mismatch.time) && decision.member != mismatch.member && decision.choice == .declare(status)
        }
    }

    /// Whether the facts change so soon that the slower detector may rightly decide otherwise.
    fileprivate func isOvertaken(within span: Milliseconds, after mismatch: Mismatch) -> Bool {
        self.hasEvent(within: 0...span, of: mismatch)
            || self.declaresAnother(.suspect, within: 0...span, of: mismatch)
            || self.declaresAnother(.dead, within: 0...span, of: mismatch)
    }

    fileprivate func status(_ side: Side, before mismatch: Mismatch) -> MemberStatus {
        var status = MemberStatus.alive
        for (time, decision) in self.logs[side, default: []] where time < mismatch.time && decision.member == mismatch.member {
            if case .declare(let declared) = decision.choice {
                status = declared
            }
        }
        return status
    }
}
