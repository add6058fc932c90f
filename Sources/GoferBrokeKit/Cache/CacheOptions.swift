// SPDX-License-Identifier: Apache-2.0
// The options and statistics of a cache.

import GoferBroke

/// The options of a ``ClusterCache``. Each duration must be between 1 ms and 12 hours, except ``timeToLive``.
public struct CacheOptions: Sendable, Hashable {
    /// The first part of the cache's tag, key group and request name.
    public var prefix = "kit"
    /// The most bytes that this node caches, counting keys, values and 192 bytes for each entry. At least 4,096.
    ///
    /// One eighth is for copies of hot keys. A value that does not fit is returned to its readers but not kept.
    public var byteLimit = 64 << 20
    /// The longest time that a value is used, counted from the start of its load: 1 ms to 30 days. Use the same on all members.
    ///
    /// If the load takes longer, its value goes to the readers that wait for it, and is not kept.
    public var timeToLive = Duration.seconds(300)
    /// The largest share by which an entry's time to live is shortened at random, from 0 to 0.5.
    public var jitter = 0.1
    /// How long an owner may be silent before the reader asks the next one. An owner that is busy or still loading is not silent.
    public var ownerTimeout = Duration.seconds(2)
    /// How long a new owner waits for the previous owner's copy.
    public var previousOwnerTimeout = Duration.milliseconds(50)
    /// How long the loader may take. Then it is cancelled, and its readers get `timedOut`. Use the same on all members.
    ///
    /// It is also the longest wait for an owner that has no room for another load.
    public var loadTimeout = Duration.seconds(30)
    /// The most keys that this node's readers wait for at once, and the most loads that run on it. At least 2.
    ///
    /// A read on this node that needs one more gets `overloaded`. Other members' reads may start half of the loads, and queue beyond that.
    public var concurrentLoadLimit = 4096
    /// The most invalidations that this node remembers one by one, from 1 to 100,000.
    ///
    /// Beyond that it summarises the oldest. A member that missed any of those then empties its cache.
    public var invalidationLimit = 10_000

    /// Makes the default options.
    public init() {}

    /// The longest time from the start of a load until a new read gets its value. Invalidations must be remembered for this long.
    var valueAgeMax: Duration { max(self.timeToLive, self.loadTimeout + self.ownerTimeout) }

    /// The largest value that this node takes from another member.
    var sharedValueSizeMax: Int { max(self.byteLimit, 4 << 20) }

    func validate(operation: String) throws(GoferBrokeError) {
        func check<Value>(_ name: String, _ value: Value, _ range: ClosedRange<Value>) throws(GoferBrokeError) {
            guard !range.contains(value) else { return }
            let reason = "\(name) must be between \(range.lowerBound) and \(range.upperBound), but is \(value)"
            throw GoferBrokeError(code: .invalidArgument, operation: operation, reason: reason)
        }
        let timeouts = Duration.milliseconds(1) ... .seconds(43_200)
        try check("byteLimit", self.byteLimit, 4096 ... .max)
        try check("timeToLive", self.timeToLive, .milliseconds(1) ... .seconds(30 * 86_400))
        try check("jitter", self.jitter, 0...0.5)
        try check("ownerTimeout", self.ownerTimeout, timeouts)
        try check("previousOwnerTimeout", self.previousOwnerTimeout, timeouts)
        try check("loadTimeout", self.loadTimeout, timeouts)
        try check("concurrentLoadLimit", self.concurrentLoadLimit, 2 ... .max)
        try check("invalidationLimit", self.invalidationLimit, 1...100_000)
    }
}

/// What a ``ClusterCache`` has done on this node since it was made, and what it holds now.
public struct CacheStatistics: Sendable, Hashable {
    /// Calls of ``ClusterCache/value(for:)``.
    public internal(set) var reads = 0
    /// Reads that were answered from this node's memory.
    public internal(set) var localHits = 0
    /// Values that were fetched from their owner.
    public internal(set) var fetches = 0
    /// Values that were taken over from their previous owner.
    public internal(set) var handovers = 0
    /// Calls of the loader.
    public internal(set) var loads = 0
    /// Calls of the loader that failed or timed out.
    public internal(set) var failedLoads = 0
    /// Fetches that got no usable answer from the owner, so that the next owner or this node loaded the key.
    public internal(set) var ownerFailures = 0
    /// Reads that got `overloaded`.
    public internal(set) var refusedReads = 0
    /// Requests to an owner that found no room, here or there, and had to wait.
    public internal(set) var deferredFetches = 0
    /// Loads and fetches that this node's reads have started and that have not ended.
    public internal(set) var pendingKeys = 0
    /// Loads that run on this node now, for any member.
    public internal(set) var runningLoads = 0
    /// Entries that were dropped to make room.
    public internal(set) var evictions = 0
    /// Times that the cache was emptied because this node missed invalidations that are no longer known one by one.
    public internal(set) var flushes = 0
    /// Entries held now, including copies of hot keys and expired entries that have not been dropped yet.
    public internal(set) var entries = 0
    /// The size of those entries, as ``CacheOptions/byteLimit`` counts it.
    public internal(set) var bytes = 0
    /// Invalidations that are remembered one by one now.
    public internal(set) var invalidations = 0
}
