// SPDX-License-Identifier: Apache-2.0
// What waits for a handler: changes of its group, and members that came or went.

/// What waits for a handler: per (participant, key) the newest change, per member the newest news. Bounded by both.
package struct HandlerInbox: MailboxContent {
    package enum Step: Sendable {
        /// Whoever runs the handler reads all members and hands them to ``merge(_:)``.
        case members
        /// Whoever runs the handler reads all values of the group and hands them to ``merge(_:mark:)``.
        case list(mark: UInt64)
        /// The handler is called.
        case call(HandlerCall)
    }

    private var changes = ChangeBuffer()
    private var members: [NodeName: Member] = [:]
    private var order: [NodeName] = []
    /// Who was told to be there, as it was then.
    private var present: [NodeName: Member] = [:]
    private var areMembersDue = true
    /// Who was offered while all members are read, and is known better from that; nil: they are not read.
    private var offeredMeanwhile: Set<NodeName>?
    /// ``HandlerCall/started`` or ``HandlerCall/tick``, when one is due.
    private var timed: HandlerCall?

    package init() {}

    package var isEmpty: Bool {
        self.timed == nil && !self.areMembersDue && self.order.isEmpty && self.changes.isEmpty
    }

    /// Makes ``HandlerCall/started`` or ``HandlerCall/tick`` the next call.
    package mutating func putFirst(_ call: HandlerCall) {
        self.timed = call
    }

    package mutating func offer(_ news: DeltaNews) {
        self.changes.offer(news)
    }

    /// A member as it stands now. Only coming and going is news to a handler.
    package mutating func offer(_ member: Member) {
        guard !member.isSelf else { return }
        let name = NodeName(member.name)
        self.offeredMeanwhile?.insert(name)
        switch member.status {
        case .alive, .suspect:
            guard self.present[name]?.generation != member.generation else { return }
            self.present[name] = member
        case .dead, .left:
            guard self.present[name] != nil else { return }
            self.present[name] = nil
        }
        if self.members.updateValue(member, forKey: name) == nil {
            self.order.append(name)
        }
    }

    /// All members, as they were read after ``Step/members``.
    package mutating func merge(_ members: [Member]) {
        let offered = self.offeredMeanwhile ?? []
        self.offeredMeanwhile = nil
        for member in members where !offered.contains(NodeName(member.name)) {
            self.offer(member)
        }
        // Who went and was forgotten while events were lost is not among them.
        let names = Set(members.map { NodeName($0.name) })
        let gone = self.present.filter { !names.contains($0.key) && !offered.contains($0.key) }.map(\.value)
        for var member in gone.sorted(by: { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }) {
            member.status = .dead
            self.offer(member)
        }
    }

    /// A member may have come or gone.
    mutating func rereadMembers() {
        self.areMembersDue = true
    }

    mutating func begin(after progress: OwnProgress) {
        self.changes.begin(after: progress)
    }

    package mutating func lag() {
        self.areMembersDue = true
        self.changes.relist()
    }

    package mutating func merge(_ deltas: [Delta], mark: UInt64) {
        self.changes.merge(deltas, mark: mark)
    }

    package mutating func forget(_ participant: String, lane: DeltaLane) {
        self.changes.forget(participant, lane: lane)
    }

    /// Members first: whose values they are is then known.
    package mutating func take() -> Step? {
        if let call = self.timed.take() { return .call(call) }
        if self.areMembersDue {
            self.areMembersDue = false
            self.offeredMeanwhile = []
            return .members
        }
        if !self.order.isEmpty {
            let name = self.order.removeFirst()
            return self.members.removeValue(forKey: name).map { .call(HandlerCall($0)) }
        }
        switch self.changes.take() {
        case .list(let mark): return .list(mark: mark)
        case .change(let change): return .call(.changed(change))
        case nil: return nil
        }
    }
}

/// One call of a handler.
package enum HandlerCall: Sendable {
    case started
    case tick
    case changed(DeltaChange)
    case joined(Member)
    case left(Member)
    case died(Member)

    init(_ member: Member) {
        switch member.status {
        case .alive, .suspect: self = .joined(member)
        case .dead: self = .died(member)
        case .left: self = .left(member)
        }
    }
}

extension GossipHandler {
    /// How long after the end of `call` the next tick is due; nil if `call` does not start the timer.
    package func timeToTick(after call: HandlerCall) -> Duration? {
        switch call {
        case .started, .tick: self.tickInterval.map { min(max($0, .milliseconds(1)), .seconds(3_153_600_000)) }
        case .changed, .joined, .left, .died: nil
        }
    }

    /// Makes one call.
    package func take(_ call: HandlerCall, on node: any ClusterNode) async throws {
        switch call {
        case .started: try await self.started(on: node)
        case .tick: try await self.tick(on: node)
        case .changed(let change): try await self.changed(change, on: node)
        case .joined(let member): try await self.joined(member, on: node)
        case .left(let member): try await self.left(member, on: node)
        case .died(let member): try await self.died(member, on: node)
        }
    }
}
