// SPDX-License-Identifier: Apache-2.0
// The member events, service events, changes and user events that wait for one handler.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// Merges member events per member, service events per instance and changes per key, so that only user events are ever refused.
struct HandlerBacklog {
    /// The most bytes of user events, and likewise of queries, that may wait.
    static let inputSizeMax = 16 << 20
    /// The most members or instances in the input of one run.
    static let batchCountMax = 1_024
    /// Member and service events go first, but other events get a turn after this many runs.
    private static let memberRunsMax = 8
    /// Above this many waiting keys, a key that came and went unseen is left out, so that short-lived keys cannot fill the memory.
    static let transientCountMax = 65_536

    private typealias WaitingMember = (number: UInt64, events: [MemberRecord.Event], record: MemberRecord)

    let filters: Set<ScriptHandler.Filter>
    var services: ServiceBacklog
    private let lengthMax: Int
    private var members: [[UInt8]: WaitingMember] = [:]
    private var lastNumber: UInt64 = 0
    private var numberAtStart: UInt64 = 0
    private var changes: [ValueID: (change: DeltaChange, isNew: Bool)] = [:]
    private var changeOrder: ArraySlice<ValueID> = []
    private var userEvents: ArraySlice<ScriptEvent> = []
    private var userEventSize = 0
    private var running: Set<HandlerSubject> = []
    /// What would wait if the current run had not begun.
    private var runningMembers: [[UInt8]: WaitingMember] = [:]
    private var runningChange: DeltaChange?
    /// The subjects of interrupted runs. They wait for ``retry()`` or a newer event, so that they cannot hold up the others.
    private var interrupted: Set<HandlerSubject> = []
    private var memberRuns = 0
    private var isTurnOfChanges = false
    private var isTurnOfServices = false

    init(filters: Set<ScriptHandler.Filter>, lengthMax: Int) {
        (self.filters, self.services, self.lengthMax) = (filters, ServiceBacklog(filters: filters), lengthMax)
    }

    /// The members, instances, keys and user events that wait.
    var count: Int { self.members.count + self.services.count + self.changes.count + self.userEvents.count }
    var userEventCount: Int { self.userEvents.count }
    var hasInterrupted: Bool { !self.interrupted.isEmpty || self.services.hasInterrupted }

    func watches(_ id: ValueID) -> Bool {
        guard !id.isShared else {
            return self.filters.contains { if case .shared(let name) = $0 { name?.utf8.elementsEqual(id.group) ?? true } else { false } }
        }
        return (id.lane == .user && self.filters.contains(.change(nil)))
            || self.filters.contains { if case .change(let name?) = $0 { name.utf8.elementsEqual(id.group) } else { false } }
    }

    /// Whether the script has yet to finish a run about the subject.
    func owes(_ subject: HandlerSubject) -> Bool {
        if self.running.contains(subject) { return true }
        switch subject {
        case .member(let id): return self.members[id] != nil
        case .instance(let id): return self.services.owes(id)
        case .value(let id): return self.changes[id] != nil
        }
    }

    /// An event that the handler does not take still cancels the waiting ones that it contradicts.
    mutating func add(_ events: [MemberRecord.Event], of record: MemberRecord) {
        self.interrupted.remove(.member(record.id))
        self.lastNumber += 1
        func merged(_ earlier: WaitingMember?) -> WaitingMember? {
            let merged = MemberRecord.merge(earlier?.events ?? [], events).filter { self.filters.contains(.member($0)) }
            return merged.isEmpty ? nil : (self.lastNumber, merged, record)
        }
        self.members[record.id] = merged(self.members[record.id])
        if let running = self.runningMembers[record.id] { self.runningMembers[record.id] = merged(running) }
    }

    /// `isNew` means that no script can have seen the key.
    mutating func add(_ change: DeltaChange, of id: ValueID, isNew: Bool) {
        guard self.watches(id) else { return }
        let wasInterrupted = self.interrupted.remove(.value(id)) != nil
        let waiting = self.changes[id]
        if change.delta == nil, waiting?.isNew == true, self.changes.count > Self.transientCountMax {
            self.changes[id] = nil
            if let index = self.changeOrder.lastIndex(of: id) { self.changeOrder.remove(at: index) }
            return
        }
        if waiting == nil || wasInterrupted { self.changeOrder.append(id) }
        self.changes[id] = (change, waiting?.isNew ?? isNew)
    }

