// SPDX-License-Identifier: Apache-2.0
// Gives the C detector the inputs and actions of the Swift one.

import CGoferBroke
import GoferBrokeMembership
import Testing

/// Owns a `gb_detector` with the default options.
final class CDetector {
    private let detector: OpaquePointer

    init() throws {
        var detector: OpaquePointer?
        _ = gb_detector_open(nil, nil, nil, &detector, nil)
        self.detector = try #require(detector)
    }

    deinit {
        gb_detector_close(self.detector)
    }

    func handle(_ input: DetectorInput, isAssumed: Bool, now: DetectorTime) -> [DetectorAction] {
        var event = CEvent(input)
        event.fields.time_us = now.microseconds
        if isAssumed {
            event.fields.flags = GB_HEARTBEAT_IS_ASSUMED
        }
        event.withPointer { gb_detector_handle(self.detector, $0) }
        var actions: [DetectorAction] = []
        var action = gb_action()
        while gb_detector_action_next(self.detector, &action) {
            actions.append(DetectorAction(action))
        }
        return actions
    }
}

/// A `gb_event` that owns its names.
private struct CEvent {
    var fields = gb_event()
    var name = ""
    var accuser = ""

    init(_ input: DetectorInput) {
        switch input {
        case .selfUpdated(let name, let generation):
            self.begin(GB_EVENT_MEMBER, name, generation)
            self.fields.flags = GB_MEMBER_IS_SELF | GB_MEMBER_HAS_DETECTOR
        case .memberUpdated(let member):
            self.begin(GB_EVENT_MEMBER, member.name, member.generation)
            self.fields.incarnation = member.incarnation
            self.fields.status = UInt8(member.hasLeft ? GB_STATUS_LEFT : GB_STATUS_ALIVE)
            self.fields.flags = (member.hasDetector ? GB_MEMBER_HAS_DETECTOR : 0) | (member.isDiallable ? GB_MEMBER_IS_DIALLABLE : 0)
        case .memberForgotten(let name):
            self.begin(GB_EVENT_MEMBER, name)
            self.fields.change = UInt8(GB_CHANGE_FORGOTTEN)
        case .linkOpened(let name, let generation):
            self.begin(GB_EVENT_LINK_OPENED, name, generation)
        case .linkClosed(let name, let generation, let cause):
            self.begin(GB_EVENT_LINK_CLOSED, name, generation)
            self.fields.cause = UInt8(cause.code)
        case .heartbeat(let name, let generation, let roundTrip):
            self.begin(GB_EVENT_HEARTBEAT, name, generation)
            self.fields.duration_us = UInt64((roundTrip ?? .zero).milliseconds * 1_000)
        case .activity(let name, let generation):
            self.begin(GB_EVENT_ACTIVITY, name, generation)
        case .probeResult(let target, let generation, let helper, let outcome, let duration):
            self.begin(GB_EVENT_PROBE_RESULT, target, generation)
            self.accuser = helper ?? ""
            self.fields.outcome = UInt8(outcome.code)
            self.fields.duration_us = UInt64((duration ?? .zero).milliseconds * 1_000)
            if case .newerGeneration(let newer) = outcome {
                self.fields.newer_generation = newer
            }
        case .accusation(let report):
            self.begin(GB_EVENT_ACCUSATION, report.target, report.generation)
            self.accuser = report.accuser
            self.fields.accuser_generation = report.accuserGeneration
            self.fields.incarnation = report.incarnation
            self.fields.reason = UInt8(report.reason.code)
        case .retraction(let accuser, let target):
            self.begin(GB_EVENT_RETRACTION, target)
            self.accuser = accuser
        case .selfAccused(let accuser):
            self.begin(GB_EVENT_SELF_ACCUSED)
            self.accuser = accuser
        case .buried(let target, let generation, let incarnation, let source):
            self.begin(GB_EVENT_BURIED, target, generation)
            self.accuser = source
            self.fields.incarnation = incarnation
        case .tick:
            self.begin(GB_EVENT_TICK)
        case .settingsChanged:
            preconditionFailure("traces run with the default settings")
        }
    }

    private mutating func begin(_ kind: Int, _ name: String = "", _ generation: UInt64 = 0) {
        self.fields.kind = numericCast(kind)
        self.fields.generation = generation
        self.name = name
    }

    func withPointer(_ body: (UnsafePointer<gb_event>) -> Void) {
        var event = self.fields
        var name = self.name
        var accuser = self.accuser
        name.withUTF8 { name in
            accuser.withUTF8 { accuser in
                event.name = gb_slice(base: name.baseAddress, len: name.count)
                event.accuser = gb_slice(base: accuser.baseAddress, len: accuser.count)
                body(&event)
            }
        }
    }
}

extension DetectorAction {
    fileprivate init(_ action: gb_action) {
        let target = action.name.string
        let generation = action.generation
        let incarnation = action.incarnation
        switch Int(action.kind) {
        case GB_ACT_PROBE:
            self = .probe(target: target, generation: generation, timeout: .microseconds(action.timeout_us))
        case GB_ACT_PROBE_THROUGH:
            self = .probeThrough(helper: action.helper.string, target: target, generation: generation)
        case GB_ACT_ACCUSE:
            guard let reason = AccusationReason.allCases.first(where: { $0.code == action.reason }) else {
                preconditionFailure("unknown reason \(action.reason)")
            }
            self = .accuse(target: target, generation: generation, incarnation: incarnation, reason: reason)
        case GB_ACT_RETRACT:
            self = .retract(target: target)
        case GB_ACT_SUSPECT:
            self = .declareSuspect(target: target, generation: generation, incarnation: incarnation)
        case GB_ACT_ALIVE:
            self = .declareAlive(target: target, generation: generation, incarnation: incarnation)
        case GB_ACT_DEAD:
            // The C detector gives no reason, so the comparison ignores it.
            self = .declareDead(target: target, generation: generation, incarnation: incarnation, reason: .majority)
        case GB_ACT_TICK:
            self = .tick(every: .microseconds(action.timeout_us))
        default:
            preconditionFailure("unknown action \(action.kind)")
        }
    }
}

extension gb_slice {
    fileprivate var string: String {
        String(decoding: UnsafeBufferPointer(start: self.base, count: self.len), as: UTF8.self)
    }
}

extension LinkCloseCause {
    fileprivate var code: Int {
        switch self {
        case .reset: GB_CLOSE_RESET
        case .ended: GB_CLOSE_ENDED
        case .timedOut: GB_CLOSE_TIMED_OUT
        case .closedByUs: GB_CLOSE_BY_US
        case .replaced: GB_CLOSE_REPLACED
        }
    }
}

extension ProbeOutcome {
    fileprivate var code: Int {
        switch self {
        case .answered: GB_PROBE_ANSWERED
        case .refused: GB_PROBE_REFUSED
        case .unreachable: GB_PROBE_UNREACHABLE
        case .otherIdentity: GB_PROBE_OTHER_IDENTITY
        case .newerGeneration: GB_PROBE_NEWER_GENERATION
        }
    }
}

extension AccusationReason {
    fileprivate var code: Int {
        switch self {
        case .silent: GB_ACCUSE_SILENT
        case .linkLost: GB_ACCUSE_LINK_LOST
        case .crashed: GB_ACCUSE_CRASHED
        case .unreachable: GB_ACCUSE_UNREACHABLE
        }
    }
}

extension Duration {
    var milliseconds: Milliseconds {
        Int(self.components.seconds * 1_000 + self.components.attoseconds / 1_000_000_000_000_000)
    }
}
