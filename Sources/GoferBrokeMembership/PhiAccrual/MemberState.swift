// SPDX-License-Identifier: Apache-2.0
// The states of a member, and the facts that exist in each.

/// Where a member stands. A new generation begins again as `alive`.
///
///     alive    -> suspect   a report counts                          review
///     suspect  -> alive     no report counts any more                review
///     suspect  -> dead      a proof of a crash, or a majority        decide
///     live     -> dead      a newer generation answers a dial        isSuperseded
///     dead     -> live      a sign of life, and no majority is left  staysDead
///     any      -> alive     a greater incarnation                    acceptRefutation
///     any      -> left      the member says that it leaves
enum MemberState: Sendable {
    case alive
    case suspect(Suspicion)
    case dead
    case left
    /// The cluster map has removed the member, and its slot is free.
    case forgotten

    var status: MemberStatus {
        switch self {
        case .alive: .alive
        case .suspect: .suspect
        case .dead: .dead
        case .left, .forgotten: .left
        }
    }

    var isLive: Bool {
        self.status < .dead
    }
}

/// What this node knows of a member only while that member is suspect.
struct Suspicion: Sendable {
    /// When the member became suspect on this node.
    var since: DetectorTime
    var finalProbe = FinalProbe.noResult
}

/// The latest result of this node's own test of a majority's reports.
enum FinalProbe: Sendable {
    case noResult
    case answered(at: DetectorTime)
    case failed(at: DetectorTime)
}

/// One node's suspicion report about a member.
struct Report: Sendable {
    var reporter: Slot
    var reporterGeneration: UInt64
    /// The generation and incarnation of the member that it is about.
    var generation: UInt64
    var incarnation: UInt64
    var reason: AccusationReason
    /// Whether the reporter has declared the member dead. This detector only shows that, and decides for itself.
    var hasVerdict: Bool
    /// When it arrived in its present form.
    var arrivedAt: DetectorTime
    /// Since when it is a vote, which is a report that counts and comes from one of the member's observers.
    var voteSince: DetectorTime?
}

/// What this node knows of a member only while it has a link to it.
struct Link: Sendable {
    var intervals: HeartbeatWindow
    /// The start of the current heartbeat interval. It is nil if that interval says nothing about the member's rhythm.
    var lastHeartbeat: DetectorTime?
    /// The silence that had already passed at the last sign of life. See `silenceAfterTraffic`.
    var initialSilence: Microseconds = 0
    /// Whether phi has passed the threshold since the last sign of life.
    var isSilent = false
    var roundTrip: Duration?
    /// See `verifyAddress`.
    var verification: Backoff
}

/// The answered probes of a member within `reachabilityLifetime`. They keep the member in this node's component.
struct RecentAnswers: Sendable {
    var toThisNode: DetectorTime?
    var toHelper: (helper: Slot, at: DetectorTime)?

    var isEmpty: Bool {
        self.toThisNode == nil && self.toHelper == nil
    }
}

/// A pause between repeated probes, and the time at which the current pause ends.
struct Backoff: Sendable {
    var pause: Microseconds = 0
    var until = DetectorTime.zero
}