    /// Returns the limit that refuses the event, or nil if it was added.
    mutating func add(userEvent event: ScriptEvent) -> String? {
        guard self.userEventSize + event.input.count <= Self.inputSizeMax else { return "\(Self.inputSizeMax) bytes" }
        guard self.userEvents.count < self.lengthMax else { return "MaxHandlerQueueLength = \(self.lengthMax)" }
        self.userEvents.append(event)
        self.userEventSize += event.input.count
        return nil
    }

    /// Begins the next run among the given kinds; `members` includes service events.
    /// ``finish(isComplete:)`` must follow before the next call.
    mutating func take(members: Bool = true, changes: Bool = true, userEvents: Bool = true) -> ScriptEvent? {
        let (hasChanges, hasUserEvents) = (changes && !self.changeOrder.isEmpty, userEvents && !self.userEvents.isEmpty)
        if members, self.memberRuns < Self.memberRunsMax || !(hasChanges || hasUserEvents), let event = self.takeMembersOrServices() {
            self.isTurnOfServices = event.kind != "service"
            self.memberRuns += 1
            return event
        }
        self.memberRuns = 0
        self.isTurnOfChanges.toggle()
        if hasChanges, self.isTurnOfChanges || !hasUserEvents, let id = self.changeOrder.popFirst() {
            self.running = [.value(id)]
            self.runningChange = self.changes.removeValue(forKey: id)?.change
            return self.runningChange.map { ScriptEvent($0, isShared: id.isShared) }
        }
        guard hasUserEvents, let event = self.userEvents.popFirst() else { return nil }
        self.userEventSize -= event.input.count
        // A slice keeps the elements that it has dropped.
        if self.userEvents.isEmpty || self.userEvents.startIndex >= 16 { self.userEvents = Array(self.userEvents)[...] }
        return event
    }

    /// Ends the current run, and returns its subjects. Those of an incomplete run wait again.
    mutating func finish(isComplete: Bool) -> Set<HandlerSubject> {
        defer { (self.running, self.runningMembers, self.runningChange) = ([], [:], nil) }
        let subjects = self.running.union(self.services.finish(isComplete: isComplete))
        // A script that never completes must not fill the memory with short-lived keys.
        guard !isComplete, self.interrupted.count < Self.transientCountMax else { return subjects }
        for (id, member) in self.runningMembers {
            self.members[id] = member
            if member.number <= self.numberAtStart { self.interrupted.insert(.member(id)) }
        }
        if let change = self.runningChange, case .value(let id)? = self.running.first, self.changes[id] == nil {
            self.changes[id] = (change, false)
            self.interrupted.insert(.value(id))
        }
        return subjects
    }

    /// Lets the subjects of interrupted runs run again.
    mutating func retry() {
        for case .value(let id) in self.interrupted { self.changeOrder.append(id) }
        self.interrupted = []
        self.services.retry()
    }

    /// The two kinds take turns, because one member event can cause both.
    private mutating func takeMembersOrServices() -> ScriptEvent? {
        if self.isTurnOfServices, let event = self.services.take() { return event }
        return self.takeMembers() ?? self.services.take()
    }

    private mutating func takeMembers() -> ScriptEvent? {
        let waiting = self.members.values.filter { !self.interrupted.contains(.member($0.record.id)) }.sorted { $0.number < $1.number }
        self.numberAtStart = self.lastNumber
        guard let kind = waiting.first?.events.first else { return nil }
        let batch = waiting.prefix(Self.batchCountMax).prefix { $0.events.first == kind }
        for (number, events, record) in batch {
            self.members[record.id] = events.count > 1 ? (number, Array(events.dropFirst()), record) : nil
            self.running.insert(.member(record.id))
            self.runningMembers[record.id] = (number, events, record)
        }
        return ScriptEvent(kind, members: batch.map(\.record))
    }
}
