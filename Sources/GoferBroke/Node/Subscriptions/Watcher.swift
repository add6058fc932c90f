// SPDX-License-Identifier: Apache-2.0
// Connects the watch tables of clients to the hub and the core.

internal import struct Synchronization.Atomic

/// One client's `watch`: every current value, then every change. It does not keep the node alive.
final class Watcher: Sendable {
    private let hub: Hub
    private let feed: WatchFeed
    private let id: UInt64
    private let bell = Mailbox(Bell())
    private let isMarkDue = Mutex(false)
    private let marker: Task<Void, Never>?
    /// Nil once the first change was asked for.
    private let unstarted: Mutex<NodeHandle?>

    /// While ``next()`` waits, changes may be sent straight to `stream` instead of being returned. So the caller must have sent each
    /// change to that stream before it asks for the next.
    init(_ filter: ChangeFilter, of node: GossipNode, stream: ClientStream? = nil, marksSynced: Bool = false) {
        self.hub = node.hub
        self.unstarted = Mutex(node.handle)
        self.feed = node.hub.watchFeeds.retain(filter, of: node)
        self.id = self.feed.add(self.bell, stream: stream)
        let (feed, bell, isMarkDue, owner) = (self.feed, self.bell, self.isMarkDue, WeakNode(node))
        let mark: @Sendable () async -> Void = {
            // The events of the last values may still be on their way.
            while await !feed.scan(owner) {
                guard !Task.isCancelled else { return }
            }
            isMarkDue.withLock { $0 = true }
            bell.update { $0.ring() }
        }
        self.marker = marksSynced ? node.syncWait.whenSynced(mark) : nil
    }

    deinit {
        self.marker?.cancel()
        self.feed.remove(self.id)
        self.hub.watchFeeds.release(self.feed.filter)
    }

    /// Returns nil when the node has stopped or the task is cancelled.
    func next() async -> DeltaChange? {
        await self.nextUpdate()?.change
    }

    func nextUpdate() async -> WatchUpdate<DeltaChange>? {
        // A node that has stopped reports no progress, and the loop below then ends.
        if let handle = self.unstarted.withLock({ $0.take() }), let progress = try? await handle.ownProgress() {
            self.feed.update { $0.begin(after: progress) }
        }
        steps: while !Task.isCancelled, case let isMarkDue = self.isMarkDue.withLock({ $0 }), let step = self.feed.take(self.id) {
            switch step {
            case .change(let change): return .change(change)
            case .caughtUp where isMarkDue:
                self.isMarkDue.withLock { $0 = false }
                self.feed.stopWaiting(self.id)
                return .synced
            case .skipped: continue
            case .caughtUp: if await self.bell.next() == nil { break steps }
            }
        }
        // Nothing may follow the end of the stream.
        self.feed.stopWaiting(self.id)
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
    private let watcherCount = Atomic(0)

    /// Takes no lock.
    var hasWatchers: Bool { self.watcherCount.load(ordering: .relaxed) > 0 }

    fileprivate func retain(_ filter: ChangeFilter, of node: GossipNode) -> WatchFeed {
        self.watcherCount.add(1, ordering: .relaxed)
        return self.feeds.withLock { feeds in
            var shared = feeds[filter] ?? Self.start(filter, of: node)
            shared.watcherCount += 1
            feeds[filter] = shared
            return shared.feed
        }
    }

    fileprivate func release(_ filter: ChangeFilter) {
        self.watcherCount.subtract(1, ordering: .relaxed)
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
                finish: { feed.finish() },
                offerWithoutWaiting: { news in feed.forward(news) }
            )
        }
        // The scan follows the subscription, so that no change falls between them.
        feed.requestScan()
        Task { [node = WeakNode(node)] in await feed.scanOnRequest(node) }
        Task { await feed.sendOnRequest() }
        return Shared(feed: feed, subscription: Subscription(id, of: node.hub))
    }
}
