// SPDX-License-Identifier: Apache-2.0
// Connects the watch tables of clients to the hub and the core.

/// One client's `watch`: every current value, then every change. It does not keep the node alive.
final class Watcher: Sendable {
    private let hub: Hub
    private let feed: WatchFeed
    private let id: UInt64
    private let bell = Mailbox(Bell())

    init(_ filter: ChangeFilter, of node: GossipNode) {
        self.hub = node.hub
        self.feed = node.hub.watchFeeds.retain(filter, of: node)
        self.id = self.feed.add(self.bell)
    }

    deinit {
        self.feed.remove(self.id)
        self.hub.watchFeeds.release(self.feed.filter)
    }

    /// Returns nil when the node has stopped or the task is cancelled.
    func next() async -> DeltaChange? {
        while !Task.isCancelled, let step = self.feed.take(self.id) {
            switch step {
            case .change(let change): return change
            case .skipped: continue
            case .caughtUp: if await self.bell.next() == nil { return nil }
            }
        }
        return nil
    }
}

/// The feeds that have watchers, by filter.
final class WatchFeeds: Sendable {
    private struct Shared: Sendable {
        let feed: WatchFeed
        let subscription: Subscription
        var watcherCount = 0
    }

    private let feeds = Mutex([ChangeFilter: Shared]())

    fileprivate func retain(_ filter: ChangeFilter, of node: GossipNode) -> WatchFeed {
        self.feeds.withLock { feeds in
            var shared = feeds[filter] ?? Self.start(filter, of: node)
            shared.watcherCount += 1
            feeds[filter] = shared
            return shared.feed
        }
    }

    fileprivate func release(_ filter: ChangeFilter) {
        self.feeds.withLock { feeds in
            feeds[filter]?.watcherCount -= 1
            if feeds[filter]?.watcherCount == 0 { feeds.removeValue(forKey: filter)?.feed.finish() }
        }
    }

    private static func start(_ filter: ChangeFilter, of node: GossipNode) -> Shared {
        let feed = WatchFeed(filter, handle: node.handle)
        let id = node.hub.add(filter) { id in
            Hub.ChangeConsumer(
                id: id,
                filter: filter,
                offer: { news in feed.update { $0.apply(news) } },
                forget: { owner in feed.update { $0.forget(owner: owner) } },
                lag: { feed.requestScan() },
                finish: { feed.finish() }
            )
        }
        // The scan follows the subscription, so that no change falls between them.
        feed.requestScan()
        Task { [node = WeakNode(node)] in await feed.scanOnRequest(node) }
        return Shared(feed: feed, subscription: Subscription(id, of: node.hub))
    }
}

/// Keeps one ``WatchTable`` in step with the core.
private final class WatchFeed: Sendable {
    private struct State {
        var table: WatchTable
        var bells: [UInt64: Mailbox<Bell>] = [:]
        var lastID: UInt64 = 0
        var isFinished = false
    }

    let filter: ChangeFilter
    private let handle: NodeHandle
    /// The core is read under this lock, so that a read and an event are applied in the order in which they happened.
    private let state: Mutex<State>
    private let scanRequests = Mailbox(Bell())

    init(_ filter: ChangeFilter, handle: NodeHandle) {
        self.filter = filter
        self.handle = handle
        self.state = Mutex(State(table: WatchTable(lane: filter.lane)))
    }

    func add(_ bell: Mailbox<Bell>) -> UInt64 {
        self.state.withLock { state in
            state.lastID += 1
            state.bells[state.lastID] = bell
            state.table.addCursor(state.lastID)
            if state.isFinished { bell.finish() }
            return state.lastID
        }
    }

    func remove(_ id: UInt64) {
        self.state.withLock { state in
            state.bells[id] = nil
            state.table.removeCursor(id)
        }
    }

    /// Returns nil if the node is closed.
    func take(_ id: UInt64) -> WatchTable.Step? {
        let (step, bells) = self.state.withLock { state -> (WatchTable.Step?, [UInt64: Mailbox<Bell>]) in
            var hasRead = false
            let step = try? state.table.take(id) { key throws(GoferBrokeError) in
                hasRead = true
                return try self.read(key)
            }
            return (step, hasRead ? state.bells : [:])
        }
        // The read may have found a change whose event is still on its way. The table ignores that event, so wake the others now.
        Self.ring(bells)
        return step
    }

    func update(_ body: (inout WatchTable) -> Void) {
        let bells = self.state.withLock { state in
            body(&state.table)
            return state.bells
        }
        Self.ring(bells)
    }

    func finish() {
        self.scanRequests.finish()
        let bells = self.state.withLock { state in
            state.isFinished = true
            return state.bells
        }
        for bell in bells.values {
            bell.finish()
        }
    }

    private static func ring(_ bells: [UInt64: Mailbox<Bell>]) {
        for bell in bells.values {
            bell.update { $0.ring() }
        }
    }

    private func read(_ key: OwnedKey) throws(GoferBrokeError) -> Delta? {
        let delta = self.handle.delta(lane: self.filter.lane, group: key.group, key: key.key, from: key.owner)
        guard delta != nil || self.handle.isOpen else { throw .closed("watch") }
        return delta
    }

    // MARK: Scanning

    /// Asks for a comparison of the table with the core: at the start, and after values changed without an event.
    func requestScan() {
        self.scanRequests.update { $0.ring() }
    }

    func scanOnRequest(_ node: WeakNode) async {
        while await self.scanRequests.next() != nil {
            await node.node?.waitForPicture()
            do throws(GoferBrokeError) {
                self.refreshKnownKeys()
                for member in self.handle.members() {
                    // The node polls for expired values of a departed owner only if it knows that somebody has seen one.
                    if let lease = try self.refreshKeys(of: member.name) { node.node?.logic.withLock { $0.noteListed([lease]) } }
                }
            } catch {
                // Giving up would leave the watchers without some keys. After `closed` the requests are finished.
                try? await Task.sleep(for: .seconds(1))
                self.requestScan()
            }
        }
    }

    private func refreshKnownKeys() {
        for slot in self.state.withLock({ $0.table.keys.slots }) {
            let key = self.state.withLock { $0.table.keys[slot].state == .set ? $0.table.keys.key(at: slot) : nil }
            if let key { self.refresh(key) }
        }
    }

    /// Returns one of the owner's values that has a time to live, if there is any.
    private func refreshKeys(of owner: String) throws(GoferBrokeError) -> Delta? {
        var lease: Delta?
        func visit(_ group: DeltaLabel, _ key: DeltaLabel) {
            if let delta = self.refresh(OwnedKey(owner: owner, group: group, key: key)), delta.timeToLive != nil { lease = delta }
        }
        if let group = self.filter.group, let key = self.filter.key {
            visit(group, key)
        } else {
            try self.handle.forEachKey(of: owner, lane: self.filter.lane, group: self.filter.group) {
                visit(DeltaLabel(bytes: Array($0.group)), DeltaLabel(bytes: Array($0.key)))
            }
        }
        return lease
    }

    @discardableResult
    private func refresh(_ key: OwnedKey) -> Delta? {
        var found: Delta?
        self.update { table in
            found = try? self.read(key)
            // A closed node finds nothing, which is no deletion.
            if found != nil || self.handle.isOpen { table.reconcile(key, with: found) }
        }
        return found
    }
}
