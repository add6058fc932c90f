// SPDX-License-Identifier: Apache-2.0
// Plays one trace to both detectors, and records where their decisions differ.

@testable import GoferBrokeMembership

enum Side {
    case swift
    case c

    var other: Side {
        self == .swift ? .c : .swift
    }
}

/// One detector has made a decision, and the other has not made it in the same step.
struct Mismatch {
    var time: Milliseconds
    var side: Side
    var member: Int
    var choice: Choice
    var circumstances: Circumstances
}

/// What the intended differences depend on, for one member. It is read from the Swift detector and its inputs.
struct Circumstances {
    var path = Path.healthy
    var isObserved = false
    /// The last step in which a majority reported the suspect. It is nil while the member is alive.
    var majorityAt: Milliseconds?
    /// The last sign of life.
    var heardAt: Milliseconds = 0
    var suspectedAt: Milliseconds = 0
    var heartbeatAt: Milliseconds?
    var isHeartbeatAssumed = false
    /// Its current link has had a heartbeat interval that the C detector clamps.
    var hasOutlier = false
    var isLinked = false
    /// It has a link that is not silent.
    var isHeard = false
    var hasPendingDials = false
    var hadBadHealth = false
    var hasQueuedRounds = false
    var hasDetours = false
    var isSwiftCalm = false
}

final class Replay {
    typealias Log = [(time: Milliseconds, decision: Decision)]

    let trace: Trace
    private(set) var logs: [Side: Log] = [.swift: [], .c: []]
    private(set) var finalStatuses: [Side: [MemberStatus]] = [:]
    /// For each step that has any.
    private(set) var mismatches: [[Mismatch]] = []

    private var swift: PhiAccrualDetector
    private var circumstances: [Circumstances]
    private var hadBadHealth = false
    private var wasSwiftCalm = false
    private var now: Milliseconds = 0

    init(_ trace: Trace) throws {
        self.trace = trace
        // A node passes the default of `NodeFaultyAfter`, which the C detector has built in.
        let settings = DetectorSettings(suspicionMaximum: .seconds(10))
        self.swift = PhiAccrualDetector(name: Trace.name(of: 0), generation: 1, settings: settings, seed: 1)
        self.circumstances = Array(repeating: Circumstances(), count: trace.memberCount)
        let swiftHost = Host(trace, detector: self.handleInSwift)
        let cHost = Host(trace, detector: try CDetector().handle)
        while self.now < trace.duration {
            self.wasSwiftCalm = self.swift.ticks.period > self.swift.timing.tickInterval
            let ofSwift = swiftHost.advance(to: self.now)
            let ofC = cHost.advance(to: self.now)
            self.noteMajorities()
            if !ofSwift.isEmpty || !ofC.isEmpty {
                self.record(ofSwift: ofSwift, ofC: ofC, peers: swiftHost.peers)
            }
            ofSwift.forEach(self.noteStatus)
            self.now += Trace.step
        }
        self.finalStatuses = [.swift: swiftHost.peers.map(\.status), .c: cHost.peers.map(\.status)]
    }

    /// Whether that detector makes the choice within `window`, which is relative to the mismatch.
    func does(_ side: Side, choose choice: Choice, within window: ClosedRange<Milliseconds>, of mismatch: Mismatch) -> Bool {
        let decision = Decision(member: mismatch.member, choice: choice)
        return self.logs[side, default: []].contains { window.contains($0.time - mismatch.time) && $0.decision == decision }
    }

    func hasEvent(within window: ClosedRange<Milliseconds>, of mismatch: Mismatch, where isMeant: (Event) -> Bool = { _ in true }) -> Bool {
        self.trace.events.contains { window.contains($0.time - mismatch.time) && isMeant($0.event) }
    }

