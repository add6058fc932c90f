// SPDX-License-Identifier: Apache-2.0
// Plays a trace to one detector. It stands in for the engine: it ticks, delivers heartbeats, and answers the probes.

import GoferBrokeMembership

/// What a detector does about a member. Helpers are chosen at random, so their names and number are left out.
enum Choice: Hashable {
    case dialBack
    case probe(timeout: Milliseconds)
    case askHelpers
    case accuse(AccusationReason, incarnation: UInt64)
    case retract
    case declare(MemberStatus)
}

struct Decision: Hashable {
    var member: Int
    var choice: Choice
}

/// Each detector has its own host, so a trace can go on after their decisions have differed.
final class Host {
    typealias Detector = (_ input: DetectorInput, _ isAssumed: Bool, _ now: DetectorTime) -> [DetectorAction]

    struct Peer {
        var record: Member
        var path = Path.healthy
        var isLinked = false
        /// When all dials so far will have ended.
        var lastDialEnd: Milliseconds = 0
        /// As the detector has declared it.
        var status = MemberStatus.alive
    }

    static let tick: Milliseconds = 100
    static let heartbeatInterval: Milliseconds = 2_000
    static let probeTimeout: Milliseconds = 300
    /// The time that a running member takes to refute a report of this node.
    private static let refutationDelay: Milliseconds = 450
    /// The C detector reads time 0 as "never".
    private static let origin = DetectorTime(microseconds: 100_000_000)

    private enum Work {
        case event(Event)
        case input(DetectorInput)
        case heartbeatDue(Int)
    }

    private(set) var peers: [Peer]
    private let detector: Detector
    private var now: Milliseconds = 0
    private var pausedUntil: Milliseconds = 0
    private var tickPeriod = Host.tick
    private var tickDue: Milliseconds = 0
    /// By step.
    private var agenda: [[Work]]
    /// By time.
    private var probeResults: [Milliseconds: [DetectorInput]] = [:]
    private var decisions: [Decision] = []

    init(_ trace: Trace, detector: @escaping Detector) {
        let names = (0..<trace.memberCount).map(Trace.name)
        self.detector = detector
        self.peers = names.map { Peer(record: Member(name: $0, generation: 1, isDiallable: true)) }
        self.agenda = Array(repeating: [], count: trace.duration / Trace.step)
        self.plan(.input(.selfUpdated(name: names[0], generation: 1)), at: 0)
        for member in 1..<trace.memberCount {
            self.plan(.input(.memberUpdated(self.peers[member].record)), at: 0)
            self.plan(.heartbeatDue(member), at: member * 350 % Self.heartbeatInterval)
        }
        for member in trace.neighbours(of: 0) {
            self.plan(.event(.linkOpens(member)), at: 0)
        }
        for (time, event) in trace.events {
            self.plan(.event(event), at: time)
        }
    }

    /// Plays the step at `time`, and returns the detector's decisions.
    func advance(to time: Milliseconds) -> [Decision] {
        self.now = time
        self.decisions = []
        // A tick sees the probes that end with it. It precedes the other events, which may wake one detector and not the other.
        for result in self.probeResults.removeValue(forKey: time) ?? [] {
            self.feed(result)
        }
        // Both detectors are ticked on one grid, or every decision would differ by a part of a tick. No tick comes late for it.
        if time % Self.tick == 0, time + Self.tick > self.tickDue, time >= self.pausedUntil {
            self.tickDue = time + self.tickPeriod
            self.feed(.tick)
        }
        self.workOffAgenda()
        return self.decisions
    }

    private func plan(_ work: Work, at time: Milliseconds) {
        if time / Trace.step < self.agenda.count {
            self.agenda[time / Trace.step].append(work)
        }
    }

    private func workOffAgenda() {
        while !self.agenda[self.now / Trace.step].isEmpty {
            switch self.agenda[self.now / Trace.step].removeFirst() {
            case .event(let event):
                self.play(event)
            case .input(let input):
                self.feed(input)
            case .heartbeatDue(let member):
                self.plan(.heartbeatDue(member), at: self.now + Self.heartbeatInterval)
                if self.peers[member].path.carriesHeartbeats {
                    self.play(.heartbeat(member, roundTrip: 2))
                }
            }
        }
    }

    // MARK: - Events

