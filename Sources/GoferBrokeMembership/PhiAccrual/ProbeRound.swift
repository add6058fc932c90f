// SPDX-License-Identifier: Apache-2.0
// The causes and states of a probe round, and the queue that limits how many start.

/// Why a member is probed.
enum ProbeCause: Sendable {
    /// Its link is silent.
    case silence
    /// Its link was reset, closed by the member, or timed out.
    case linkLost
    /// It is a neighbour, has no link, and has been silent for too long.
    case overdue
    /// Another node reports it, and this node is one of its observers.
    case reportedByOthers
    /// No member of this node's component observes it without reporting it.
    case outsideComponent
    /// It is dead, and this node is an observer that has not reported it.
    case unconfirmedDeath
    /// Other members have forgotten it.
    case forgottenByOthers
    /// This node reports it, and it may have recovered.
    case recovery
    /// A majority reports it, but the reports may be outdated.
    case finalProbe

    /// These rounds lie on the path of a usual detection, so the others must not delay them.
    var isUrgent: Bool {
        switch self {
        case .silence, .linkLost, .reportedByOthers: true
        case .overdue, .outsideComponent, .unconfirmedDeath, .forgottenByOthers, .recovery, .finalProbe: false
        }
    }

    /// False where the other observers probe the member on their own account.
    var asksHelpers: Bool {
        switch self {
        case .silence, .linkLost, .overdue, .forgottenByOthers, .recovery: true
        case .reportedByOthers, .outsideComponent, .unconfirmedDeath, .finalProbe: false
        }
    }

    /// These rounds leave time for a retransmission. A neighbour without a link cannot be pinged, so it gets that time for its handshake.
    var isPatient: Bool {
        switch self {
        case .overdue, .recovery, .finalProbe: true
        case .silence, .linkLost, .reportedByOthers, .outsideComponent, .unconfirmedDeath, .forgottenByOthers: false
        }
    }

    /// The reason in the report, if the round fails.
    var reason: AccusationReason {
        switch self {
        case .silence: .silent
        case .linkLost: .linkLost
        case .overdue, .reportedByOthers, .outsideComponent, .unconfirmedDeath, .forgottenByOthers, .recovery, .finalProbe: .unreachable
        }
    }

    /// For `gofer explain`.
    var explanation: String {
        switch self {
        case .silence: "heartbeats stopped"
        case .linkLost: "connection lost"
        case .overdue: "no connection to it"
        case .reportedByOthers: "another member suspects it"
        case .outsideComponent: "no reachable member monitors it"
        case .unconfirmedDeath: "confirming its death"
        case .forgottenByOthers: "other members have removed it"
        case .recovery: "checking whether it has recovered"
        case .finalProbe: "final probe before accepting other members' reports"
        }
    }
}

/// A member has at most one round. A sign of life ends it in any state.
///
///     queued    -> running     the rate allows it
///     running   -> (none)      a probe was answered, or all failed
///     running   -> postponed   all failed while this node was paused or busy
///     postponed -> queued      this node has recovered
enum RoundState: Sendable {
    case queued(ProbeCause)
    case running(ProbeRound)
    case postponed(ProbeCause)

    var running: ProbeRound? {
        guard case .running(let round) = self else { return nil }
        return round
    }
}

/// The direct and indirect probes of one member that are under way.
struct ProbeRound: Sendable {
    var cause: ProbeCause
    var dialsPending: Int
    var helpersPending: [Slot]
    /// A result that is missing at this time counts as a failure.
    var deadline: DetectorTime
    /// How many more rounds must fail before this node reports the member.
    var repeatsLeft: Int
    var hasFailedDial = false
}

/// Limits the rate at which rounds start, with a token bucket. After a partition, a node may have half of the cluster to probe.
struct RoundQueue: Sendable {
    /// The cost of one round. With this unit, each microsecond adds `probeRate` to the bucket.
    static let token: Int64 = 1_000_000
    /// An hour fills any bucket, and the limit keeps the product from overflowing.
    private static let longestRefill: Microseconds = 3_600_000_000

    private(set) var tokens: Int64
    private var refilledAt = DetectorTime.zero
    private var rate: Int64
    private var burst: Int64
    private var urgent = Line()
    private var routine = Line()

    init(_ settings: DetectorSettings) {
        self.rate = Int64(settings.probeRate)
        self.burst = Int64(settings.probeBurst)
        self.tokens = self.burst * Self.token
    }

    /// A member whose round was cancelled stays in the queue until its turn.
    var count: Int {
        self.urgent.order.count + self.routine.order.count
    }

    func contains(_ slot: Slot) -> Bool {
        self.urgent.members.contains(slot) || self.routine.members.contains(slot)
    }

    mutating func changeRate(to settings: DetectorSettings) {
        self.rate = Int64(settings.probeRate)
        self.burst = Int64(settings.probeBurst)
        self.tokens = min(self.tokens, self.burst * Self.token)
    }

    mutating func refill(now: DetectorTime) {
        let elapsed = min(now.micros(since: self.refilledAt), Self.longestRefill)
        self.refilledAt = now
        self.tokens = min(self.burst * Self.token, self.tokens + elapsed * self.rate)
    }

    mutating func append(_ slot: Slot, isUrgent: Bool) {
        if isUrgent {
            self.urgent.append(slot)
        } else {
            self.routine.append(slot)
        }
    }

    /// The next member whose round may start now. The caller takes the token.
    mutating func next() -> Slot? {
        if self.tokens >= Self.token, let slot = self.urgent.popFirst() {
            return slot
        }
        return self.hasRoutineToken ? self.routine.popFirst() : nil
    }

    mutating func takeToken() {
        self.tokens -= Self.token
    }

    mutating func takeRoutineToken() -> Bool {
        guard self.hasRoutineToken else { return false }
        self.takeToken()
        return true
    }

    mutating func remove(_ slot: Slot) {
        self.urgent.remove(slot)
        self.routine.remove(slot)
    }

    /// Half of the bucket is reserved for urgent rounds.
    private var hasRoutineToken: Bool {
        self.tokens >= (1 + self.burst / 2) * Self.token
    }

    /// First in, first out, with each member at most once.
    private struct Line: Sendable {
        var order = SlotQueue()
        var members = SlotList()

        mutating func append(_ slot: Slot) {
            guard !self.members.contains(slot) else { return }
            self.members.insert(slot)
            self.order.append(slot)
        }

        mutating func popFirst() -> Slot? {
            guard let slot = self.order.popFirst() else { return nil }
            self.members.remove(slot)
            return slot
        }

        mutating func remove(_ slot: Slot) {
            self.order.remove(slot)
            self.members.remove(slot)
        }
    }
}
