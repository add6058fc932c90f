// SPDX-License-Identifier: Apache-2.0
// Joins the changes of a group with those of the members. It does no I/O.

/// The state of one reader of a ``LiveGroup``.
struct LiveGroupTable<Value: DeltaValue>: Sendable {
    typealias Entry = LiveGroup<Value>.Entry

    private enum Phase {
        case awaitingList
        /// The next update is the first, so it is due even if it is empty.
        case listed
        case following
    }

    private let log: ApplicationLog?
    private var phase = Phase.awaitingList
    private var ownName: NodeName?
    /// The other live members.
    private var live: Set<NodeName> = []
    /// Includes the values of dead members, because a member that comes back does not send them again.
    private var deltas: [NodeName: [DeltaLabel: Delta]] = [:]
    private var shown: [Entry.ID: LiveGroup<Value>.Shown] = [:]
    /// The entries that may differ from `shown`.
    private var touched: Set<Entry.ID> = []

    init(log: ApplicationLog?) {
        self.log = log
    }

    var touchedCount: Int { self.touched.count }

    /// A client's node can be replaced by one with another name.
    mutating func setOwnName(_ name: String?) {
        let name = name.map(NodeName.init)
        guard name != self.ownName else { return }
        for owner in [self.ownName, name].compactMap(\.self) {
            self.touch(owner)
        }
        self.ownName = name
    }

    mutating func noteListed() {
        if self.phase == .awaitingList { self.phase = .listed }
    }

    mutating func apply(_ call: HandlerCall) {
        switch call {
        case .changed(let change):
            let owner = NodeName(change.participant)
            self.deltas[owner, default: [:]][change.key] = change.delta
            if self.deltas[owner]?.isEmpty == true { self.deltas[owner] = nil }
            self.touched.insert(Entry.ID(owner: owner, key: change.key))
        case .joined(let member):
            self.live.insert(NodeName(member.name))
            self.touch(NodeName(member.name))
        case .left(let member), .died(let member):
            self.live.remove(NodeName(member.name))
            self.touch(NodeName(member.name))
        case .started, .tick: break
        }
    }

    /// Nil if the reader knows everything.
    mutating func takeUpdate() -> LiveGroup<Value>.Update? {
        guard self.phase != .awaitingList else { return nil }
        var update = LiveGroup<Value>.Update()
        for id in exchange(&self.touched, with: []).sorted() {
            self.show(id, in: &update)
        }
        let isFirst = exchange(&self.phase, with: .following) == .listed
        guard isFirst || !update.added.isEmpty || !update.changed.isEmpty || !update.removed.isEmpty else { return nil }
        update.entries = self.shown
        return update
    }

    private mutating func touch(_ owner: NodeName) {
        for key in self.deltas[owner, default: [:]].keys {
            self.touched.insert(Entry.ID(owner: owner, key: key))
        }
    }

    private mutating func show(_ id: Entry.ID, in update: inout LiveGroup<Value>.Update) {
        let isLive = id.owner == self.ownName || self.live.contains(id.owner)
        let delta = isLive ? self.deltas[id.owner]?[id.key] : nil
        if let delta, delta.type == Value.deltaValueType, delta.bytes == self.shown[id]?.bytes { return }
        guard let delta, let value = self.decode(delta) else {
            if let last = self.shown.removeValue(forKey: id) { update.removed.append(Entry(id: id, value: last.value)) }
            return
        }
        if self.shown.updateValue(.init(value: value, bytes: delta.bytes), forKey: id) == nil {
            update.added.append(Entry(id: id, value: value))
        } else {
            update.changed.append(Entry(id: id, value: value))
        }
    }

    private func decode(_ delta: Delta) -> Value? {
        if let value = delta.value(as: Value.self) { return value }
        self.log?.noteMismatch(delta, expected: Value.self)
        return nil
    }
}
