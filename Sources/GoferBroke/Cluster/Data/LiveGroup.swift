// SPDX-License-Identifier: Apache-2.0
// The values of a key group among the live members, as additions, changes and removals.

extension ClusterNode {
    /// The values that live members have in a group: first as they are, and then as they change.
    ///
    /// ```swift
    /// for await update in node.liveValues(group: "visitors", as: Visitor.self) {
    ///     for entry in update.added { print(entry.value.nickname, "is online") }
    ///     for entry in update.removed { print(entry.value.nickname, "has gone") }
    /// }
    /// ```
    ///
    /// A member's values are removed when it dies or leaves, and added again if it comes back. This node's values are included.
    ///
    /// With `includingDeparted`, which suits totals, they stay until the member is forgotten or restarts without them.
    public func liveValues<Value: DeltaValue>(group: String, as type: Value.Type, includingDeparted: Bool = false) -> LiveGroup<Value> {
        let filter = ChangeFilter(group: DeltaLabel(group))
        let streams = self.streams
        let probe = LiveGroupProbe { owner, key in
            streams.delta(DeltaLabel(group), key, owner)
        } pause: { [runtime = self.runtime] in
            (try? await runtime?.sleep(for: $0)) != nil
        }
        return LiveGroup(includesDeparted: includingDeparted, log: self.log, probe: probe) { streams.group(filter) }
    }
}

/// The values that live members have in a group, as ``ClusterNode/liveValues(group:as:includingDeparted:)`` returns them.
///
/// Each iterator first gets an update that adds the current values, even if there are none. A slow reader gets merged updates, so
/// nothing piles up. The work for an update follows the values that it names. A value that is not a `Value` counts as absent, and
/// is logged once. The sequence ends when the node stops or the task is cancelled. It does not keep the node running.
public struct LiveGroup<Value: DeltaValue>: AsyncSequence, Sendable {
    /// One member's value of one key.
    public struct Entry: Sendable, Identifiable {
        /// The owner and the key together. It is ordered by the bytes of the owner, and then by those of the key.
        public struct ID: Sendable, Hashable, Comparable {
            let owner: NodeName
            let key: DeltaLabel

            /// Compares the owners, and then the keys.
            public static func < (left: Self, right: Self) -> Bool {
                left.owner == right.owner ? left.key < right.key : left.owner.text.utf8.lexicographicallyPrecedes(right.owner.text.utf8)
            }
        }

        /// Identifies the entry in later updates.
        public let id: ID
        /// The value.
        public let value: Value

        /// The name of the member that set the value.
        public var owner: String { self.id.owner.text }
        /// The key, in hexadecimal if it is not UTF-8.
        public var key: String { self.id.key.description }
    }

    /// The difference from the previous update. An entry is in at most one of its lists, and each list is ordered by `id`.
    public struct Update: Sendable {
        /// The entries that are new.
        public internal(set) var added: [Entry] = []
        /// The entries that have another value now, with that value.
        public internal(set) var changed: [Entry] = []
        /// The entries that are gone, with the value that they last had in an update.
        public internal(set) var removed: [Entry] = []
        var shown = ShownValues()

        /// The number of entries after this update. It does not visit them.
        public var count: Int { self.shown.count }

        /// The entries of one key after this update, one for each owner, ordered by `id`. It visits only those.
        public func entries(for key: String) -> [Entry] {
            self.shown.entries(for: DeltaLabel(key)).sorted { $0.id < $1.id }
        }

        /// All entries after this update, ordered by `id`. Each use sorts the whole group, so prefer ``count`` and ``entries(for:)``.
        ///
        /// If you keep an update while you read the next one, that copies the group too.
        public var all: [Entry] {
            self.shown.keys.flatMap(self.shown.entries(for:)).sorted { $0.id < $1.id }
        }
    }

    /// The values that the reader has, by key and owner.
    struct ShownValues: Sendable {
        private var byKey: [DeltaLabel: [NodeName: Shown]] = [:]
        private(set) var count = 0

