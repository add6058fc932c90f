// SPDX-License-Identifier: Apache-2.0
// Seeds: from the configuration, from a provider, and of a node that may begin a cluster itself.

internal import GoferBrokeConfiguration
internal import Logging

/// Owns a node's seeds and its attempt to join. Its tasks do not keep it alive.
///
/// Locks are taken in this order: `handingOnSeeds`, `state`.
final class SeedKeeper: Sendable {
    struct State {
        var isJoined = false
        var isFoundingCluster = false
        /// The provider's first answer may still name somebody: no cluster is begun yet.
        var awaitsProvider = false
        var seeds: [Endpoint]
        /// The provider's latest answer.
        var provided: [Endpoint] = []
        var discoveries: [Discovery] = []
        /// Seeds whose failure was logged, with the code: it is said once, not each second.
        var seedsComplainedAbout: [Endpoint: GoferBrokeError.Code] = [:]
        var joinSpan: JoinSpan?

        /// Whether a node that may begin a cluster does so now that no seed answers; true once.
        mutating func beginsCluster(isSeed: Bool) -> Bool {
            guard isSeed, !self.isJoined, !self.isFoundingCluster, !self.awaitsProvider else { return false }
            guard self.discoveries.allSatisfy(\.wasTried) else { return false }
            self.isFoundingCluster = true
            return true
        }
    }

    /// A keeper that is not kept alive.
    struct Weak: Sendable {
        weak var keeper: SeedKeeper?
    }

    let nodeConfiguration: NodeConfiguration
    let handle: NodeHandle
    let lifetime: NodeLifetime
    let logger: Logger
    let state: Mutex<State>
    /// Held while the core gets its seeds, so that the latest list stays.
    let handingOnSeeds = Mutex(())
    private let seedProvider: (any SeedProvider)?

    init(_ configuration: GossipNode.Configuration, seeds: [Endpoint], handle: NodeHandle, lifetime: NodeLifetime, logger: Logger) {
        self.nodeConfiguration = configuration.node
        self.seedProvider = configuration.seedProvider
        self.handle = handle
        self.lifetime = lifetime
        self.logger = logger
        self.state = Mutex(State(seeds: seeds, discoveries: Self.discoveries(for: configuration.node.seedSources)))
    }

    var isJoined: Bool { self.state.withLock { $0.isJoined } }

    /// Begins to join. Call it once, after the lifetime has started.
    func start() throws(GoferBrokeError) {
        self.handle.noteJoining()
        let span = JoinSpan(node: self.handle.name, cluster: self.handle.cluster)
        self.state.withLock { $0.joinSpan = span }
        // Without seeds a node begins a cluster at once, and one that is a seed when none answers; where a provider may know some, its first
        // answer is awaited.
        let hasSeeds = self.state.withLock { state in
            state.awaitsProvider = self.seedProvider != nil
            return !state.seeds.isEmpty
        }
        if hasSeeds || self.seedProvider == nil {
            try self.joinIfSeeded()
        }
        self.startDiscovery()
        if let seedProvider {
            let keeper = Weak(keeper: self)
            self.lifetime.keep(Task { await Self.joinInTime(keeper) })
            self.lifetime.keep(Task { await Self.refreshSeeds(of: keeper, from: seedProvider) })
        }
    }

    func endJoinSpan(_ error: GoferBrokeError?) {
        self.state.withLock { $0.joinSpan.take() }?.end(error)
    }

    func onJoined(memberCount: Int, isNewCluster: Bool) {
        let hasFounded = self.state.withLock { state in
            state.isJoined = true
            if !isNewCluster {  // else the same would be said twice in a row
                state.seedsComplainedAbout = [:]
            }
            defer { state.isFoundingCluster = false }
            return state.isFoundingCluster
        }
        self.endJoinSpan(nil)
        if hasFounded {
            try? self.handOnSeeds()
        }
        self.logger.info("joined the cluster", metadata: ["members": "\(memberCount)"])
    }

    func setSeeds(_ seeds: [Endpoint]) throws(GoferBrokeError) {
        let list = try Self.checked(seeds)
        // First: who begins a cluster meanwhile gives the core what stands here.
        let before = self.state.withLock { state in
            defer { state.seeds = list }
            return state.seeds
        }
        do {
            try self.handOnSeeds(.replace)
        } catch {
            self.state.withLock { $0.seeds = before }
            throw error
        }
        if self.lifetime.isStarted, !list.isEmpty {
            // One that waits for its provider need not any more.
            try self.handle.join()
        }
    }

    static func checked(_ seeds: [Endpoint]) throws(GoferBrokeError) -> [Endpoint] {
        guard seeds.count <= NodeConfiguration.seedCountMax else {
            let reason = "\(seeds.count) seeds were given, but the limit is \(NodeConfiguration.seedCountMax)"
            throw GoferBrokeError(code: .configuration, operation: "set the seeds", reason: reason)
        }
        if let seed = seeds.first(where: { IPv4Form.of($0.host) == .ambiguous }) {
            let reason = "the address \(seed) is ambiguous: \(IPv4Form.ambiguityHint)"
            throw GoferBrokeError(code: .invalidArgument, operation: "set the seeds", reason: reason)
        }
        return seeds
    }

