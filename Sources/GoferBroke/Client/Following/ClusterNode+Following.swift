// SPDX-License-Identifier: Apache-2.0
// Followed values and services on real and simulated nodes.

internal import Logging

extension ClusterNode {
    /// Follows a shared value, as ``GossipClient/follow(_:default:)`` does. It waits at most `timeout` for the node to be synced.
    public func follow<Value: DeltaValue>(_ key: SharedKey<Value>, default standard: Value, timeout: Duration = .seconds(5))
        async throws(GoferBrokeError) -> FollowedValue<Value>
    {
        FollowedValue(try await self.follow(key.group, key: key.key, timeout: timeout), default: standard)
    }

    /// Follows the shared values of a group. It waits at most `timeout` for the node to be synced.
    public func follow(group: String, timeout: Duration = .seconds(5)) async throws(GoferBrokeError) -> FollowedGroup {
        try await self.follow(DeltaLabel(group), key: nil, timeout: timeout)
    }

    /// Follows the instances of a service. It waits at most `timeout` for the node to be synced.
    public func follow(service: String, timeout: Duration = .seconds(5)) async throws(GoferBrokeError) -> FollowedService {
        try await self.follow(instancesOf: service, timeout: timeout)
    }

    /// With `allowStale`, this begins with what the node has, instead of waiting for it to be synced. Such a copy is not current.
    public func follow<Value: DeltaValue>(_ key: SharedKey<Value>, default standard: Value, allowStale: Bool)
        async throws(GoferBrokeError) -> FollowedValue<Value>
    {
        FollowedValue(try await self.follow(key.group, key: key.key, allowStale: allowStale), default: standard)
    }

    /// As ``follow(_:default:allowStale:)``, for all shared values of a group.
    public func follow(group: String, allowStale: Bool) async throws(GoferBrokeError) -> FollowedGroup {
        try await self.follow(DeltaLabel(group), key: nil, allowStale: allowStale)
    }

    /// As ``follow(_:default:allowStale:)``, for the instances of a service.
    public func follow(service: String, allowStale: Bool) async throws(GoferBrokeError) -> FollowedService {
        try await self.follow(instancesOf: service, allowStale: allowStale)
    }

    private func follow(instancesOf service: String, timeout: Duration = .seconds(5), allowStale: Bool = false)
        async throws(GoferBrokeError) -> FollowedService
    {
        try FollowedService.check(service)
        let (runtime, catalog) = (try self.requireRuntime(for: "follow \(service)"), self.catalog)
        let replica = ServiceReplica { runtime.now }
        let owner = try await self.feed(replica, named: service, on: runtime, timeout: timeout, allowStale: allowStale) { publish in
            for await instances in catalog.watch(service) {
                publish(ServiceRecord.table(of: instances))
            }
        }
        return FollowedService(service, replica: replica, owner: owner, seed: runtime.random(), catalog: catalog, allowStale: allowStale)
    }

    private func follow(_ group: DeltaLabel, key: DeltaLabel?, timeout: Duration = .seconds(5), allowStale: Bool = false)
        async throws(GoferBrokeError) -> FollowedGroup
    {
        try FollowedGroup.check(group)
        let runtime = try self.requireRuntime(for: "follow \(group)")
        let backend = try self.shared.node("follow \(group)")
        let replica = Replica<DeltaLabel, SharedEntry> { runtime.now }
        let owner = try await self.feed(replica, named: group.description, on: runtime, timeout: timeout, allowStale: allowStale) {
            publish in
            let watch = SharedWatch(group: group, key: key)
            watch.markSynced()
            let cursor = SharedCursor(feed: backend.subscribeShared(watch), group: group, key: key)
            while let step = await watch.next() {
                switch cursor.take(step, of: watch) {
                case .change(let change): replica.set(change.key, to: change.entry)
                case .synced: publish(nil)
                case .unchanged: continue
                case .ended: return
                }
            }
        }
        return FollowedGroup(group, replica: replica, owner: owner, logger: (self as? GossipNode)?.logger)
    }

    /// Runs `body` once the node is synced, and with `allowStale` also until then. Waits for the first state.
    ///
    /// `body` publishes a whole state, or nil for the one that it has set in the replica.
    private func feed<Key, Value>(
        _ replica: Replica<Key, Value>,
        named name: String,
        on runtime: any NodeRuntime,
        timeout: Duration,
        allowStale: Bool,
        _ body: @escaping @Sendable (_ publish: @Sendable ([Key: Value]?) -> Void) async -> Void
    ) async throws(GoferBrokeError) -> TaskOwner {
        let catalog = self.catalog
        // This throws if the node has stopped, or has no catalog.
        _ = try catalog.instances(of: "-")
        let task = runtime.spawn {
            if allowStale, !catalog.isSynced {
                await withTaskGroup(of: Void.self) { group in
                    group.addTask { await body { replica.serveProvisionally($0) } }
                    _ = await runtime.poll { catalog.isSynced }
                    group.cancelAll()
                }
                replica.interrupt()
            }
            if await runtime.poll(until: { catalog.isSynced }) {
                // That flag is set in the middle of the loop's turn. This call ends after the turn has published the members.
                try? await self.waitForSync()
                await body { replica.complete(with: $0) }
            }
            replica.interrupt(forGood: true)
        }
        let isComplete = await runtime.withTimeout(timeout) {
            await GracefulShutdown.interrupting(on: runtime) { await replica.waitUntilComplete() }
        }
        if isComplete != true {
            (self as? GossipNode)?.logger.warning("the node is not synced; using defaults until it is", metadata: ["following": "\(name)"])
        }
        return TaskOwner(task)
    }
}

extension FollowedGroup {
    static func check(_ group: DeltaLabel) throws(GoferBrokeError) {
        if group.bytes.isEmpty { throw GoferBrokeError(code: .groupSize, operation: "follow shared values", reason: "the group is empty") }
    }
}

extension FollowedService {
    static func check(_ name: String) throws(GoferBrokeError) {
        do {
            _ = try ServiceInstance.checkedName(name)
        } catch {
            throw GoferBrokeError(error, operation: "follow a service")
        }
    }
}