        var keys: some Collection<DeltaLabel> { self.byKey.keys }

        subscript(id: Entry.ID) -> Shown? { self.byKey[id.key]?[id.owner] }

        func entries(for key: DeltaLabel) -> [Entry] {
            self.byKey[key, default: [:]].map { Entry(id: Entry.ID(owner: $0.key, key: key), value: $0.value.value) }
        }

        /// Returns the value that it replaces.
        mutating func updateValue(_ value: Shown, forKey id: Entry.ID) -> Shown? {
            let old = self.byKey[id.key, default: [:]].updateValue(value, forKey: id.owner)
            if old == nil { self.count += 1 }
            return old
        }

        mutating func removeValue(forKey id: Entry.ID) -> Shown? {
            guard let old = self.byKey[id.key]?.removeValue(forKey: id.owner) else { return nil }
            if self.byKey[id.key]?.isEmpty == true { self.byKey[id.key] = nil }
            self.count -= 1
            return old
        }
    }

    /// A value that the reader has. The bytes show whether a write has changed it.
    struct Shown: Sendable {
        let value: Value
        let bytes: [UInt8]
    }

    let includesDeparted: Bool
    let log: ApplicationLog?
    let probe: LiveGroupProbe
    let subscribe: @Sendable () -> Feed<HandlerInbox>

    /// Begins to watch.
    public func makeAsyncIterator() -> AsyncIterator {
        let table = LiveGroupTable<Value>(includesDeparted: self.includesDeparted, log: self.log)
        return AsyncIterator(feed: self.subscribe(), probe: self.probe, table: table)
    }

    /// Watches for as long as it exists.
    public struct AsyncIterator: AsyncIteratorProtocol {
        /// A steady stream of changes delays an update by at most so many steps, beyond one for each of its entries.
        private static var extraStepCountMax: Int { 1_024 }
        private static var checkInterval: Duration { .milliseconds(20) }

        let feed: Feed<HandlerInbox>
        let probe: LiveGroupProbe
        var table: LiveGroupTable<Value>

        /// Waits for the next update. Nil after the node has stopped or the task was cancelled.
        public mutating func next() async -> Update? {
            while await self.takeSteps() {
                await self.table.checkHiddenValues(read: self.probe.read)
                if let update = self.table.takeUpdate() { return update }
            }
            return nil
        }

        /// Waits for changes and takes them, or waits for the next check of hidden values. Returns false at the end.
        private mutating func takeSteps() async -> Bool {
            if self.table.hasHiddenValues, self.feed.mailbox.isEmpty { return await self.probe.pause(Self.checkInterval) }
            var stepCount = 0
            repeat {
                guard let step = await self.feed.mailbox.next(), await self.take(step) else { return false }
                stepCount += 1
            } while !self.feed.mailbox.isEmpty && stepCount <= self.table.touchedCount + Self.extraStepCountMax
            return true
        }

        /// Returns false if the node has stopped.
        private mutating func take(_ step: HandlerInbox.Step) async -> Bool {
            let inbox = self.feed.mailbox
            switch step {
            case .members:
                guard let members = await self.feed.members() else { return false }
                self.table.setOwnName(members.first(where: \.isSelf)?.name)
                inbox.amend { $0.merge(members) }
            case .list(let mark):
                let deltas = await self.feed.deltas { progress in inbox.amend { $0.begin(after: progress) } }
                guard let deltas else { return false }
                inbox.amend { $0.merge(deltas, mark: mark) }
                self.table.noteListed()
            case .call(let call):
                self.table.apply(call)
            }
            return true
        }
    }
}

/// How a live group finds out whether the values of a restarted member are those of its new process. No event reports that.
struct LiveGroupProbe: Sendable {
    /// Nil if there is no such value, or the node has stopped.
    let read: @Sendable (_ owner: String, _ key: DeltaLabel) async -> Delta?
    /// Returns false if the task is cancelled.
    let pause: @Sendable (Duration) async -> Bool
}

extension LiveGroup.Entry: Equatable where Value: Equatable {}
