// SPDX-License-Identifier: Apache-2.0
// Selects values by group and key.

/// Which deltas a consumer wants.
struct ChangeFilter: Sendable, Hashable {
    static let factsGroup: DeltaLabel = "system"

    let lane: DeltaLane
    /// Nil: all.
    let group: DeltaLabel?
    /// Nil: all of the group.
    let key: DeltaLabel?

    init(group: DeltaLabel? = nil, key: DeltaLabel? = nil) {
        // Facts of machines stand in a lane of their own.
        self.lane = group == Self.factsGroup ? .system : .user
        self.group = group
        self.key = key
    }

    func matches(lane: DeltaLane, group: DeltaLabel, key: DeltaLabel) -> Bool {
        guard lane == self.lane else { return false }
        if let wanted = self.group, wanted != group { return false }
        if let wanted = self.key, wanted != key { return false }
        return true
    }
}
