// SPDX-License-Identifier: Apache-2.0
// Decides what script handlers must be told. It does no I/O.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// Compares each member and value with its last known state, so that a snapshot after lost events or a restart gives the right events.
struct HandlerLedger {
    /// One for each handler.
    var backlogs: [HandlerBacklog]
    private(set) var state: HandlerState
    /// The stored members and values that the node has not seen since it started.
    private(set) var unconfirmed: Set<HandlerSubject>
    /// While this is true, the end of a member that was never seen alive is reported too, since it may have happened during the downtime.
    var isCatchingUp: Bool
    /// The subjects whose entries in ``state`` have changed since ``takeChangedEntries()``.
    private var changed: Set<HandlerSubject> = []
    /// The keys that stay in ``state`` only until their deletion is finished.
    private var deleted: Set<ValueID> = []
    private var hasLagged = false

    /// `stored` is nil at a node's first start, and without a data directory.
    init(backlogs: [HandlerBacklog], stored: HandlerState?) {
        var state = stored ?? HandlerState()
        state.values = state.values.filter { id in backlogs.contains { $0.watches(id) } }
        if !backlogs.contains(where: { $0.filters.contains(where: \.needsMembers) }) { state.members = [:] }
        (self.backlogs, self.state, self.unconfirmed, self.isCatchingUp) = (backlogs, state, Set(state.subjects), stored != nil)
    }

    /// The members that an event describes.
    static func members(in event: GossipEvent) -> [Member] {
        switch event {
        case .snapshot(let members): return members
        case .memberJoined(let member), .memberRestarted(let member), .memberUpdated(let member), .memberSuspected(let member),
            .memberAlive(let member), .memberDied(let member), .memberLeft(let member):
            return [member]
        default: return []
        }
    }

    /// Whether the member's host must be resolved. An ended member keeps its address, because its name may be gone from DNS.
    func needsAddress(_ member: Member) -> Bool {
        guard let old = self.state.members[Array(member.name.utf8)] else { return true }
        return member.status < .dead && !self.events(from: old, to: member).isEmpty
    }

    /// `addresses` has the IP addresses of host names.
    mutating func observe(_ event: GossipEvent, addresses: [String: String] = [:]) {
        var reportsUnknownEnds = self.isCatchingUp
        switch event {
        case .lagged: self.hasLagged = true
        case .memberForgotten(let member): self.forget(Array(member.name.utf8), hasLeft: member.status == .left)
        case .snapshot(let members):
            reportsUnknownEnds = reportsUnknownEnds || self.hasLagged
            let gone = Set(self.state.members.keys).subtracting(members.map { Array($0.name.utf8) })
            for id in gone.sorted(by: { $0.lexicographicallyPrecedes($1) }) where !self.unconfirmed.contains(.member(id)) {
                self.forget(id)
            }
        default: break
        }
        for member in Self.members(in: event) {
            self.observe(member, addresses: addresses, reportsUnknownEnd: reportsUnknownEnds)
        }
    }

    mutating func observe(_ change: DeltaChange, isShared: Bool = false) {
        let id = ValueID(owner: isShared ? [] : Array(change.participant.utf8), group: change.group.bytes, key: change.key.bytes)
        self.unconfirmed.remove(.value(id))
        let isNew = self.state.values.insert(id).inserted
        if isNew { self.changed.insert(.value(id)) }
        if change.delta == nil { self.deleted.insert(id) } else { self.deleted.remove(id) }
        for index in self.backlogs.indices {
            self.backlogs[index].add(change, of: id, isNew: isNew)
        }
        self.settle(.value(id))
    }

    /// Reports the end of the unconfirmed members and values that `isGone` selects.
    mutating func removeUnconfirmed(where isGone: (HandlerSubject) -> Bool) {
        for subject in self.unconfirmed.filter(isGone) {
            switch subject {
            case .member(let id): self.forget(id)
            case .value(let id): self.observe(id.deletion, isShared: id.isShared)
            }
        }
    }

    /// Ends a handler's current run. An incomplete run is repeated after the next start.
    mutating func finishRun(of handler: Int, isComplete: Bool) {
        for subject in self.backlogs[handler].finish(isComplete: isComplete) {
            self.settle(subject)
        }
    }

    mutating func takeChangedEntries() -> [HandlerState.Entry] {
        defer { self.changed = [] }
        return self.changed.map(self.state.entry)
    }

