// SPDX-License-Identifier: Apache-2.0
// The default failure detector: its state, its inputs and the steps of a tick.
//
// Several neighbours, a member's observers, watch each member. A failure takes this path, one file for each step:
//
//   +Silence     An observer notices that a link is silent or lost.
//   +Probing     It probes the member, directly and through helpers. If nothing answers, it publishes a suspicion report, which the
//                API calls an accusation. The other observers see the report, probe the member themselves, and add theirs.
//   +Reports     Every node keeps the reports. One that counts makes the member suspect.
//   +Component   Every node computes the member's observers among the members that it can still reach.
//   +Decision    A majority of the observers makes the member dead, unless it refutes in time. Start reading here.
//
// +Rounds runs the probes, +Helpers chooses their helpers, +Members follows the cluster map, +States changes a member's state, and
// +OwnLoop keeps a paused or busy node from blaming others. docs/design/FAILURE-DETECTION.md lists the rules by the names of their
// functions. csrc/detector has the same files.

/// The default failure detector. It turns silence into a probe, a failed probe into a suspicion report, and the reports of a majority
/// of a member's observers into a death.
///
/// Silence is measured by phi accrual. Suspicion and refutation work as in SWIM, and local health as in Lifeguard.
///
/// Memory is proportional to the members and reports in the cluster map, with `storyLength` entries of history for each member, and at
/// most 1,024 reports that name unknown members. A tick costs O(links + reports). After members, reports or links have changed, it
/// also visits every member.
public struct PhiAccrualDetector: FailureDetector {
    /// The settings in force, within their ranges.
    public internal(set) var settings: DetectorSettings
    /// Counters of what the detector has done.
    public internal(set) var statistics = DetectorStatistics()

    var timing: Timing
    var random: DetectorRandom
    /// The time of the input that is being handled.
    var now = DetectorTime.zero
    /// What the caller must do in response to that input.
    var actions: [DetectorAction] = []

    // This node's own condition, and that of the network.
    var ticks: Ticks
    var pauses = Pauses()
    var health = LocalHealth()
    var network = NetworkCondition()

    var table: MemberTable
    var suspects = SlotList()
    var deadMembers = SlotList()
    /// Dead members that have shown a sign of life, and wait for the next tick's component.
    var revivalCandidates = SlotList()

    /// The live members that have a detector, including this node.
    var liveRings = RingSet()
    /// The live members that have none. They are observed, but observe no other member.
    var bystanders = SlotList()
    /// The members that this node observes while the cluster is whole.
    var neighbours: [Slot] = []
    var areNeighboursStale = true
    var component = Component()

    var links = SlotMap<Link>()
    /// No link can become silent before this time, so ticks skip the links.
    var linksQuietUntil = DetectorTime.zero

    var rounds = SlotMap<RoundState>()
    var roundQueue: RoundQueue
    var answers = SlotMap<RecentAnswers>()
    /// Oldest first, with at most one for each member.
    var detours: [Detour] = []

    /// By target, with one report for each reporter. Those of non-observers are kept too, because a reporter can become an observer.
    var reports = SlotMap<[Report]>()
    /// The targets of this node's own reports.
    var reportedByUs = SlotList()
    /// Reports that arrived before their reporter or their target was known, oldest first.
    var earlyReports: [Accusation] = []

    /// Creates the detector of the node `name` in the given generation. The seed only chooses helpers, so any value works.
    public init(name: String, generation: UInt64, settings: DetectorSettings = DetectorSettings(), seed: UInt64) {
        self.settings = settings.clamped()
        self.timing = Timing(self.settings)
        self.random = DetectorRandom(seed: seed)
        self.ticks = Ticks(period: self.timing.tickInterval)
        self.roundQueue = RoundQueue(self.settings)
        self.table = MemberTable(ownName: name, generation: generation)
        self.updateRings(for: .own)
    }

    /// This node's name.
    public var name: String {
        self.table.name(of: .own)
    }

    /// From 0 (healthy) to 8. This node multiplies its timeouts by one more than this.
    public var localHealth: Int {
        self.health.value
    }

    /// Takes one fact and returns what must be done now, in order.
    public mutating func handle(_ input: DetectorInput, now time: DetectorTime) -> [DetectorAction] {
        self.now = max(time, self.now)
        self.discountOwnPause()
        self.roundQueue.refill(now: self.now)
        self.dispatch(input)
        self.startQueuedRounds()
        self.adaptTicks(after: input)
        defer { self.actions = [] }
        return self.actions
    }

    private mutating func dispatch(_ input: DetectorInput) {
        switch input {
        case .selfUpdated(let name, let generation):
            self.updateSelf(name: name, generation: generation)
        case .memberUpdated(let member):
            self.updateMember(member)
        case .memberForgotten(let name):
            self.forgetMember(name)
        case .linkOpened(let name, let generation):
            guard let slot = self.table.peer(name, generation: generation) else { return }
            self.noteLinkOpened(slot)
        case .linkClosed(let name, let generation, let cause):
            guard let slot = self.table.peer(name, generation: generation) else { return }
            self.noteLinkClosed(slot, cause: cause)
        case .heartbeat(let name, let generation, let roundTrip):
            guard let slot = self.table.peer(name, generation: generation) else { return }
            self.noteHeartbeat(slot, roundTrip: roundTrip)
        case .activity(let name, let generation):
            guard let slot = self.table.peer(name, generation: generation) else { return }
            self.noteTraffic(slot)
        case .probeResult(let target, let generation, let helper, let outcome, let duration):
            guard let slot = self.table.peer(target, generation: generation) else { return }
            self.noteProbeResult(slot, helper: helper, outcome: outcome, duration: duration)
        case .accusation(let accusation):
            self.noteReport(accusation)
        case .retraction(let reporter, let target):
            self.noteRetraction(by: reporter, of: target)
        case .selfAccused(let reporter):
            self.noteReportAgainstSelf(by: reporter)
        case .buried(let target, let generation, let incarnation, let source):
            guard let slot = self.table.peer(target, generation: generation) else { return }
            self.noteForgottenElsewhere(slot, incarnation: incarnation, by: source)
        case .tick:
            self.tick()
        case .settingsChanged(let settings):
            self.changeSettings(settings)
        }
    }

    private mutating func tick() {
        self.noteTick()
        self.refreshNeighbours()

        // Collect evidence.
        self.endOverdueRounds()
        self.watchLinks()
        self.watchUnlinkedNeighbours()
        self.resumePostponedRounds()
        self.expireAnswers()
        self.expireDetours()

        // Decide, with observers that reflect that evidence.
        let hasChanged = self.component.isStale
        self.component.extraSearchesLeft = Component.extraSearchesPerTick
        if hasChanged {
            self.findComponent()
        }
        self.reviewRevivalCandidates()
        self.confirmDoubts()
        self.reprobeReported()
        self.reviewSuspects(afterChange: hasChanged)
    }

    private mutating func changeSettings(_ new: DetectorSettings) {
        let old = self.settings
        self.settings = new.clamped()
        self.timing = Timing(self.settings)
        self.linksQuietUntil = .zero
        self.roundQueue.changeRate(to: self.settings)
        if old.heartbeatInterval != self.settings.heartbeatInterval || old.windowSize != self.settings.windowSize {
            self.forgetHeartbeatIntervals()
        }
    }

    /// Adds an event to the member's history, which `gofer explain` shows. No decision reads it.
    mutating func record(_ event: StoryEvent, of slot: Slot) {
        self.table[detail: slot].history.append(StoryEntry(time: self.now, event: event), limit: self.settings.storyLength)
    }
}
