// SPDX-License-Identifier: Apache-2.0
// Finds the members that fail much more than the others. It has no lock, clock or I/O.
//
// Failures act in two steps. At once, a member's consecutive failures count as load for a short time, so that it never looks idle and
// the other members get requests to compare it with. Then rounds of outcomes are compared, and a member is ejected if it fails far more
// often than the others did in the same rounds. A count of failures alone would eject healthy members whenever the input is bad.

internal import GoferBroke

/// What the end of an attempt says about its member.
enum AttemptOutcome: Sendable {
    case success
    /// The application's own `Codable` error. It may be an ordinary answer, such as "sold out", or a fault of the member.
    case applicationError
    case failure
    /// The caller caused it, or the membership protocol deals with it.
    case unrelated

    private static let unrelatedCodes: Set<GoferBrokeError.Code> = [
        .cancelled, .closed, .invalidArgument, .invalidName, .valueSize, .encoding, .unknownNode, .memberDied,
    ]

    init(_ error: any Error) {
        guard let error = error as? GoferBrokeError else {
            self = error is any Codable ? .applicationError : .failure
            return
        }
        let isUnrelated = error.isLocalOverload || Self.unrelatedCodes.contains(error.code)
        self = isUnrelated ? .unrelated : error.handlerErrorTypeName == nil ? .failure : .applicationError
    }
}

/// The recent outcomes and the ejections of one balancer's members.
struct OutlierDetector: Sendable {
    /// The bytes of a candidate's name. A service instance counts as a member here.
    typealias ID = [UInt8]

    private struct Tally {
        var count = 0.0
        var failures = 0.0

        mutating func add(_ weight: Double, hasFailed: Bool) {
            self.count += weight
            if hasFailed { self.failures += weight }
        }
    }

    /// A member's outcomes in the rounds since it began to fail more than the others.
    private struct Evidence {
        var count = 0.0
        var failures = 0.0
        /// The failures that it would have had at the others' rate.
        var expected = 0.0

        /// Whether the excess is over 8 standard deviations: 8 failures of 8 while the others succeed. The test runs after every
        /// round, so a usual significance level would eject healthy members every few minutes.
        var isConclusive: Bool {
            let excess = self.failures - self.expected
            return excess > 0 && excess * excess >= 70 * self.expected * (1 - self.expected / self.count)
        }
    }

    private struct FailedKey {
        let hash: Int
        var failureCount = 0
        var heldUntil = Duration.zero
        /// A key counts once, because it may fail everywhere. It counts again after it has succeeded on another member.
        var isCounted = false
    }

    private struct Ejection {
        /// The start of the first and of the latest ejection in this series.
        let first: Duration
        var latest: Duration
        var length: Duration
        /// Until the member succeeds again, few failures eject it.
        var isOnProbation = true

        var end: Duration { self.latest + self.length }
    }

    private struct Record {
        /// The failures since the last success. They count as load until `heldUntil`.
        var streak = 0
        var heldUntil = Duration.zero
        /// The keys that have failed since the last success, oldest first.
        var keys: [FailedKey] = []
        var evidence: Evidence?
        var ejection: Ejection?
    }

    private static let holdTimeMin = Duration.seconds(1)
    private static let failingStreak = 5
    private static let keyFailuresMax = 3
    private static let keyCountMax = 32
    private static let roundSizeMin = 24
    /// The most outcomes of one member that count in a round. Answers arrive in batches, so one round must not decide.
    private static let roundWeightMax = 3.0
    /// The others' failure rate is taken to be at least this, since a round is too small to measure a lower one.
    private static let baselineMin = 0.1
    /// A series of ejections is a problem after this time, and is forgotten once the member has served for this time.
    static let lastingTime = Duration.seconds(60)

    private let firstLength: Duration
    private let maxLength: Duration
    private var now = Duration.zero
    /// Only members that have failed recently have one.
    private var records: [ID: Record] = [:]
    private var round: [ID: Tally] = [:]
    private var roundRemainder = 0
    private var ejectionLimit = 0
    private(set) var ejected: Set<ID> = []
    private(set) var ejectionCount = 0

    init(ejectionTime: Duration, maxEjectionTime: Duration) {
        self.firstLength = ejectionTime
        self.maxLength = maxEjectionTime
    }

    // MARK: Reading

    /// The requests to add to those in flight to a member.
    func penalty(of id: ID) -> Int {
        guard let record = self.records[id], self.now < record.heldUntil else { return 0 }
        return record.streak
    }

    /// Whether any other member is a better choice, whatever its load, weight and zone.
    func isFailing(_ id: ID) -> Bool {
        self.penalty(of: id) >= Self.failingStreak
    }

    /// Whether this key should try its next member for now.
    func isFailing(_ id: ID, key: String) -> Bool {
        guard let keys = self.records[id]?.keys, !keys.isEmpty else { return false }
        let hash = key.hashValue
        return keys.contains { $0.hash == hash && $0.failureCount >= Self.keyFailuresMax && self.now < $0.heldUntil }
    }

    /// The ejected members that still failed ``lastingTime`` after their first ejection.
    var lastinglyEjected: [ID] {
        self.ejected.filter { id in self.records[id]?.ejection.map { $0.latest - $0.first >= Self.lastingTime } ?? false }
    }

    // MARK: Changing

    /// Sets the time, and ends the ejections that are over.
    mutating func advance(to now: Duration) {
        self.now = max(self.now, now)
        for id in self.ejected where self.end(of: id) <= self.now {
            self.ejected.remove(id)
        }
    }

