// SPDX-License-Identifier: Apache-2.0
// A read-through cache that the members of a cluster share.

public import GoferBroke

/// A read-through cache in which each key has one owner, which loads it for the whole cluster.
///
/// ```swift
/// let users = try ClusterCache<String>(on: node, name: "users") { id in try await database.user(id) }
/// let user = try await users.value(for: "42")
/// try await users.invalidate("42")
/// ```
///
/// Make it with the same name, value type and time to live on each member that takes part. It runs until ``stop()`` or until the node
/// stops. Values travel in requests and are never gossiped.
public final class ClusterCache<Value: DeltaValue>: Sendable {
    let node: any ClusterNode
    let runtime: any NodeRuntime
    let options: CacheOptions
    let name: String
    /// The cache's tag, key group and request name.
    let label: String
    let loader: @Sendable (String) async throws -> Value
    let state: Mutex<CacheState>
    let budget: CacheBudget
    let stopRequested = NodePromise<Bool>()
    let tasksEnded = NodePromise<Bool>()
    let ended = NodePromise<Bool>()

    /// Starts the cache on a node. It sets the tag `PREFIX.cache.NAME`, by which the other members find it.
    ///
    /// - Parameters:
    ///   - node: The node, which the cache holds until it stops.
    ///   - name: Tells this cache from others. The tag may have at most 64 bytes, and no `=` or control characters.
    ///   - options: The limits and timeouts.
    ///   - loader: Produces the value of a key. It also runs for other members' readers, and should end when it is cancelled.
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `invalidArgument`, `invalidName`, `busy` if the node has a cache of this name,
    ///   `notSupported`, `closed`.
    public init(
        on node: any ClusterNode,
        name: String,
        options: CacheOptions = CacheOptions(),
        loader: @escaping @Sendable (_ key: String) async throws -> Value
    ) throws(GoferBrokeError) {
        let label = "\(options.prefix).cache.\(name)"
        let operation = "start cache \(name)"
        try options.validate(operation: operation)
        guard !name.isEmpty, label.utf8.count <= 64, !label.utf8.contains(UInt8(ascii: "=")) else {
            let reason = "the name must not be empty, and the tag \"\(label)\" must have at most 64 bytes and no \"=\""
            throw GoferBrokeError(code: .invalidName, operation: operation, reason: reason)
        }
        let runtime = try node.requireRuntime(for: operation)
        (self.node, self.runtime, self.options, self.label, self.loader) = (node, runtime, options, label, loader)
        let members = node.members(matching: .tag(label, Self.tagValue))
        self.state = Mutex(CacheState(options: options, members: members, origin: runtime.random(), now: runtime.now))
        (self.name, self.budget) = (name, CacheBudget.shared(by: node, runtime: runtime))
        try self.start()
    }

    /// Stops the cache while the node keeps running. When it returns, a new cache can use the name. Calling it again does nothing.
    ///
    /// Other members have up to 3 seconds to collect the loads that they wait for. Then the cache cancels its loaders, drops its entries,
    /// and removes its tag, key, request handler and metrics. Waiting and later reads, and later invalidations, throw `closed`.
    /// If the calling task is cancelled, this returns early and the cache still stops.
    public func stop() async {
        self.stopRequested.fulfill(true)
        _ = await self.ended.value()
    }

    /// The value of a key: from this node's memory, from the key's owner, or from the loader.
    ///
    /// Concurrent readers share one load, and cancelling one of them does not affect the others. A read waits for a busy owner. If the
    /// owner is gone or silent, the member that will own the key next loads it. A failed load is not cached.
    ///
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `handlerFailed` with the description of the loader's error, `timedOut` after
    ///   ``CacheOptions/loadTimeout``, `keySize` above 1,024 bytes, `overloaded` beyond ``CacheOptions/concurrentLoadLimit``,
    ///   `wrongType` if `Value` cannot decode its own bytes, `cancelled`, `closed`.
    public func value(for key: String) async throws(GoferBrokeError) -> Value {
        let item = try await self.read(self.checked(key, verb: "read")).get()
        guard let value = Value(deltaBytes: item.bytes) else {
            throw self.error(.wrongType, "\(Value.self) cannot decode the bytes that it encoded; check its DeltaValue conformance")
        }
        return value
    }

    /// Drops a key's value on every member. Call it after the source of the value has changed.
    ///
    /// When it returns, a read that starts on any of the returned members gets a value whose load began after this call did. Those are
    /// this node and all members that it knows to be live and to run the cache. Any other member, such as one that is considered dead
    /// behind a partition, can use the old value until it has reached a member that knows the invalidation, and at most for
    /// ``CacheOptions/timeToLive`` or the time of one load. Each member remembers the invalidation for that long and passes it on.
    ///
    /// - Returns: The names of the members that confirmed, in the order of their bytes.
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `notVisible` if a live member did not confirm within the timeout, `keySize`, `closed`,
    ///   `overloaded` if 10,000 invalidations wait to be sent, and as `query`. After any error but `keySize` and `closed` the
    ///   invalidation still holds on this node and keeps spreading.
    @discardableResult
    public func invalidate(_ key: String, timeout: Duration = .seconds(10)) async throws(GoferBrokeError) -> [String] {
        try await self.spreadInvalidation(of: self.checked(key, verb: "invalidate"), timeout: timeout)
    }

    /// This node's counters and sizes.
    public var statistics: CacheStatistics {
        self.state.withLock { state in
            var statistics = state.statistics
            statistics.evictions = state.main.evictions + state.hot.evictions
            statistics.entries = state.main.count + state.hot.count
            statistics.bytes = state.main.bytes + state.hot.bytes
            statistics.invalidations = state.log.count
            return statistics
        }
    }

    /// The version of the cache's protocol.
    static var tagValue: String { "1" }

    var requestKey: RequestKey<[UInt8], [UInt8]> { RequestKey(self.label) }

    var stopped: GoferBrokeError { self.error(.closed, "the cache or its node has stopped") }

    func error(_ code: GoferBrokeError.Code, _ reason: String, verb: String = "read") -> GoferBrokeError {
        var error = GoferBrokeError(code: code, operation: "\(verb) a key of \(self.label)", reason: reason)
        // A request handler that passes this on has run, so its caller must not take `overloaded` for a refusal.
        error.markAsReported()
        return error
    }

    func send(_ message: CacheMessage, to member: String, timeout: Duration) async throws(GoferBrokeError) -> CacheMessage? {
        let answer = try await self.node.request(self.requestKey, message.encoded(now: self.runtime.now), to: member, timeout: timeout)
        return CacheMessage(answer, now: self.runtime.now)
    }

    private func checked(_ key: String, verb: String) throws(GoferBrokeError) -> CacheKey {
        guard key.utf8.count <= CacheKey.sizeMax else {
            throw self.error(.keySize, "the key has \(key.utf8.count) bytes; the limit is \(CacheKey.sizeMax)", verb: verb)
        }
        guard !self.state.withLock({ $0.isClosed }) else { throw self.error(.closed, self.stopped.reason, verb: verb) }
        return CacheKey(Array(key.utf8))
    }
}
