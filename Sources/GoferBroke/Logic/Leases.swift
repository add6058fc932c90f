// SPDX-License-Identifier: Apache-2.0
// Values with a time to live whose owner has gone: nobody deletes them, they are just no longer there.

/// When to look whether values of dead and left members have expired, so that consumers of changes hear of it.
///
/// An owner deletes what expires, and everybody is told. Of one that has gone the core hides it, which no event tells.
struct Leases: Sendable {
    /// Who set values with a time to live that somebody is told of.
    private var owners: Set<NodeName> = []
    /// Those who have gone: when to look next, by the core's clock, and how many such values there were.
    private var gone: [NodeName: (checkAt: UInt64, count: Int?)] = [:]

    /// A value was told.
    mutating func note(_ delta: Delta) {
        if delta.timeToLive != nil {
            self.owners.insert(NodeName(delta.participant))
        }
    }

    /// A member stands otherwise now.
    mutating func note(_ member: Member, isForgotten: Bool, time: UInt64) {
        let name = NodeName(member.name)
        if isForgotten {
            self.owners.remove(name)
        }
        if isForgotten || member.status < .dead {
            self.gone[name] = nil
        } else if self.owners.contains(name), self.gone[name] == nil {
            self.gone[name] = (time, nil)
        }
    }

    /// Owners that had gone before their values were told, or of whose end no event came.
    mutating func catchUp(_ members: () -> [Member], time: UInt64) {
        guard self.owners.count > self.gone.count else { return }
        for member in members() where member.status >= .dead {
            self.note(member, isForgotten: false, time: time)
        }
    }

    /// Whom to look at now.
    func due(time: UInt64) -> [String] {
        self.gone.filter { $0.value.checkAt <= time }.map(\.key.text)
    }

    /// What a look found; true: something has expired. The next look comes after an eighth of the shortest time to live.
    mutating func looked(at owner: String, _ deltas: [Delta], time: UInt64) -> Bool {
        let name = NodeName(owner)
        guard let before = self.gone[name] else { return false }
        let times = deltas.compactMap(\.timeToLive)
        if let shortest = times.min() {
            let pause = max(shortest / 8, .seconds(1)).components
            let next = time.addingReportingOverflow(UInt64(clamping: pause.seconds) * 1_000_000).partialValue
            self.gone[name] = (next, times.count)
        } else {
            self.gone[name] = nil
            self.owners.remove(name)
        }
        // At the first look it is not known what there was.
        return before.count != times.count
    }
}
