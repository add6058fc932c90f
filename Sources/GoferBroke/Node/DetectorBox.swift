// SPDX-License-Identifier: Apache-2.0
// The failure detector between the pump, which feeds it, and readers.

package import GoferBrokeMembership

/// The failure detector and its clock. The pump feeds it; anybody reads. The lock is held for the detector's own work alone.
final class DetectorBox: Sendable {
    private struct State {
        var detector: any FailureDetector
        /// The core's clock at the last fact, and the system's at the same moment: the core's runs on between facts.
        var time: UInt64 = 0
        var uptime: UInt64 = 0
        /// Members with a link, few whatever the size of the cluster.
        var linked: Set<NodeName> = []
        /// From a loss of events until the members were read for the second time.
        var told: Told?

        func now() -> DetectorTime {
            // Before the first fact the two clocks are taken for one, which they are on Linux.
            let elapsed = CoreClock.nanoseconds &- self.uptime
            return DetectorTime(microseconds: self.time &+ elapsed / 1_000)
        }
    }

    /// Whom events have told of: a picture of the members that is read later may still be older.
    private struct Told {
        var members: Set<NodeName> = []
        var links: Set<NodeName> = []

        mutating func note(_ input: DetectorInput) {
            switch input {
            case .memberUpdated(let member): self.members.insert(NodeName(member.name))
            case .memberForgotten(let name):
                self.members.insert(NodeName(name))
                self.links.insert(NodeName(name))
            case .linkOpened(let name, _), .linkClosed(let name, _, _): self.links.insert(NodeName(name))
            default: break
            }
        }
    }

    private let state: Mutex<State>

    init(detector: any FailureDetector) {
        self.state = Mutex(State(detector: detector))
    }

    /// The core's time at the last fact.
    var time: UInt64 {
        self.state.withLock { $0.time }
    }

    /// Takes a fact and returns what has to be done. `time` is the core's; nil: the fact is none of the core's, and of now.
    func handle(_ input: DetectorInput, time: UInt64?) -> [DetectorAction] {
        let uptime = CoreClock.nanoseconds
        return self.state.withLock { state in
            if let time, time > state.time {
                state.time = time
                state.uptime = uptime
            }
            switch input {
            case .linkOpened(let name, _): state.linked.insert(NodeName(name))
            case .linkClosed(_, _, .replaced): break
            case .linkClosed(let name, _, _), .memberForgotten(let name): state.linked.remove(NodeName(name))
            default: break
            }
            state.told?.note(input)
            return state.detector.handle(input, now: time == nil ? state.now() : DetectorTime(microseconds: state.time))
        }
    }

    /// Makes the detector's picture that of the map again after facts were lost: who is a member, who is linked, and which
    /// accusations stand. Lost results of probes are not made up: the detector's checks have a deadline of their own.
    ///
    /// The members may be those of a moment before the last loss. So this is done again a little later, and whom events have told of in
    /// between is left as they said.
    func catchUp(members: [Member], accusations: [Accusation], time: UInt64, isAgain: Bool = false) -> [DetectorAction] {
        let (known, held, linked, told) = self.state.withLock { state in
            defer { state.told = nil }
            let since = isAgain ? state.told : nil
            return (state.detector.memberNames, state.detector.accusationsOfOthers, state.linked, since ?? Told())
        }
        let pictured = Set(members.map { NodeName($0.name) })
        let newcomers = told.members.subtracting(pictured)
        let names = pictured.union(newcomers)
        var inputs: [DetectorInput] = known.filter { !names.contains(NodeName($0)) }.map { .memberForgotten(name: $0) }
        for member in members {
            let name = NodeName(member.name)
            if !told.members.contains(name) {
                inputs.append(.memberUpdated(.init(member)))
            }
            guard !told.links.contains(name) else { continue }
            let wasLinked = linked.contains(name)
            if member.links > 0, !wasLinked {
                inputs.append(.linkOpened(name: member.name, generation: member.generation))
            } else if member.links == 0, wasLinked {
                // Why is not known any more; this cause proves nothing and asks for a check.
                inputs.append(.linkClosed(name: member.name, generation: member.generation, cause: .timedOut))
            }
        }
        let standing = Set(accusations.map { [NodeName($0.accuser), NodeName($0.target)] })
        inputs += held.filter { !standing.contains([NodeName($0.accuser), NodeName($0.target)]) }
            .filter { !newcomers.contains(NodeName($0.accuser)) }
            .map { .retraction(accuser: $0.accuser, target: $0.target) }
        inputs += accusations.map { .accusation($0) }
        let actions = inputs.flatMap { self.handle($0, time: time) }
        if !isAgain {
            self.state.withLock { $0.told = Told() }
        }
        return actions
    }

    /// What the detector holds of what others accuse.
    var accusationsOfOthers: [Accusation] {
        self.state.withLock { $0.detector.accusationsOfOthers }
    }

    /// One member's report; nil where it is unknown or self.
    func report(of name: String) -> MemberReport? {
        self.state.withLock { $0.detector.member(name, at: $0.now()) }
    }

    /// Whose accusations of a member stand and count, self's among them; by the bytes of their names.
    func accusers(of name: String) -> [String] {
        self.report(of: name)?.accusers ?? []
    }

    func phi(of name: String) -> Double {
        self.state.withLock { $0.detector.phi(of: name, at: $0.now()) }
    }

    /// The reports of the members that this node has a link to.
    func linkedReports() -> [MemberReport] {
        self.state.withLock { state in
            let now = state.now()
            return state.linked.compactMap { state.detector.member($0.text, at: now) }
        }
    }

    /// What the detector did so far, and how well this node is.
    func work() -> (statistics: DetectorStatistics, localHealth: Int) {
        self.state.withLock { ($0.detector.statistics, $0.detector.localHealth) }
    }

    /// Reports are made of a copy, so that the pump doesn't wait for them.
    func reports() -> [MemberReport] {
        let (detector, now) = self.state.withLock { ($0.detector, $0.now()) }
        return detector.members(at: now)
    }

    /// Made of a copy too.
    func explanation(of name: String) -> Explanation {
        let (detector, now) = self.state.withLock { ($0.detector, $0.now()) }
        return Explanation(of: name, by: detector, at: now)
    }
}

extension GoferBrokeMembership.Member {
    package init(_ member: Member) {
        self.init(
            name: member.name,
            generation: member.generation,
            incarnation: member.incarnation,
            hasDetector: member.hasDetector,
            isDiallable: member.isDiallable,
            hasLeft: member.status == .left,
            isHeldForDead: member.status == .dead
        )
    }
}