    private func play(_ event: Event) {
        switch event {
        case .path(let member, let path):
            self.peers[member].path = path
        case .linkOpens(let member):
            guard !self.peers[member].isLinked else { return }
            self.peers[member].isLinked = true
            self.feedFromLink(member) { .linkOpened(name: $0, generation: $1) }
        case .linkCloses(let member, let cause):
            self.feedFromLink(member) { .linkClosed(name: $0, generation: $1, cause: cause) }
            self.peers[member].isLinked = self.peers[member].isLinked && cause == .replaced
        case .traffic(let member):
            self.feedFromLink(member) { .activity(name: $0, generation: $1) }
        case .heartbeat(let member, let roundTrip):
            self.feedFromLink(member) { .heartbeat(name: $0, generation: $1, roundTrip: .milliseconds(roundTrip)) }
        case .assumedHeartbeat(let member):
            self.feedFromLink(member, isAssumed: true) { .heartbeat(name: $0, generation: $1, roundTrip: nil) }
        case .report(0, let reporter, _):
            self.feed(.selfAccused(by: Trace.name(of: reporter)))
        case .report(let member, let reporter, let reason):
            self.feed(.accusation(Accusation(of: self.peers[member].record, by: self.peers[reporter].record, reason)))
        case .retraction(let member, let reporter):
            self.feed(.retraction(accuser: Trace.name(of: reporter), target: Trace.name(of: member)))
        case .refutation(let member):
            self.update(member) { $0.incarnation += 1 }
        case .restart(let member):
            self.peers[member].isLinked = false
            self.update(member) { $0 = Member(name: $0.name, generation: $0.generation + 1) }
        case .leave(let member):
            self.update(member) { $0.hasLeft = true }
            self.peers[member].status = .left
        case .forgottenElsewhere(let member):
            let record = self.peers[member].record
            self.feed(.buried(target: record.name, generation: record.generation, incarnation: record.incarnation, by: ""))
        case .forgotten(let member):
            self.peers[member].status = .left
            self.feed(.memberForgotten(name: Trace.name(of: member)))
        case .ownPause(let duration):
            self.pausedUntil = max(self.pausedUntil, self.now + duration)
        }
    }

    private func update(_ member: Int, _ change: (inout Member) -> Void) {
        guard self.peers[member].status != .left else { return }
        change(&self.peers[member].record)
        self.feed(.memberUpdated(self.peers[member].record))
    }

    private func feedFromLink(_ member: Int, isAssumed: Bool = false, _ input: (String, UInt64) -> DetectorInput) {
        let peer = self.peers[member]
        if peer.isLinked {
            self.feed(input(peer.record.name, peer.record.generation), isAssumed: isAssumed)
        }
    }

    private func feed(_ input: DetectorInput, isAssumed: Bool = false) {
        guard self.now >= self.pausedUntil else {
            self.plan(.input(input), at: self.pausedUntil)
            return
        }
        let actions = self.detector(input, isAssumed, Self.origin + .milliseconds(self.now))
        for action in actions {
            self.carryOut(action, among: actions)
        }
    }

    // MARK: - Actions

    private func carryOut(_ action: DetectorAction, among actions: [DetectorAction]) {
        switch action {
        case .probe(let target, let generation, let timeout):
            let timeout = timeout?.milliseconds ?? Self.probeTimeout
            let isAlone = actions.count { $0 == action } == 1
            let member = self.note(isAlone ? .dialBack : .probe(timeout: timeout), about: target)
            self.answerProbe(of: member, generation: generation, helper: nil, timeout: timeout)
        case .probeThrough(let helper, let target, let generation):
            let member = self.note(.askHelpers, about: target)
            self.answerProbe(of: member, generation: generation, helper: helper, timeout: Self.probeTimeout)
        case .accuse(let target, _, let incarnation, let reason):
            let member = self.note(.accuse(reason, incarnation: incarnation), about: target)
            if self.peers[member].path.isRunning {
                self.plan(.event(.refutation(member)), at: self.now + Self.refutationDelay)
            }
        case .retract(let target):
            self.note(.retract, about: target)
        case .declareAlive(let target, _, _):
            self.declare(target, .alive)
        case .declareSuspect(let target, _, _):
            self.declare(target, .suspect)
        case .declareDead(let target, _, _, _):
            self.declare(target, .dead)
        case .tick(let period):
            self.tickPeriod = period.milliseconds
            self.tickDue = self.now + self.tickPeriod
        }
    }

    @discardableResult
    private func note(_ choice: Choice, about name: String) -> Int {
        let member = Trace.member(named: name)
        let decision = Decision(member: member, choice: choice)
        if !self.decisions.contains(decision) {
            self.decisions.append(decision)
        }
        return member
    }

    /// The engine ignores a status for a member that has left or is forgotten.
    private func declare(_ name: String, _ status: MemberStatus) {
        let member = Trace.member(named: name)
        guard self.peers[member].status != .left else { return }
        self.peers[member].status = status
        self.note(.declare(status), about: name)
        if status == .dead {
            self.plan(.event(.linkCloses(member, .closedByUs)), at: self.now + Trace.step)
        }
    }

    private func answerProbe(of member: Int, generation: UInt64, helper: String?, timeout: Milliseconds) {
        let outcome: ProbeOutcome =
            switch self.peers[member].path {
            case .healthy, .stalled: .answered
            case .undiallable, .indirect: helper == nil ? .unreachable : .answered
            case .silent: .unreachable
            case .refusing: .refused
            case .superseded: .newerGeneration(generation + 1)
            }
        let result = DetectorInput.probeResult(target: Trace.name(of: member), generation: generation, helper: helper, outcome: outcome)
        let delay = outcome == .unreachable ? timeout / Trace.step * Trace.step : Trace.step
        self.probeResults[self.now + delay, default: []].append(result)
        if helper == nil {
            self.peers[member].lastDialEnd = max(self.peers[member].lastDialEnd, self.now + delay)
        }
    }
}

extension Accusation {
    fileprivate init(of target: Member, by reporter: Member, _ reason: AccusationReason) {
        self.init(
            accuser: reporter.name,
            accuserGeneration: reporter.generation,
            target: target.name,
            generation: target.generation,
            incarnation: target.incarnation,
            reason: reason
        )
    }
}
