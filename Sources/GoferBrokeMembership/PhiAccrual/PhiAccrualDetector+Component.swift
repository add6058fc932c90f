// SPDX-License-Identifier: Apache-2.0
// Computes which members this node can reach, directly or through others, and which of them observe each member.

extension PhiAccrualDetector {
    func isInComponent(_ slot: Int32) -> Bool {
        if self.isEverybodyInComponent {
            return self.records[Int(slot)].isLive
        }
        return Int(slot) < self.inComponent.count && self.inComponent[Int(slot)]
    }

    /// Self, and every live member that somebody in the component watches without accusing it.
    ///
    /// Watching is: over a ring edge among the live; for self also over a link; and whoever reached it by a probe lately.
    mutating func computeComponent() {
        self.isComponentStale = false
        self.opinions.removeAll(keepingCapacity: true)
        // Accusations that count make a live member suspect; those of the dead cut nobody off.
        self.isEverybodyInComponent = self.suspects.isEmpty
        if self.isEverybodyInComponent {
            self.componentEpoch += 1
            self.inComponent = []
            self.componentRings = RingSet()
            self.ringEdges = []
        } else {
            self.spreadComponent()
        }
        self.collectOpinions()
    }

    private mutating func spreadComponent() {
        let areRingsAsBefore = !self.ringEdges.isEmpty
        if !areRingsAsBefore, self.liveRings.count > RingPlacement.meshLimit {
            self.ringEdges = self.liveRings.edges(slotCount: self.records.count)
        }
        let members = self.membersOfComponent()
        // Most accusations cut nobody off: then everybody has the judges that it had.
        guard !areRingsAsBefore || members != self.inComponent else { return }
        self.componentEpoch += 1
        self.inComponent = members
        let isWhole = self.liveRings.rings[0].allSatisfy { members[Int($0.slot)] }
        self.componentRings = isWhole ? self.liveRings : self.liveRings.filtered { members[Int($0)] }
    }

    /// What the search for the component needs of a member, in a byte: it visits all of them, in no order that a cache would like.
    private struct Mark: OptionSet {
        let rawValue: UInt8
        /// Live, and not found yet.
        static let open = Mark(rawValue: 1)
        static let accused = Mark(rawValue: 2)
        /// Who has no detector watches nobody.
        static let watches = Mark(rawValue: 4)
        static let watchesOffRings = Mark(rawValue: 8)
    }

    /// By slot. A search from self, breadth first.
    private func membersOfComponent() -> [Bool] {
        let offRings = self.edgesOffRings()
        var marks = self.records.map { ($0.isLive ? Mark.open : Mark()).union($0.hasDetector ? .watches : Mark()) }
        for slot in self.accused.items { marks[Int(slot)].formUnion(.accused) }
        for watcher in offRings.keys { marks[Int(watcher)].formUnion(.watchesOffRings) }
        var found = [self.selfSlot]
        found.reserveCapacity(marks.count)
        marks[Int(self.selfSlot)].subtract(.open)

        @inline(__always)
        func admit(_ slot: Int32, watchedBy watcher: Int32) {
            guard slot >= 0, marks[Int(slot)].contains(.open) else { return }
            if marks[Int(slot)].contains(.accused), self.isAccused(slot, where: { $0.accuser == watcher }) { return }
            marks[Int(slot)].subtract(.open)
            found.append(slot)
        }

        let isMesh = self.liveRings.count <= RingPlacement.meshLimit
        let edges = isMesh ? self.liveRings.rings[0].map(\.slot) : self.ringEdges
        let width = 2 * RingPlacement.ringCount
        var next = 0
        while next < found.count {
            let watcher = found[next]
            next += 1
            guard marks[Int(watcher)].contains(.watches) else { continue }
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

    /// Whom each watches beside its neighbours: bystanders, whom it reached by a probe, and self whom it has a link to.
    private func edgesOffRings() -> [Int32: [Int32]] {
        var edges = [self.selfSlot: self.linked.items]
        for slot in self.bystanders.items {
            for watcher in self.liveRings.neighbors(of: slot, names: self.names) {
                edges[watcher, default: []].append(slot)
            }
        }
        for slot in self.reached.items {
            guard let detail = self.detail(slot) else { continue }
            if self.details[detail].ownFactAt != nil {
                edges[self.selfSlot, default: []].append(slot)
            }
            if let fact = self.details[detail].helperFact {
                edges[fact.helper, default: []].append(slot)
            }
        }
        return edges
    }

    /// The neighbours of a member in the rings of our component and itself; of one that the others have forgotten, we alone.
    func computeJudges(of slot: Int32) -> [Int32] {
        if let detail = self.detail(slot), self.details[detail].isBuriedElsewhere {
            return [self.selfSlot]
        }
        let rings = self.isEverybodyInComponent ? self.liveRings : self.componentRings
        return rings.neighbors(of: slot, names: self.names)
    }

    mutating func judges(of slot: Int32) -> [Int32] {
        let detail = self.ensureDetail(slot)
        if self.details[detail].judgesEpoch != self.componentEpoch {
            self.details[detail].judges = self.computeJudges(of: slot)
            self.details[detail].judgesEpoch = self.componentEpoch
        }
        return self.details[detail].judges
    }

    func isOursToWatch(_ slot: Int32) -> Bool {
        self.liveRings.neighbors(of: slot, names: self.names).contains(self.selfSlot)
    }
}
