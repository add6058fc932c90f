// SPDX-License-Identifier: Apache-2.0
// The table of members: their names, slots and records.

/// What the detector keeps of every member. It is small, because each node knows the whole cluster.
struct MemberRecord: Sendable {
    /// How the member takes part in the rings.
    enum Role: Sendable {
        /// It is not live.
        case absent
        /// It is live and has a detector, so it observes its neighbours.
        case observer
        /// It is live and has no detector.
        case bystander
    }

    var generation: UInt64 = 0
    var incarnation: UInt64 = 0
    /// Its last sign of life, or when it became known. A pause of this process moves it forward.
    var silentSince = DetectorTime.zero
    var state = MemberState.forgotten
    var role = Role.absent
    var hasDetector = false
    /// Whether this generation has answered a dial of this node. A member behind NAT never does.
    var isDiallable = false
    /// The index of its `MemberDetail`, or -1.
    fileprivate var detail: Int32 = -1

    var status: MemberStatus {
        self.state.status
    }

    var isLive: Bool {
        self.state.isLive
    }
}

/// What the detector keeps of the few members that it has had to do with.
struct MemberDetail: Sendable {
    /// Its last sign of life. Unlike `silentSince`, a pause of this process does not move it.
    var heardAt = DetectorTime.zero
    /// How long its last answer to a dial took, or would take according to the link's round trip. It is 0 if unknown.
    var answerTime: Microseconds = 0
    /// Whether its host closed or reset the last link, and there has been no sign of life since.
    var hasHungUp = false
    /// When this node became its neighbour without having a link to it.
    var neighbourSince = DetectorTime.zero
    /// The factor on its allowed silence while it has no link. See `isOverdue`.
    var patience: Int64 = 1
    /// When it last returned from suspicion, or failed as a helper. See `searchDetour`.
    var doubtedAt = DetectorTime.zero
    /// Delays the probe rounds that no new event calls for.
    var backoff = Backoff()
    /// See `isSoleObserver`.
    var isForgottenElsewhere = false
    /// Its observers in the component with that number.
    var cachedObservers: (epoch: UInt64, slots: [Slot]) = (0, [])
    /// The last of the component's searches that found this node to be an observer with a doubt to confirm.
    var doubtedInSearch: UInt64 = 0
    var history = MemberHistory()
}

/// Gives each member a slot, which is its index in all tables. A forgotten member's slot is used again.
struct MemberTable: Sendable {
    private(set) var names: [String] = []
    private(set) var records: [MemberRecord] = []
    private(set) var details: [MemberDetail] = []
    private(set) var index: [NameKey: Slot] = [:]
    private var freeSlots: [Slot] = []
    private var freeDetails: [Int32] = []

    init(ownName: String, generation: UInt64) {
        let slot = self.add(ownName)
        self[slot].generation = generation
        self[slot].hasDetector = true
        self[slot].state = .alive
    }

    /// All slots, including the free ones.
    var slots: Range<Slot> {
        0..<Slot(self.records.count)
    }

    subscript(slot: Slot) -> MemberRecord {
        get { self.records[Int(slot)] }
        _modify { yield &self.records[Int(slot)] }
    }

    /// A member without a detail has the default values. The first change gives it one.
    subscript(detail slot: Slot) -> MemberDetail {
        _read {
            if self.hasDetail(slot) {
                yield self.details[Int(self[slot].detail)]
            } else {
                yield MemberDetail()
            }
        }
        _modify {
            if !self.hasDetail(slot) {
                self[slot].detail = self.makeDetail()
            }
            yield &self.details[Int(self[slot].detail)]
        }
    }

    func isUsed(_ slot: Slot) -> Bool {
        guard case .forgotten = self[slot].state else { return true }
        return false
    }

    func hasDetail(_ slot: Slot) -> Bool {
        self[slot].detail >= 0
    }

    func name(of slot: Slot) -> String {
        self.names[Int(slot)]
    }

    func slot(of name: String) -> Slot? {
        self.index[NameKey(name)]
    }

    /// The slot of a member other than this node.
    func peer(_ name: String) -> Slot? {
        guard let slot = self.slot(of: name), slot != .own else { return nil }
        return slot
    }

    /// The same, but only if the member is in that generation.
    func peer(_ name: String, generation: UInt64) -> Slot? {
        guard let slot = self.peer(name), self[slot].generation == generation else { return nil }
        return slot
    }

    /// The caller fills in the new record.
    mutating func add(_ name: String) -> Slot {
        let slot = self.freeSlots.popLast() ?? self.makeSlot()
        self.names[Int(slot)] = name
        self.index[NameKey(name)] = slot
        return slot
    }

    mutating func rename(_ slot: Slot, to name: String) {
        self.index[NameKey(self.name(of: slot))] = nil
        self.names[Int(slot)] = name
        self.index[NameKey(name)] = slot
    }

    mutating func remove(_ slot: Slot) {
        if self.hasDetail(slot) {
            self[detail: slot] = MemberDetail()
            self.freeDetails.append(self[slot].detail)
        }
        self.index[NameKey(self.name(of: slot))] = nil
        self.names[Int(slot)] = ""
        self[slot] = MemberRecord()
        self.freeSlots.append(slot)
    }

    private mutating func makeSlot() -> Slot {
        self.names.reserveSparingly()
        self.records.reserveSparingly()
        self.names.append("")
        self.records.append(MemberRecord())
        return Slot(self.records.count - 1)
    }

    private mutating func makeDetail() -> Int32 {
        if let free = self.freeDetails.popLast() {
            return free
        }
        self.details.reserveSparingly()
        self.details.append(MemberDetail())
        return Int32(self.details.count - 1)
    }
}
