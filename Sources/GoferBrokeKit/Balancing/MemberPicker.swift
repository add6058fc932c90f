// SPDX-License-Identifier: Apache-2.0
// The choice of a member for one request. It has no lock, clock or I/O.

internal import GoferBroke

/// Chooses among members by the requests that are in flight to each.
struct MemberPicker: Sendable {
    struct Candidate: Sendable {
        let member: Member
        /// The bytes of the name.
        let id: [UInt8]
        /// At least 1.
        let weight: Int
        let isInOwnZone: Bool
    }

    /// Candidates from which one can be drawn by weight in logarithmic time.
    private struct Pool: Sendable {
        private(set) var candidates: [Candidate] = []
        /// For each candidate, the sum of the weights up to and including its own.
        private(set) var ends: [Int] = []

        var totalWeight: Int { self.ends.last ?? 0 }

        mutating func append(_ candidate: Candidate) {
            self.ends.append(self.totalWeight + candidate.weight)
            self.candidates.append(candidate)
        }

        /// The position of the candidate whose share of `0..<totalWeight` contains `point`.
        func position(at point: Int) -> Int {
            var (low, high) = (0, self.ends.count - 1)
            while low < high {
                let middle = (low + high) / 2
                if self.ends[middle] > point { high = middle } else { low = middle + 1 }
            }
            return low
        }
    }

    /// The alive candidates, or the suspect ones if none is alive.
    private struct Pools: Sendable {
        var near = Pool()
        var far = Pool()

        init(_ candidates: [Candidate]) {
            let hasAlive = candidates.contains { $0.member.status == .alive }
            for candidate in candidates where !hasAlive || candidate.member.status == .alive {
                if candidate.isInOwnZone { self.near.append(candidate) } else { self.far.append(candidate) }
            }
        }
    }

    /// A member with fewer requests in flight keeps its keys. Otherwise two overlapping requests could exceed the bound on load.
    private static let stickyLoadMin = 8

    private let filter: MemberFilter
    private let options: LoadBalancer.Options
    private var randomState: UInt64
    private var pools = Pools([])
    private(set) var candidates: [Candidate] = []
    /// The members that match the filter, including those that take no requests.
    private(set) var matchCount = 0
    /// It has only positive counts, so nothing remains of a member that has gone.
    private(set) var inFlight: [[UInt8]: Int] = [:]

    init(filter: MemberFilter, options: LoadBalancer.Options, seed: UInt64) {
        self.filter = filter
        self.options = options
        self.randomState = seed
    }

    /// Takes all live members, because this node gives the own zone even if it does not match the filter.
    mutating func update(live: [Member]) {
        let zone = live.first(where: \.isSelf)?.tags["zone"] ?? ""
        let hasZone = self.options.zoneSpillFactor != nil && !zone.isEmpty
        let matching = live.filter(self.filter.matches)
        self.matchCount = matching.count
        self.candidates = matching.compactMap { member in
            let weight = Int(member.weight)
            let isInOwnZone = hasZone && zone.utf8.elementsEqual((member.tags["zone"] ?? "").utf8)
            return weight > 0 ? Candidate(member: member, id: Array(member.name.utf8), weight: weight, isInOwnZone: isInOwnZone) : nil
        }
        self.pools = Pools(self.candidates)
    }

    /// Chooses a member that is not in `tried`, and counts a request to it until ``release(_:)``.
    mutating func acquire(key: String?, excluding tried: [[UInt8]]) -> Candidate? {
        let pools = tried.isEmpty ? self.pools : Pools(self.candidates.filter { !tried.contains($0.id) })
        guard let chosen = if let key { self.pick(from: pools, key: key) } else { self.pick(from: pools) } else { return nil }
        self.inFlight[chosen.id, default: 0] += 1
        return chosen
    }

    mutating func release(_ candidate: Candidate) {
        let count = self.load(candidate) - 1
        self.inFlight[candidate.id] = count > 0 ? count : nil
    }

    private func load(_ candidate: Candidate) -> Int {
        self.inFlight[candidate.id] ?? 0
    }

    private mutating func pick(from pools: Pools) -> Candidate? {
        let (near, far) = (self.lessBusyOfTwo(in: pools.near), self.lessBusyOfTwo(in: pools.far))
        guard let near, let far else { return near ?? far }
        return self.isBusier(near, than: far, by: self.options.zoneSpillFactor ?? 1) ? far : near
    }

    private mutating func lessBusyOfTwo(in pool: Pool) -> Candidate? {
        guard pool.candidates.count > 1 else { return pool.candidates.first }
        let position = pool.position(at: self.random(below: pool.totalWeight))
        let first = pool.candidates[position]
        // The second draw skips the first member. Otherwise one of n members would get 1/n² of the requests, however slow it is.
        var point = self.random(below: pool.totalWeight - first.weight)
        if point >= pool.ends[position] - first.weight { point += first.weight }
        let second = pool.candidates[pool.position(at: point)]
        return self.isBusier(first, than: second, by: 1) ? second : first
    }

    /// Compares the loads per weight. It counts the new request for `other`, so an idle member of low weight does not always win.
    private func isBusier(_ candidate: Candidate, than other: Candidate, by factor: Double) -> Bool {
        Double(self.load(candidate) * other.weight) >= factor * Double((self.load(other) + 1) * candidate.weight)
    }

    /// Rendezvous hashing with bounded loads. It ignores zones, so that all callers agree on the member for a key.
    private func pick(from pools: Pools, key: String) -> Candidate? {
        let all = pools.near.candidates + pools.far.candidates
        let loadPerWeight = Double(all.reduce(1) { $0 + self.load($1) }) / Double(pools.near.totalWeight + pools.far.totalWeight)
        var best: (score: UInt64, candidate: Candidate)?
        for candidate in all {
            // The factor is at least 1, so some member is always below its bound.
            let load = self.load(candidate)
            if let factor = self.options.stickyLoadFactor, load >= Self.stickyLoadMin {
                guard Double(load) < factor * loadPerWeight * Double(candidate.weight) else { continue }
            }
            let score = candidate.member.score(for: key)
            if best.map({ score > $0.score }) ?? true { best = (score, candidate) }
        }
        return best?.candidate
    }

    /// SplitMix64. The runtime's generator may take a lock or make a system call.
    private mutating func random(below bound: Int) -> Int {
        self.randomState &+= 0x9e37_79b9_7f4a_7c15
        var bits = self.randomState
        bits = (bits ^ (bits >> 30)) &* 0xbf58_476d_1ce4_e5b9
        bits = (bits ^ (bits >> 27)) &* 0x94d0_49bb_1331_11eb
        return Int((bits ^ (bits >> 31)).multipliedFullWidth(by: UInt64(bound)).high)
    }
}