    private func events(from old: MemberRecord, to member: Member) -> [MemberRecord.Event] {
        let isStored = self.unconfirmed.contains(.member(old.id))
        guard member.status < .dead else {
            let end: MemberRecord.Event = member.status == .dead ? .failed : .leave
            let isNew = old.status == .join || (old.status == .failed && end == .leave) || old.generation < member.generation
            return (isStored ? old.unfinished.filter { $0 == .failed || $0 == .leave } : []) + (isNew ? [end] : [])
        }
        guard old.status == .join else { return [.join] }
        let differs = old.tags != member.tags || old.endpoint != member.address?.description ?? ""
        if isStored { return differs || old.unfinished.contains(.update) ? [.join, .update] : [.join] }
        // This node's own generation can change without a restart.
        guard old.generation == member.generation || member.isSelf else { return [.join] }
        return differs ? [.update] : []
    }

    private mutating func observe(_ member: Member, addresses: [String: String], reportsUnknownEnd: Bool) {
        let (id, host) = (Array(member.name.utf8), member.address?.host ?? "")
        var record = MemberRecord(
            name: member.name,
            generation: member.generation,
            status: member.status < .dead ? .join : member.status == .dead ? .failed : .leave,
            endpoint: member.address?.description ?? "",
            address: addresses[host] ?? host,
            tags: member.tags
        )
        guard let old = self.state.members[id] else {
            return self.post(record.status == .join || reportsUnknownEnd ? [record.status] : [], of: record)
        }
        let events = self.events(from: old, to: member)
        guard !events.isEmpty || self.unconfirmed.contains(.member(id)) else { return }
        if record.status != .join || (addresses[host] == nil && record.endpoint == old.endpoint) { record.address = old.address }
        // A node that first hears of a member after its end may not get its tags.
        if record.status != .join, record.tags.isEmpty { record.tags = old.tags }
        self.post(events, of: record)
    }

    private mutating func forget(_ id: [UInt8], hasLeft: Bool = false) {
        let isStored = self.unconfirmed.contains(.member(id))
        guard var record = self.state.members[id], isStored || record.status != .reap else { return }
        var events = isStored ? record.unfinished.filter { $0 == .failed || $0 == .leave } : []
        if record.status == .join { events.append(hasLeft ? .leave : .failed) }
        record.status = .reap
        self.post(events + [.reap], of: record)
    }

    private mutating func post(_ events: [MemberRecord.Event], of record: MemberRecord) {
        var record = record
        record.unfinished = MemberRecord.merge(self.state.members[record.id]?.unfinished ?? [], events)
        if self.backlogs.contains(where: \.services.isUsed) { self.postInstances(of: &record) }
        self.state.members[record.id] = record
        self.unconfirmed.remove(.member(record.id))
        self.changed.insert(.member(record.id))
        for index in self.backlogs.indices {
            self.backlogs[index].add(events, of: record)
        }
        self.settle(.member(record.id))
    }

    /// Reports the instances that differ from those of the member's last record. After a restart it reports all of them.
    private mutating func postInstances(of record: inout MemberRecord) {
        let old = self.state.members[record.id]
        let known = (old?.goneInstances ?? []) + (old?.instances ?? [])
        let current = record.instances
        let gone = known.filter { instance in !current.contains { $0.service == instance.service } }.map(\.gone)
        record.goneInstances = gone
        let (knownNames, reported) = (Set(known.map(\.service)), Set(self.unconfirmed.contains(.member(record.id)) ? [] : known))
        for instance in gone + current where !reported.contains(instance) {
            for index in self.backlogs.indices {
                self.backlogs[index].services.add(instance, isNew: !knownNames.contains(instance.service))
            }
        }
    }

    /// Records which of the subject's events every handler has finished.
    private mutating func settle(_ subject: HandlerSubject) {
        let isOwed = self.backlogs.contains { $0.owes(subject) }
        switch subject {
        case .member(let id):
            guard var record = self.state.members[id] else { return }
            let gone = (record.goneInstances ?? []).filter { instance in self.backlogs.contains { $0.services.owes(instance.id) } }
            record.goneInstances = gone.isEmpty ? nil : gone
            if !isOwed { record.unfinished = [] }
            let isOver = record.status == .reap && !isOwed && gone.isEmpty
            guard isOver || record != self.state.members[id] else { return }
            self.state.members[id] = isOver ? nil : record
        case .value(let id):
            guard !isOwed, self.deleted.remove(id) != nil else { return }
            self.state.values.remove(id)
        }
        self.changed.insert(subject)
    }
}

extension ScriptHandler.Filter {
    /// Whether its events follow from the node's member events.
    var needsMembers: Bool {
        switch self {
        case .member, .service: true
        case .user, .query, .change, .shared: false
        }
    }
    /// Whether its events are in the state file.
    var hasState: Bool {
        switch self {
        case .member, .service, .change, .shared: true
        case .user, .query: false
        }
    }
    var isUser: Bool { if case .user = self { true } else { false } }
}
