// SPDX-License-Identifier: Apache-2.0
// Decides which seeds the core gets, when the node joins, and when it starts a new cluster. It does no I/O.
//
// The core starts a new cluster if it joins without seeds. So a node whose seeds are still being looked up must not join yet, and a
// node that may start a cluster must first have heard from its provider and from each source.

internal import GoferBrokeConfiguration

struct SeedState {
    /// It only moves down this list, and may skip `founding`.
    enum Phase {
        /// The node looks for its cluster.
        case searching
        /// No seed has answered, so the core was told to start a new cluster. It has no seeds until that is done.
        case founding
        case joined
    }

    /// The wait for the seed provider's first usable answer.
    enum ProviderWait {
        case pending
        /// The provider has answered or taken too long, or the node has none.
        case over
    }

    /// The latest lookup of a seed source.
    enum Lookup {
        case pending
        case succeeded
        case failed
    }

    /// One seed file or seed command.
    struct Discovery {
        let source: SeedSource
        /// The last good list. It stays after a failure.
        var addresses: [Endpoint] = []
        var lookup = Lookup.pending
        var task: Task<Void, Never>?
    }

    private(set) var phase = Phase.searching
    var providerWait = ProviderWait.over
    /// The configured seeds.
    var seeds: [Endpoint]
    /// The provider's latest answer.
    var provided: [Endpoint] = []
    var discoveries: [Discovery] = []

    var hasDiscoveredSeeds: Bool { self.discoveries.contains { !$0.addresses.isEmpty } }

    private var awaitsLookup: Bool { self.providerWait == .pending || self.discoveries.contains { $0.lookup == .pending } }

    /// The configured seeds, and then the provider's and the sources', up to the limit. Nil while the core must have none.
    var seedsForCore: [Endpoint]? {
        guard self.phase != .founding else { return nil }
        var seen = Set(self.seeds)
        let found = (self.provided + self.discoveries.flatMap(\.addresses)).filter { seen.insert($0).inserted }
        return Array((self.seeds + found).prefix(NodeConfiguration.seedCountMax))
    }

    /// Sources that name nobody keep a node from joining, unless it `isSeed` and so may start a cluster.
    func mayJoin(isSeed: Bool) -> Bool {
        let hasSeeds = !self.seeds.isEmpty || !self.provided.isEmpty || self.hasDiscoveredSeeds
        return hasSeeds || self.discoveries.isEmpty || (isSeed && !self.awaitsLookup)
    }

    /// No seed has answered. Returns whether the node now starts a cluster, which happens at most once.
    mutating func beginsCluster(isSeed: Bool) -> Bool {
        guard isSeed, self.phase == .searching, !self.awaitsLookup else { return false }
        self.phase = .founding
        return true
    }

    /// Returns the phase that this ends.
    mutating func noteJoined() -> Phase {
        exchange(&self.phase, with: .joined)
    }

    /// Keeps what is known of the sources that stay, and returns the others.
    @discardableResult
    mutating func replaceSources(with sources: [SeedSource]) -> [Discovery] {
        let known = self.discoveries
        var seen = Set<SeedSource>()
        let distinct = sources.filter { seen.insert($0).inserted }
        self.discoveries = distinct.map { source in known.first { $0.source == source } ?? Discovery(source: source) }
        return known.filter { !seen.contains($0.source) }
    }

    /// Returns the source's state before the lookup, or nil if the source was removed meanwhile.
    mutating func record(_ result: Result<[Endpoint], DiscoveryFailure>, of source: SeedSource) -> Discovery? {
        guard let index = self.discoveries.firstIndex(where: { $0.source == source }) else { return nil }
        let before = self.discoveries[index]
        switch result {
        case .success(let addresses):
            self.discoveries[index].addresses = addresses
            self.discoveries[index].lookup = .succeeded
        case .failure:
            self.discoveries[index].lookup = .failed
        }
        return before
    }
}
