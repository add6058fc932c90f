// SPDX-License-Identifier: Apache-2.0
// Computes which members this node can reach, directly or through others, and which of them observe each member.

/// The members whose reports can reach this node.
struct Component: Sendable {
    enum Extent: Sendable {
        /// No member is suspect, so every live member belongs to it.
        case whole
        /// The result of a search: whether each slot belongs to it, and the rings of those that have a detector.
        case searched(members: [Bool], rings: RingSet)
    }

    /// A search visits every member, and thousands of dead members may answer when a partition heals. So only this many of them get a
    /// search of their own between two ticks.
    static let extraSearchesPerTick = 8

    var extent = Extent.whole
    /// Whether members, reports, links or answers have changed since the last search.
    var isStale = true
    /// Changes when any member's observers may have changed.
    var epoch: UInt64 = 1
    var searchCount: UInt64 = 0
    var extraSearchesLeft = Self.extraSearchesPerTick
    /// The cached `liveRings.edges`, or empty.
    var ringEdges: [Slot] = []
    /// The suspect, dead and unreachable members that this node observes and has not reported.
    var doubted: [Slot] = []
}

extension PhiAccrualDetector {
    // MARK: - Observers

    /// The member's observers while the cluster is whole: its neighbours on the rings of all live members that have a detector.
    /// The API calls them its monitors.
    func liveNeighbours(of slot: Slot) -> [Slot] {
        self.liveRings.neighbors(of: slot, names: self.table.names)
    }

    /// The members whose majority decides: the member's neighbours on the rings of this node's component. The API calls them judges.
    mutating func observers(of slot: Slot) -> [Slot] {
        if self.table[detail: slot].cachedObservers.epoch != self.component.epoch {
            self.table[detail: slot].cachedObservers = (self.component.epoch, self.computeObservers(of: slot))
        }
        return self.table[detail: slot].cachedObservers.slots
    }

    func computeObservers(of slot: Slot) -> [Slot] {
        self.isSoleObserver(of: slot) ? [.own] : self.componentRings.neighbors(of: slot, names: self.table.names)
    }

    /// If other members have forgotten a member that is live here, this node has missed its end. No other node will report it again, so
    /// this one decides alone. The same holds for a new generation whose node record never arrives.
    func isSoleObserver(of slot: Slot) -> Bool {
        self.table[detail: slot].isForgottenElsewhere
    }

    mutating func setForgottenElsewhere(_ slot: Slot, _ isForgotten: Bool) {
        guard self.isSoleObserver(of: slot) != isForgotten else { return }
        self.table[detail: slot].isForgottenElsewhere = isForgotten
        self.table[detail: slot].cachedObservers = (0, [])
    }

    mutating func refreshNeighbours() {
        guard self.areNeighboursStale else { return }
        self.areNeighboursStale = false
        let before = Set(self.neighbours)
        self.neighbours = self.liveNeighbours(of: .own) + self.bystanders.items.filter { self.liveNeighbours(of: $0).contains(.own) }
        for slot in self.neighbours where !before.contains(slot) && !self.links.contains(slot) {
            self.table[detail: slot].neighbourSince = self.now
        }
    }

    // MARK: - The component

    func isInComponent(_ slot: Slot) -> Bool {
        switch self.component.extent {
        case .whole: self.table[slot].isLive
        case .searched(let members, _): members.indices.contains(Int(slot)) && members[Int(slot)]
        }
    }

    private var componentRings: RingSet {
        switch self.component.extent {
        case .whole: self.liveRings
        case .searched(_, let rings): rings
        }
    }

    /// A majority of all observers would wait for ever for reports from the other side of a partition. So observers are chosen within the
    /// component: this node, and each live member that some member of the component watches without reporting it. So a member drops out
    /// only when all its watchers in the component report it.
    ///
    /// A node watches its ring neighbours and the members that have just answered its probes. This node also watches those on its links.
    mutating func findComponent() {
        self.component.isStale = false
        if self.suspects.isEmpty {
            self.component.extent = .whole
            self.component.ringEdges = []
            self.component.epoch += 1
        } else {
            self.searchComponent()
        }
        self.collectDoubted()
    }