    /// How long a node waits for the provider's first answer before it begins a cluster.
    private static let providerPatience = Duration.seconds(10)

    /// Joins when the provider has answered, and at the latest after ``providerPatience``: a registry that is down keeps nobody down.
    private static func joinInTime(_ weakKeeper: Weak) async {
        guard (try? await Task.sleep(for: Self.providerPatience)) != nil else { return }
        guard let keeper = weakKeeper.keeper, keeper.state.withLock({ $0.awaitsProvider }) else { return }
        keeper.state.withLock { $0.awaitsProvider = false }
        try? keeper.joinIfSeeded()
    }

    /// Asks the provider: with growing pauses, up to 30 s, until the node is among others, then each few minutes. Ends with the task.
    ///
    /// The node joins with the first answer, unless it has begun to before.
    private static func refreshSeeds(of weakKeeper: Weak, from provider: any SeedProvider) async {
        var pause = Duration.milliseconds(250)
        while !Task.isCancelled {
            do {
                let answer = try await provider.seeds()
                guard let keeper = weakKeeper.keeper else { return }
                let given = answer.compactMap(\.asSeed)
                if given.count < answer.count {
                    let wrong = answer.filter { $0.asSeed == nil }.map(\.description).joined(separator: ",")
                    var metadata: Logger.Metadata = ["seeds": "\(wrong)"]
                    if answer.contains(where: { IPv4Form.of($0.host) == .ambiguous }) { metadata["hint"] = .string(IPv4Form.ambiguityHint) }
                    keeper.logger.warning("ignoring invalid addresses from the seed provider", metadata: metadata)
                }
                // A registry may know of others before it knows their ports: that is no empty answer, which would begin a cluster.
                let isUsable = answer.isEmpty || !given.isEmpty
                let own = keeper.state.withLock { $0.seeds }
                let all = own + given.filter { !own.contains($0) }
                let tried = Array(all.prefix(NodeConfiguration.seedCountMax))
                if tried.count < all.count {
                    let metadata: Logger.Metadata = ["given": "\(all.count)", "tried": "\(tried.count)"]
                    keeper.logger.warning("the seed provider returned too many seeds; ignoring the rest", metadata: metadata)
                }
                // Without any the addresses of the data directory are tried.
                if !tried.isEmpty {
                    keeper.state.withLock { $0.provided = Array(given.prefix(NodeConfiguration.seedCountMax)) }
                    try keeper.handOnSeeds()
                }
                if isUsable {
                    keeper.state.withLock { $0.awaitsProvider = false }
                    try keeper.joinIfSeeded()
                }
            } catch let error as GoferBrokeError where error.code == .closed {
                return
            } catch {
                weakKeeper.keeper?.logger.warning("the seed provider failed; retrying", metadata: ["error": "\(error)"])
            }
            // Not held beyond this line: a node that nobody else holds stops.
            guard let isAmongOthers = weakKeeper.keeper?.isAmongOthers else { return }
            pause = isAmongOthers ? .seconds(180) : min(pause * 2, .seconds(30))
            guard (try? await Task.sleep(for: pause)) != nil else { return }
        }
    }

    var isAmongOthers: Bool {
        self.isJoined && self.handle.statistics().membersAlive > 1
    }

    private func isDefaultSeed(_ seed: Endpoint, in cluster: ClusterConfiguration) -> Bool {
        self.nodeConfiguration.seeds.isEmpty && cluster.seedServers.isEmpty && self.nodeConfiguration.seeds(in: cluster) == [seed]
    }

    func onSeedFailed(_ seed: Endpoint, _ error: GoferBrokeError, mayFound: Bool, cluster: ClusterConfiguration) {
        let reason = error.reason + (self.isDefaultSeed(seed, in: cluster) ? "; this address is the default when no seed is given" : "")
        let (isNew, isJoined, founds) = self.state.withLock { state in
            // A seed provider can return new addresses without end.
            if state.seedsComplainedAbout.count >= 4 * NodeConfiguration.seedCountMax {
                state.seedsComplainedAbout = [:]
            }
            let isNew = state.seedsComplainedAbout.updateValue(error.code, forKey: seed) != error.code
            return (isNew, state.isJoined, state.beginsCluster(isSeed: mayFound))
        }
        // A node that has joined, or that may start a cluster, does not depend on this seed.
        let level: Logger.Level = isJoined || self.nodeConfiguration.isSeed ? .notice : .warning
        self.logger.log(
            level: isNew ? level : .debug,
            "cannot join through a seed; retrying",
            metadata: ["seed": "\(seed)", "error": "\(reason)"]
        )
        if founds {
            // Nobody answers, so it begins a cluster. Without seeds joining is done at once; they are tried again after.
            self.handingOnSeeds.withLock { _ in
                try? self.handle.setSeeds([], .found)
                try? self.handle.join()
            }
        }
    }
}

extension Endpoint {
    /// What to try of an address that a provider gave; nil: nobody can be there. SRV records say the port themselves.
    fileprivate var asSeed: Endpoint? {
        guard (1...255).contains(self.host.utf8.count), IPv4Form.of(self.host) != .ambiguous else { return nil }
        guard self.port == 0 else { return self }
        return self.host.utf8.first == UInt8(ascii: "_") ? Endpoint(self.host) : nil
    }
}
