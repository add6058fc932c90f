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

    /// What started the flight, which decides the limit that it counts against.
    enum Origin: Equatable {
        case reader
        case failedFetch
        case member(usesReserve: Bool)
    }

    struct Progress {
        /// When the flight began, and later when its loader did.
        var start: Duration
        var isLoaderRunning = false
        /// A loader waits for this flight.
        var isForLoader = false
        var result: Outcome?
    }

    typealias Outcome = Result<CacheItem, GoferBrokeError>

    let key: CacheKey
    let kind: Kind
    let origin: Origin
    let progress: Mutex<Progress>
    let outcome = NodePromise<Outcome>()

    init(key: CacheKey, kind: Kind, origin: Origin, start: Duration) {
        self.key = key
        self.kind = kind
        self.origin = origin
        self.progress = Mutex(Progress(start: start))
    }

    /// Stands for an outcome that needs no work.
    convenience init(key: CacheKey, finished outcome: Outcome) {
        self.init(key: key, kind: .load, origin: .reader, start: .zero)
        self.finish(with: outcome)
    }

    /// Nil while the flight runs.
    var result: Outcome? { self.progress.withLock { $0.result } }

    func finish(with outcome: Outcome) {
        self.progress.withLock { $0.result = outcome }
        self.outcome.fulfill(outcome)
    }
}

/// The last thing that this node's requests for values have shown about a member, and when.
enum CacheContact {
    case answered(Duration)
    case silent(Duration)

    /// One timeout ends all fetches that were queued for the member by then, so that they do not time out one after the other.
    func isSilent(since time: Duration) -> Bool {
        if case .silent(let noticed) = self { noticed > time } else { false }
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
    /// The running loads that other members have started, including those that an invalidation has removed from `flights`.
    var memberLoadCount = 0
    /// The flights whose results other members will collect, by the claim's number. A claim outlasts the value's time to live and an
    /// invalidation, because only reads that began before those wait for it.
    var claims: [UInt64: (flight: CacheFlight, expiry: Duration)] = [:]
    var contacts: [String: CacheContact] = [:]
    var waitingInvalidationCount = 0
    var tasks = CacheTasks()
    /// The live members that run this cache.
    var members: [Member]
    /// When owners last changed.
    var membersChanged: Duration
    /// The running pulls of invalidations, by the member's name.
    var pulls: [[UInt8]: NodePromise<Bool>] = [:]
    /// The digest that each member had published before the last successful pull from it.
    var pulledDigests: [[UInt8]: Delta] = [:]
    var statistics = CacheStatistics()
    var isDraining = false
    var isClosed = false

    init(options: CacheOptions, members: [Member], origin: UInt64, now: Duration) {
        self.main = CacheStore(byteLimit: options.byteLimit - options.byteLimit / 8)
        self.hot = CacheStore(byteLimit: options.byteLimit / 8)
        self.log = InvalidationLog(limit: options.invalidationLimit, timeToLive: options.valueAgeMax, origin: origin)
        self.members = members
        self.membersChanged = now
    }

    mutating func item(for key: CacheKey, now: Duration) -> CacheItem? {
        self.main.item(for: key, now: now) ?? self.hot.item(for: key, now: now)
    }

    func flight(for key: CacheKey, _ kind: CacheFlight.Kind, startedAfter time: Duration) -> CacheFlight? {
        self.flights[key.hash]?.last { $0.key == key && $0.kind == kind && $0.progress.withLock { $0.start } > time }
    }

    mutating func begin(_ flight: CacheFlight) {
        self.flights[flight.key.hash, default: []].append(flight)
        self.count(flight, by: 1)
    }

    private mutating func count(_ flight: CacheFlight, by change: Int) {
        if flight.kind == .load { self.statistics.runningLoads += change }
        if flight.origin == .reader { self.statistics.pendingKeys += change }
        if case .member = flight.origin { self.memberLoadCount += change }
    }

    /// Returns whether the member is silent, which means that it has answered no request for `timeout`.
    mutating func noteTimeout(of member: String, after timeout: Duration, now: Duration) -> Bool {
        if case .answered(let time) = self.contacts[member], now - time < timeout { return false }
        self.contacts[member] = .silent(now)
        return true
    }

    /// Returns whether the flight's result may be kept.
    mutating func end(_ flight: CacheFlight) -> Bool {
        self.count(flight, by: -1)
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