    private mutating func searchComponent() {
        let areRingsUnchanged = !self.component.ringEdges.isEmpty
        if !areRingsUnchanged, self.liveRings.count > RingPlacement.meshLimit {
            self.component.ringEdges = self.liveRings.edges(slotCount: self.table.slots.count)
        }
        let members = self.reachableMembers()
        if areRingsUnchanged, case .searched(members, _) = self.component.extent {
            // Most reports cut no member off, so the cached observers stay valid.
            return
        }
        let hasAllObservers = self.liveRings.rings[0].allSatisfy { members[Int($0.slot)] }
        let rings = hasAllObservers ? self.liveRings : self.liveRings.filtered { members[Int($0)] }
        self.component.extent = .searched(members: members, rings: rings)
        self.component.epoch += 1
    }

    /// What the search needs to know of a member. It is one byte, because the search visits all members in random order.
    private struct Mark: OptionSet {
        let rawValue: UInt8
        /// It is live, and has not been found yet.
        static let open = Mark(rawValue: 1)
        static let hasReports = Mark(rawValue: 2)
        static let hasDetector = Mark(rawValue: 4)
        static let watchesOffRings = Mark(rawValue: 8)
    }

    /// A breadth-first search from this node. The result is indexed by slot.
    private func reachableMembers() -> [Bool] {
        let offRings = self.edgesOffRings()
        var marks = self.table.records.map { ($0.isLive ? Mark.open : Mark()).union($0.hasDetector ? .hasDetector : Mark()) }
        for slot in self.reports.slots { marks[Int(slot)].formUnion(.hasReports) }
        for watcher in offRings.keys { marks[Int(watcher)].formUnion(.watchesOffRings) }
        var found: [Slot] = [.own]
        found.reserveCapacity(marks.count)
        marks[Int(Slot.own)].subtract(.open)

        @inline(__always)
        func admit(_ slot: Slot, watchedBy watcher: Slot) {
            guard slot >= 0, marks[Int(slot)].contains(.open) else { return }
            if marks[Int(slot)].contains(.hasReports), self.isReported(slot, where: { $0.reporter == watcher }) { return }
            marks[Int(slot)].subtract(.open)
            found.append(slot)
        }

        let isMesh = self.liveRings.count <= RingPlacement.meshLimit
        let edges = isMesh ? self.liveRings.rings[0].map(\.slot) : self.component.ringEdges
        let width = 2 * RingPlacement.ringCount
        var next = 0
        while next < found.count {
            let watcher = found[next]
            next += 1
            guard marks[Int(watcher)].contains(.hasDetector) else { continue }
            for edge in isMesh ? edges.indices : Int(watcher) * width..<(Int(watcher) + 1) * width {
                admit(edges[edge], watchedBy: watcher)
            }
            guard marks[Int(watcher)].contains(.watchesOffRings) else { continue }
            for slot in offRings[watcher] ?? [] {
                admit(slot, watchedBy: watcher)
            }
        }
        var members = Array(repeating: false, count: marks.count)
        for slot in found { members[Int(slot)] = true }
        return members
    }

    /// By watcher, the members that it watches apart from its neighbours on the rings.
    private func edgesOffRings() -> [Slot: [Slot]] {
        var edges = [Slot.own: self.links.slots]
        for slot in self.bystanders.items {
            for watcher in self.liveNeighbours(of: slot) {
                edges[watcher, default: []].append(slot)
            }
        }
        for slot in self.answers.slots {
            if self.answers[slot]?.toThisNode != nil {
                edges[.own, default: []].append(slot)
            }
            if let helper = self.answers[slot]?.toHelper?.helper {
                edges[helper, default: []].append(slot)
            }
        }
        return edges
    }

    // MARK: - Members in doubt

    private mutating func collectDoubted() {
        var candidates: [Slot] = []
        if case .searched(let members, _) = self.component.extent {
            candidates = self.table.slots.filter { self.table[$0].status == .alive && !members[Int($0)] }
        }
        candidates += self.suspects.items + self.deadMembers.items

        self.component.searchCount += 1
        self.component.doubted.removeAll(keepingCapacity: true)
        // This rules out most candidates without computing their observers.
        let vicinity = self.componentRings.vicinity(of: .own, names: self.table.names)
        for slot in candidates where vicinity.contains(self.table.name(of: slot)) || self.isSoleObserver(of: slot) {
            if !self.reportedByUs.contains(slot), self.observers(of: slot).contains(.own) {
                self.addDoubted(slot)
            }
        }
    }

    private mutating func addDoubted(_ slot: Slot) {
        self.component.doubted.append(slot)
        let isNew = self.table[detail: slot].doubtedInSearch + 1 != self.component.searchCount
        if isNew {
            self.shortenBackoff(slot)
        }
        self.table[detail: slot].doubtedInSearch = self.component.searchCount
    }
}
