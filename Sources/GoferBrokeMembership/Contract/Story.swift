// SPDX-License-Identifier: Apache-2.0
// What a node remembers of each peer, so that it can say why it thinks what it thinks.

/// One thing that happened with a peer.
public struct StoryEntry: Hashable, Sendable, CustomStringConvertible {
    /// When, on the detector's clock.
    public var time: DetectorTime
    /// What.
    public var event: StoryEvent

    /// Makes an entry.
    public init(time: DetectorTime, event: StoryEvent) {
        self.time = time
        self.event = event
    }

    /// Time and sentence.
    public var description: String {
        "[\(self.time)] \(self.event)"
    }
}

/// The kinds of things that are remembered.
public enum StoryEvent: Hashable, Sendable, CustomStringConvertible {
    /// A link opened.
    case linkOpened
    /// A link is gone.
    case linkClosed(LinkCloseCause)
    /// Heartbeats since the last entry of this kind, and the gaps between them. The entry has the time of the last one.
    case heartbeats(count: Int, meanGap: Duration, longestGap: Duration)
    /// Phi exceeded the threshold after this silence.
    case phiCrossed(phi: Double, silence: Duration)
    /// A check began: so many fresh dials, and these helpers.
    case checkStarted(why: String, dials: Int, helpers: [String])
    /// A probe ended; carried by a helper, or by ourselves where it is nil.
    case probed(helper: String?, outcome: ProbeOutcome)
    /// All probes failed while our own loop had just paused or was overloaded: no judgement, another check later.
    case judgementHeld
    /// This node accused it.
    case accusedByUs(AccusationReason)
    /// This node took its accusation back.
    case retractedByUs
    /// Another node accused it.
    case accused(by: String, reason: AccusationReason)
    /// Another node declared it dead, and says so in its accusation.
    case verdict(by: String)
    /// Who decides about it: told when it is suspected, and when they declare it dead if they are others by then.
    case judges([String])
    /// Another node took its accusation back.
    case retracted(by: String)
    /// It accused us.
    case accusedUs
    /// It became suspect.
    case suspected
    /// Whoever told us of it holds it for dead.
    case heldForDead
    /// Another node has forgotten it as long dead or left.
    case buriedElsewhere(by: String)
    /// It was declared dead, so many of so many judges accusing.
    case declaredDead(DeathReason, accusing: Int, judges: Int)
    /// It was declared alive.
    case declaredAlive
    /// It refuted with this incarnation.
    case refuted(incarnation: UInt64)
    /// It came back as this generation.
    case restarted(generation: UInt64)
    /// It said goodbye.
    case left
    /// Our own loop stood still for so long; all clocks of this peer were moved on by it.
    case ownPause(Duration)

    /// One sentence, for people.
    public var description: String {
        switch self {
        case .linkOpened: return "connection opened"
        case .linkClosed(.reset): return "connection reset by the member's host"
        case .linkClosed(.ended): return "connection closed by the member"
        case .linkClosed(.timedOut): return "connection timed out"
        case .linkClosed(.closedByUs): return "connection closed by this node"
        case .linkClosed(.replaced): return "connection replaced by a new one"
        case .heartbeats(let count, let meanGap, let longestGap):
            let gaps = "mean interval \(meanGap.inMilliseconds), longest \(longestGap.inMilliseconds)"
            return "received \(count) heartbeat\(count == 1 ? "" : "s"), \(gaps)"
        case .phiCrossed(let phi, let silence):
            return "phi \(Double(Int(min(phi, 1e6) * 100)) / 100) exceeded the threshold after \(silence.inMilliseconds) of silence"
        case .checkStarted(let why, let dials, let helpers):
            let indirect = helpers.isEmpty ? "" : ", indirect probes through " + helpers.joined(separator: ", ")
            return "probing (\(why)): \(dials) direct probe\(dials == 1 ? "" : "s")\(indirect)"
        case .probed(let helper, let outcome):
            return "\(helper.map { "probe through \($0)" } ?? "direct probe"): \(outcome.words)"
        case .judgementHeld: return "no probe was answered, but this node was paused or busy; it will probe again before it decides"
        case .accusedByUs(let reason): return "this node reported it as suspect: \(reason)"
        case .retractedByUs: return "this node withdrew its suspicion report"
        case .accused(let accuser, let reason): return "\(accuser) reported it as suspect: \(reason)"
        case .verdict(let accuser): return "\(accuser) declared it dead"
        case .judges(let names): return "its observers are \(names.joined(separator: ", "))"
        case .retracted(let accuser): return "\(accuser) withdrew its suspicion report"
        case .accusedUs: return "it reported this node as suspect"
        case .suspected: return "marked suspect"
        case .heldForDead: return "it had already been declared dead when this node first heard of it"
        case .buriedElsewhere(""): return "only the number of its new generation is known; this node decides its status alone"
        case .buriedElsewhere(let teller): return "\(teller) has removed it as dead or departed; this node decides its status alone"
        case .declaredDead(let reason, let accusing, let judges):
            return "declared dead: \(reason) (reported by \(accusing) of \(judges) observer\(judges == 1 ? "" : "s"))"
        case .declaredAlive: return "marked alive"
        case .refuted(let incarnation): return "refuted the suspicion with incarnation \(incarnation)"
        case .restarted(let generation): return "restarted as generation \(generation)"
        case .left: return "left the cluster"
        case .ownPause(let duration): return "this node was paused for \(duration.inMilliseconds); silence during the pause is ignored"
        }
    }
}

extension ProbeOutcome {
    var words: String {
        switch self {
        case .answered: return "answered"
        case .refused: return "connection refused"
        case .unreachable: return "no answer"
        case .otherIdentity: return "a different node answered at its address"
        case .newerGeneration(let generation): return "generation \(generation) answered"
        }
    }
}

/// The last entries of one story.
struct StoryRing: Sendable {
    private var entries: [StoryEntry] = []
    private var oldest = 0

    /// Adds an entry; the oldest leaves a story of `limit` entries.
    mutating func append(_ entry: StoryEntry, limit: Int) {
        if self.entries.count > limit {
            self.entries = Array(self.inOrder.suffix(limit))
            self.oldest = 0
        }
        if self.entries.count < limit {
            if self.oldest != 0 {
                self.entries = self.inOrder
                self.oldest = 0
            }
            self.entries.append(entry)
        } else {
            self.entries[self.oldest] = entry
            self.oldest = (self.oldest + 1) % self.entries.count
        }
    }

    var inOrder: [StoryEntry] {
        Array(self.entries[self.oldest...] + self.entries[..<self.oldest])
    }
}

/// Heartbeats that were heard since the story last told of them.
struct HeartbeatTally: Sendable {
    var count = 0
    var sum: Int64 = 0
    var longest: Int64 = 0
    var last = DetectorTime.zero

    mutating func record(gap: Int64, now: DetectorTime) {
        self.last = now
        self.count += 1
        self.sum += gap
        self.longest = max(self.longest, gap)
    }

    var entry: StoryEntry? {
        guard self.count > 0 else { return nil }
        let event = StoryEvent.heartbeats(
            count: self.count,
            meanGap: .microseconds(self.sum / Int64(self.count)),
            longestGap: .microseconds(self.longest)
        )
        return StoryEntry(time: self.last, event: event)
    }
}
