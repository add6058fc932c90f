// SPDX-License-Identifier: Apache-2.0
// Everything that a cache keeps behind its lock.

import GoferBroke

/// A load or a fetch in progress, which all readers of its key share.
final class CacheFlight: Sendable {
    /// A fetch may wait for a load, but a load never waits for a fetch. Two nodes that each take the other for the owner therefore
    /// cannot wait for each other.
    enum Kind {
        case fetch
        case load
    }

    typealias Outcome = Result<CacheItem, GoferBrokeError>

    let key: CacheKey
    let kind: Kind
    let start: Duration
    let outcome = NodePromise<Outcome>()

    init(key: CacheKey, kind: Kind, start: Duration) {
        self.key = key
        self.kind = kind
        self.start = start
    }
}

/// The invariant: every entry, and every flight in `flights`, has a value whose load began after all invalidations of its key in `log`.
///
/// It holds because learning an invalidation removes both, and because a value is only taken from a member that knows the same
/// invalidations of the key.
struct CacheState {
    var main: CacheStore
    var hot: CacheStore
    var log: InvalidationLog
    /// The flights that readers may join and whose results may be kept, by the key's hash.
    var flights: [UInt64: [CacheFlight]] = [:]
    /// Includes the flights that an invalidation has removed from `flights`.
    var runningFlights = 0
    /// The live members that run this cache.
    var members: [Member]
    /// When owners last changed.
    var membersChanged: Duration
    /// The running pulls of invalidations, by the member's name.
    var pulls: [[UInt8]: NodePromise<Bool>] = [:]
    /// The digest that each member had published before the last successful pull from it.
    var pulledDigests: [[UInt8]: Delta] = [:]
    var statistics = CacheStatistics()
    var isClosed = false

    init(options: CacheOptions, members: [Member], origin: UInt64, now: Duration) {
        self.main = CacheStore(byteLimit: options.byteLimit - options.byteLimit / 8)
        self.hot = CacheStore(byteLimit: options.byteLimit / 8)
        self.log = InvalidationLog(limit: options.invalidationLimit, timeToLive: options.timeToLive, origin: origin)
        self.members = members
        self.membersChanged = now
    }

    mutating func item(for key: CacheKey, now: Duration) -> CacheItem? {
        self.main.item(for: key, now: now) ?? self.hot.item(for: key, now: now)
    }

    /// Returns whether the flight's result may be kept.
    mutating func end(_ flight: CacheFlight) -> Bool {
        self.runningFlights -= 1
        guard var others = self.flights[flight.key.hash], let index = others.firstIndex(where: { $0 === flight }) else { return false }
        others.remove(at: index)
        self.flights[flight.key.hash] = others.isEmpty ? nil : others
        return true
    }

    mutating func drop(_ hash: UInt64) {
        self.main.remove(hash)
        self.hot.remove(hash)
        self.flights[hash] = nil
    }

    mutating func dropEverything() {
        self.main.removeAll()
        self.hot.removeAll()
        self.flights = [:]
    }

    /// Returns false if an update could not be applied because earlier ones are missing.
    mutating func apply(_ updates: [InvalidationLog.Update], now: Duration) -> Bool {
        var isComplete = true
        for update in updates {
            switch self.log.apply(update, now: now) {
            case .keys(let hashes):
                for hash in hashes {
                    self.drop(hash)
                }
            case .everything:
                self.dropEverything()
                self.statistics.flushes += 1
            case .gap:
                isComplete = false
            }
        }
        return isComplete
    }
}