    private func record(ofSwift: [Decision], ofC: [Decision], peers: [Host.Peer]) {
        var found: [Mismatch] = []
        for (side, own, other) in [(Side.swift, ofSwift, ofC), (.c, ofC, ofSwift)] {
            self.logs[side, default: []] += own.map { (self.now, $0) }
            for decision in own where !other.contains(decision) {
                var circumstances = self.circumstances[decision.member]
                circumstances.path = peers[decision.member].path
                circumstances.isLinked = peers[decision.member].isLinked
                circumstances.isHeard = self.swift.table.peer(Trace.name(of: decision.member)).map(self.swift.isHeard) ?? false
                circumstances.hasPendingDials = peers[decision.member].lastDialEnd > self.now
                circumstances.hasDetours = !self.swift.detours.isEmpty
                circumstances.hadBadHealth = self.hadBadHealth
                circumstances.hasQueuedRounds = self.swift.roundQueue.count > 0
                circumstances.isSwiftCalm = self.wasSwiftCalm
                found.append(
                    Mismatch(time: self.now, side: side, member: decision.member, choice: decision.choice, circumstances: circumstances)
                )
            }
        }
        if !found.isEmpty {
            self.mismatches.append(found)
        }
    }

    // MARK: - Circumstances

    private func handleInSwift(_ input: DetectorInput, isAssumed: Bool, now: DetectorTime) -> [DetectorAction] {
        self.noteSignOfLife(input, isAssumed: isAssumed)
        let actions = self.swift.handle(input, now: now)
        if !self.trace.hasLocalHealth {
            self.swift.health = LocalHealth()
        }
        self.hadBadHealth = self.hadBadHealth || self.swift.localHealth > 0
        // A majority may form and decide within one tick.
        for case .declareDead(let name, _, _, let reason) in actions where reason == .majority || reason == .soleJudge {
            if let slot = self.swift.table.peer(name) {
                self.noteMajority(against: slot, of: self.swift.table[detail: slot].history.namedObservers)
            }
        }
        return actions
    }

    private func noteSignOfLife(_ input: DetectorInput, isAssumed: Bool) {
        switch input {
        case .linkOpened(let name, _):
            self.circumstances[Trace.member(named: name)].heardAt = self.now
            self.circumstances[Trace.member(named: name)].heartbeatAt = nil
            self.circumstances[Trace.member(named: name)].hasOutlier = false
        case .heartbeat(let name, _, _):
            let member = Trace.member(named: name)
            let usual = Host.heartbeatInterval * 3 / 4...Host.heartbeatInterval * 11 / 8
            if let last = self.circumstances[member].heartbeatAt, !usual.contains(self.now - last) {
                self.circumstances[member].hasOutlier = true
            }
            self.circumstances[member].heardAt = self.now
            self.circumstances[member].heartbeatAt = self.now
            self.circumstances[member].isHeartbeatAssumed = isAssumed
        case .memberUpdated(let member):
            self.circumstances[Trace.member(named: member.name)].heardAt = self.now
        case .activity(let name, _), .probeResult(let name, _, _, .answered, _):
            self.circumstances[Trace.member(named: name)].heardAt = self.now
        default:
            break
        }
    }

    private func noteStatus(_ decision: Decision) {
        if decision.choice == .declare(.alive) {
            self.circumstances[decision.member].majorityAt = nil
        } else if decision.choice == .declare(.suspect) {
            self.circumstances[decision.member].suspectedAt = self.now
        }
    }

    private func noteMajorities() {
        guard !self.swift.component.isStale || self.now % Host.tick == 0 else { return }
        for slot in self.swift.suspects.items {
            let observers = self.swift.computeObservers(of: slot)
            if isMajority(self.swift.countVotes(on: slot, observers: observers), of: observers) {
                self.noteMajority(against: slot, of: observers)
            }
        }
    }

    private func noteMajority(against slot: Slot, of observers: [Slot]) {
        let member = Trace.member(named: self.swift.table.name(of: slot))
        self.circumstances[member].majorityAt = self.now
        self.circumstances[member].isObserved = observers.contains(.own)
    }
}