    /// Forgets the members that are not in `ids`, and ends the ejections beyond the limit, the shortest first.
    mutating func keep(_ ids: Set<ID>, ejectionLimit: Int) {
        self.records = self.records.filter { ids.contains($0.key) }
        self.round = self.round.filter { ids.contains($0.key) }
        self.ejectionLimit = ejectionLimit
        let longestFirst = self.ejected.intersection(ids).sorted { left, right in
            self.end(of: left) == self.end(of: right) ? left.lexicographicallyPrecedes(right) : self.end(of: left) > self.end(of: right)
        }
        self.ejected = Set(longestFirst.prefix(ejectionLimit))
    }

    /// Takes the outcome of an attempt that lasted `time`, while `inFlight` others are open.
    mutating func record(_ outcome: AttemptOutcome, of id: ID, key: String?, time: Duration, inFlight: Int) {
        guard outcome != .unrelated, !self.ejected.contains(id) else { return }
        let weight = outcome == .success ? self.noteSuccess(of: id, key: key) : self.noteFailure(outcome, of: id, key: key, time: time)
        guard weight > 0 else { return }
        // A round covers the requests that are open when it begins, so that slow successes are compared with fast failures.
        if self.roundRemainder == 0 { self.roundRemainder = max(Self.roundSizeMin, inFlight) }
        self.round[id, default: Tally()].add(weight, hasFailed: outcome != .success)
        self.roundRemainder -= 1
        if self.roundRemainder == 0 { self.endRound() }
    }

    private func end(of id: ID) -> Duration {
        self.records[id]?.ejection?.end ?? .zero
    }

    /// Returns the outcome's weight in the round.
    private mutating func noteSuccess(of id: ID, key: String?) -> Double {
        if var record = self.records[id] {
            (record.streak, record.keys) = (0, [])
            // Members have different keys, so their rates cannot be compared. Only one that fails all its keys is an outlier.
            if key != nil || record.ejection?.isOnProbation == true { record.evidence = nil }
            record.ejection?.isOnProbation = false
            if let end = record.ejection?.end, self.now - end >= Self.lastingTime { record.ejection = nil }
            self.records[id] = record.evidence == nil && record.ejection == nil ? nil : record
        }
        guard let key, !self.records.isEmpty else { return 1 }
        let hash = key.hashValue
        for (other, record) in self.records {
            if let index = record.keys.firstIndex(where: { $0.hash == hash }) { self.records[other]?.keys[index].isCounted = false }
        }
        return 1
    }

    /// Returns the outcome's weight in the round.
    private mutating func noteFailure(_ outcome: AttemptOutcome, of id: ID, key: String?, time: Duration) -> Double {
        var record = self.records[id] ?? Record()
        defer { self.records[id] = record }
        let heldUntil = self.now + max(Self.holdTimeMin, time)
        if let hash = key?.hashValue {
            let failsElsewhere = self.records.contains { $0.key != id && $0.value.keys.contains { $0.hash == hash && $0.isCounted } }
            var entry = record.keys.firstIndex { $0.hash == hash }.map { record.keys.remove(at: $0) } ?? FailedKey(hash: hash)
            let isNew = !entry.isCounted && !failsElsewhere
            (entry.isCounted, entry.heldUntil) = (true, heldUntil)
            if outcome == .failure { entry.failureCount += 1 }
            record.keys = record.keys.suffix(Self.keyCountMax - 1) + [entry]
            guard isNew else { return 0 }
            // An application's error is usually about the key, so it moves no key, and it takes many keys to eject a member.
            guard outcome == .failure else { return 0.25 }
        }
        record.streak += 1
        record.heldUntil = max(record.heldUntil, heldUntil)
        return 1
    }

    private mutating func endRound() {
        defer { self.round.removeAll(keepingCapacity: true) }
        guard !self.records.isEmpty else { return }
        let total = self.round.values.reduce(Tally()) { Tally(count: $0.count + $1.count, failures: $0.failures + $1.failures) }
        // In a fixed order, so that a simulation can be repeated.
        for id in self.records.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            guard let own = self.round[id], var record = self.records[id] else { continue }
            // The added failure makes a round with few outcomes of others count little.
            let baseline = max(Self.baselineMin, (total.failures - own.failures + 1) / (total.count - own.count + 1))
            var evidence = record.evidence ?? Evidence()
            // Old rounds fade, so that a long time of bad input does not hide a member that breaks afterwards.
            let (weight, kept) = (min(own.count, Self.roundWeightMax), evidence.count > 128 ? 0.5 : 1)
            evidence.count = evidence.count * kept + weight
            evidence.failures = evidence.failures * kept + weight * own.failures / own.count
            evidence.expected = evidence.expected * kept + weight * baseline
            record.evidence = evidence.failures > evidence.expected && evidence.failures * 3 >= evidence.count ? evidence : nil
            if own.failures > 0, record.evidence?.isConclusive == true, self.ejected.count < self.ejectionLimit { self.eject(id, &record) }
            self.records[id] = record
        }
    }

    private mutating func eject(_ id: ID, _ record: inout Record) {
        let length = record.ejection.map { min($0.length * 2, self.maxLength) } ?? self.firstLength
        let ejection = Ejection(first: record.ejection?.first ?? self.now, latest: self.now, length: length)
        // Two more failures make this conclusive again.
        record = Record(evidence: Evidence(count: 6, failures: 6, expected: 6 * Self.baselineMin), ejection: ejection)
        self.ejected.insert(id)
        self.ejectionCount += 1
    }
}
