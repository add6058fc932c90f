// SPDX-License-Identifier: Apache-2.0
// Seeds: from the configuration, from a provider, and of a node that may begin a cluster itself.

internal import GoferBrokeConfiguration
internal import Logging

extension GossipNode {
    /// Replaces the seeds of the configuration, as after it was read again.
    ///
    /// - Throws: ``GoferBrokeError``: there are more than 64, or the node has stopped.
    public func setSeeds(_ seeds: [Endpoint]) throws(GoferBrokeError) {
        let list = try Self.checked(seeds)
        // First: who begins a cluster meanwhile gives the core what stands here.
        let (before, isStarted) = self.state.withLock { state in
            defer { state.seeds = list }
            return (state.seeds, state.isStarted)
        }
        do {
            try self.handOnSeeds()
        } catch {
            self.state.withLock { $0.seeds = before }
            throw error
        }
        if isStarted, !list.isEmpty {
            // One that waits for its provider need not any more.
            try self.handle.join()
        }
    }

    static func checked(_ seeds: [Endpoint]) throws(GoferBrokeError) -> [Endpoint] {
        guard seeds.count <= NodeConfiguration.seedCountMax else {
            let reason = "\(seeds.count) seeds were given, but the limit is \(NodeConfiguration.seedCountMax)"
            throw GoferBrokeError(code: .configuration, operation: "set the seeds", reason: reason)
        }
        return seeds
    }

    /// How long a node waits for the provider's first answer before it begins a cluster.
    private static let providerPatience = Duration.seconds(10)

    /// Joins when the provider has answered, and at the latest after ``providerPatience``: a registry that is down keeps nobody down.
    static func joinInTime(_ weakNode: WeakNode) async {
        guard (try? await Task.sleep(for: Self.providerPatience)) != nil else { return }
        guard let node = weakNode.node, node.state.withLock({ $0.awaitsProvider }) else { return }
        node.state.withLock { $0.awaitsProvider = false }
        try? node.joinIfSeeded()
    }

    /// Asks the provider: with growing pauses, up to 30 s, until the node is among others, then each few minutes. Ends with the task.
    ///
    /// The node joins with the first answer, unless it has begun to before.
    static func refreshSeeds(of weakNode: WeakNode, from provider: any SeedProvider) async {
        var pause = Duration.milliseconds(250)
        while !Task.isCancelled {
            do {
                let answer = try await provider.seeds()
                guard let node = weakNode.node else { return }
                let given = answer.compactMap(\.asSeed)
                if given.count < answer.count {
                    let wrong = answer.filter { $0.asSeed == nil }.map(\.description).joined(separator: ",")
                    node.logger.warning("ignoring invalid addresses from the seed provider", metadata: ["seeds": "\(wrong)"])
                }
                // A registry may know of others before it knows their ports: that is no empty answer, which would begin a cluster.
                let isUsable = answer.isEmpty || !given.isEmpty
                let own = node.state.withLock { $0.seeds }
                let all = own + given.filter { !own.contains($0) }
                let tried = Array(all.prefix(NodeConfiguration.seedCountMax))
                if tried.count < all.count {
                    let metadata: Logger.Metadata = ["given": "\(all.count)", "tried": "\(tried.count)"]
                    node.logger.warning("the seed provider returned too many seeds; ignoring the rest", metadata: metadata)
                }
                // Without any the addresses of the data directory are tried.
                if !tried.isEmpty {
                    node.state.withLock { $0.provided = Array(given.prefix(NodeConfiguration.seedCountMax)) }
                    try node.handOnSeeds()
                }
                if isUsable {
                    node.state.withLock { $0.awaitsProvider = false }
                    try node.joinIfSeeded()
                }
            } catch let error as GoferBrokeError where error.code == .closed {
                return
            } catch {
                weakNode.node?.logger.warning("the seed provider failed; retrying", metadata: ["error": "\(error)"])
            }
            // Not held beyond this line: a node that nobody else holds stops.
            guard let isAmongOthers = weakNode.node?.isAmongOthers else { return }
            pause = isAmongOthers ? .seconds(180) : min(pause * 2, .seconds(30))
            guard (try? await Task.sleep(for: pause)) != nil else { return }
        }
    }

    var isAmongOthers: Bool {
        self.state.withLock { $0.isJoined } && self.handle.statistics().membersAlive > 1
    }

    private func isDefaultSeed(_ seed: Endpoint) -> Bool {
        let cluster = self.configuration
        return self.nodeConfiguration.seeds.isEmpty && cluster.seedServers.isEmpty && self.nodeConfiguration.seeds(in: cluster) == [seed]
    }

    func onSeedFailed(_ seed: Endpoint, _ error: GoferBrokeError, mayFound: Bool) {
        let reason = error.reason + (self.isDefaultSeed(seed) ? "; this address is the default when no seed is given" : "")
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
                try? self.handle.setSeeds([])
                try? self.handle.join()
            }
        }
    }
}

extension Endpoint {
    /// What to try of an address that a provider gave; nil: nobody can be there. SRV records say the port themselves.
    fileprivate var asSeed: Endpoint? {
        guard (1...255).contains(self.host.utf8.count) else { return nil }
        guard self.port == 0 else { return self }
        return self.host.utf8.first == UInt8(ascii: "_") ? Endpoint(self.host) : nil
    }
}
