// SPDX-License-Identifier: Apache-2.0
// Chooses the helpers of a probe round, and remembers those that have reached a member.

/// The helper that last reached a member.
struct Detour: Sendable {
    var member: Slot
    var helper: Slot
}

extension PhiAccrualDetector {
    /// Twice as many as a node has neighbours in the largest mesh.
    private static let mostDetours = 32
    /// Members that one round of a search asks, besides the usual helpers. Each may cost a dial.
    private static let searchWidth = 8

    // MARK: - Choosing

    /// Every round asks the member's detour, because this node may be part of a majority that is cut off. Without one it asks the newest
    /// detour to any member, because one broken link usually cuts this node off from many.
    mutating func chooseHelpers(for slot: Slot, _ cause: ProbeCause) -> [Slot] {
        guard self.settings.helperCount > 0 else { return [] }
        let usable = self.detours.filter { self.mayReach(slot, helper: $0.helper) }
        let own = usable.first { $0.member == slot }
        var helpers = (own ?? usable.last).map { [$0.helper] } ?? []
        guard cause.asksHelpers else { return helpers }
        helpers += self.chooseObservers(of: slot, cause, besides: helpers)
        if own == nil, self.table[slot].status == .alive, self.isOutOfReach(slot) {
            helpers += self.searchDetour(to: slot, besides: helpers)
        }
        return helpers
    }

    /// Chooses at random among the member's other observers, which probably have a link to it.
    private mutating func chooseObservers(of slot: Slot, _ cause: ProbeCause, besides chosen: [Slot]) -> [Slot] {
        var observers = self.liveNeighbours(of: slot).filter { self.mayReach(slot, helper: $0) && !chosen.contains($0) }
        for place in observers.indices {
            observers.swapAt(place, place + self.random.index(below: observers.count - place))
        }
        if cause == .overdue {
            // If the member cannot be dialled, only a node with a link to it can reach it. This node cannot know which ones have one.
            let asked = chosen + observers
            return observers + self.links.slots.filter { self.mayReach(slot, helper: $0) && !asked.contains($0) }
        }
        let linked = observers.filter(self.links.contains)
        // A helper without a link must be dialled first. Only a round of recovery has time for that.
        let unlinked = cause == .recovery ? observers.filter { !self.links.contains($0) } : []
        return Array((linked + unlinked).prefix(self.settings.helperCount))
    }

    /// When a link between two regions is down, each side reports members of the other, but no node reports a member that reaches both.
    /// So the search begins with the members that were in doubt longest ago. A helper that fails is in doubt too, so every member gets
    /// its turn.
    private func searchDetour(to slot: Slot, besides chosen: [Slot]) -> [Slot] {
        let candidates = self.table.slots.filter { self.mayReach(slot, helper: $0) && !chosen.contains($0) }
        let ordered = candidates.sorted { self.table[detail: $0].doubtedAt < self.table[detail: $1].doubtedAt }
        return Array(ordered.prefix(Self.searchWidth))
    }

    private func mayReach(_ slot: Slot, helper: Slot) -> Bool {
        helper != .own && helper != slot && self.table[helper].status == .alive && !self.isReported(slot) { $0.reporter == helper }
    }

    // MARK: - Detours

    mutating func noteDetour(to slot: Slot, through helper: Slot) {
        self.forgetDetour(to: slot)
        if self.detours.count == Self.mostDetours {
            self.detours.removeFirst()
        }
        self.detours.append(Detour(member: slot, helper: helper))
    }

    mutating func forgetDetour(to slot: Slot) {
        self.detours.removeAll { $0.member == slot }
    }

    /// A neighbour without a link is probed rarely, so its detour must outlast the answer.
    mutating func expireDetours() {
        guard !self.detours.isEmpty else { return }
        self.detours = self.detours.filter { detour in
            let isNeeded = self.neighbours.contains(detour.member) && !self.links.contains(detour.member)
            return isNeeded || self.answers.contains(detour.member)
        }
    }

    /// A member behind a detour is probed rarely, which must not hide the end of that detour. If a path of the helper fails, the helper
    /// reports members or is reported. Those behind it are then probed as soon as after the first answer.
    mutating func doubtDetours(through helper: Slot) {
        for detour in self.detours where detour.helper == helper && self.isOutOfReach(detour.member) {
            self.table[detail: detour.member].patience = 2
        }
    }
}
