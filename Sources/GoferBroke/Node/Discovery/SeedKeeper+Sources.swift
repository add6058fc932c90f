// SPDX-License-Identifier: Apache-2.0
// Follows a node's seed files and seed commands, and gives their addresses to the core.

internal import GoferBrokeConfiguration
internal import Logging

extension SeedKeeper {
    /// What is known about one seed source.
    struct Discovery {
        let source: SeedSource
        /// The last good list.
        var addresses: [Endpoint] = []
        var wasTried = false
        var failure: DiscoveryFailure?
        var task: Task<Void, Never>?
    }

    func setSeedSources(_ sources: [SeedSource]) throws(GoferBrokeError) {
        var node = NodeConfiguration()
        node.seedSources = sources
        do {
            try node.validate()
        } catch {
            throw GoferBrokeError(error, operation: "set the seed sources")
        }
        guard !self.lifetime.hasStopped else { throw .closed("set the seed sources") }
        let removed = self.state.withLock { state in
            let before = state.discoveries
            state.discoveries = Self.discoveries(for: sources, keeping: before)
            return before.filter { !sources.contains($0.source) }
        }
        for discovery in removed {
            discovery.task?.cancel()
            self.handle.setProblem(.discoveryFailed, subject: discovery.source.description, detail: nil)
        }
        self.lifetime.dropCancelledTasks()
        guard self.lifetime.isStarted else { return }
        self.startDiscovery()
        if !removed.isEmpty {
            try self.handOnSeeds()
            try self.joinIfSeeded()
        }
    }

    static func discoveries(for sources: [SeedSource], keeping known: [Discovery] = []) -> [Discovery] {
        var seen = Set<SeedSource>()
        return sources.filter { seen.insert($0).inserted }.map { source in known.first { $0.source == source } ?? Discovery(source: source)
        }
    }

    /// Starts a task for each source that has none, so that a slow command delays no other source.
    func startDiscovery() {
        let keeper = Weak(keeper: self)
        let tasks = self.state.withLock { state in
            state.discoveries.indices.filter { state.discoveries[$0].task == nil }.map { index in
                let task = Task { [source = state.discoveries[index].source] in await Self.follow(source, for: keeper) }
                state.discoveries[index].task = task
                return task
            }
        }
        for task in tasks {
            self.lifetime.keep(task)
        }
    }

    /// Gives the core the node's seeds, followed by those of the provider and the sources, up to the limit.
    func handOnSeeds(_ change: NodeHandle.SeedChange = .refresh) throws(GoferBrokeError) {
        try self.handingOnSeeds.withLock { _ throws(GoferBrokeError) in
            let seeds = self.state.withLock { state -> [Endpoint]? in
                // Founding needs an empty list, and the seeds are handed on again afterwards.
                guard !state.isFoundingCluster else { return nil }
                var seen = Set(state.seeds)
                let found = (state.provided + state.discoveries.flatMap(\.addresses)).filter { seen.insert($0).inserted }
                return state.seeds + found
            }
            if let seeds { try self.handle.setSeeds(Array(seeds.prefix(NodeConfiguration.seedCountMax)), change) }
        }
    }

    /// Joins, unless the node still needs an address from its sources. Joining without seeds would start a new cluster.
    func joinIfSeeded() throws(GoferBrokeError) {
        let isReady = self.state.withLock { state in
            if state.discoveries.isEmpty || !state.seeds.isEmpty || !state.provided.isEmpty { return true }
            if state.discoveries.contains(where: { !$0.addresses.isEmpty }) { return true }
            return self.nodeConfiguration.isSeed && !state.awaitsProvider && state.discoveries.allSatisfy(\.wasTried)
        }
        guard isReady else { return }
        // Another source may have stored its addresses and not handed them on yet.
        if self.state.withLock({ $0.discoveries.contains { !$0.addresses.isEmpty } }) { try self.handOnSeeds() }
        try self.handle.join()
    }

    /// Reads a file every second. Runs a command with pauses that grow to 30 s while the node is alone, and every 5 minutes otherwise.
    private static func follow(_ source: SeedSource, for weakKeeper: Weak) async {
        var pause = Duration.seconds(1)
        while !Task.isCancelled {
            let result: Result<[Endpoint], DiscoveryFailure>
            do throws(DiscoveryFailure) {
                result = .success(try await source.addresses())
            } catch {
                result = .failure(error)
            }
            guard !Task.isCancelled else { return }
            weakKeeper.keeper?.take(result, from: source)
            let latest = ContinuousClock.now + .seconds(300)
            repeat {
                guard (try? await Task.sleep(for: pause)) != nil else { return }
                if source.isCommand { pause = min(pause * 2, .seconds(30)) }
            } while source.isCommand && ContinuousClock.now < latest && weakKeeper.keeper?.isAmongOthers == true
        }
    }

    private func take(_ result: Result<[Endpoint], DiscoveryFailure>, from source: SeedSource) {
        let change = self.state.withLock { state -> (before: Discovery, after: Discovery)? in
            guard let index = state.discoveries.firstIndex(where: { $0.source == source }) else { return nil }
            let before = state.discoveries[index]
            state.discoveries[index].wasTried = true
            switch result {
            case .success(let addresses):
                state.discoveries[index].addresses = addresses
                state.discoveries[index].failure = nil
            case .failure(let failure):
                state.discoveries[index].failure = failure
            }
            return (before, state.discoveries[index])
        }
        guard let (before, after) = change else { return }
        let detail = after.failure.map { "\(source.label): \($0.reason)" }
        self.handle.setProblem(.discoveryFailed, subject: source.description, detail: detail)
        if let detail, self.state.withLock({ $0.discoveries.allSatisfy(\.addresses.isEmpty) }) {
            self.handle.noteJoining(failure: detail)
        }
        if after.addresses != before.addresses {
            self.logger.info("discovered seeds", metadata: ["source": "\(source.label)", "count": "\(after.addresses.count)"])
        }
        // An error means that the node is closing.
        if after.addresses != before.addresses || !before.wasTried { try? self.joinIfSeeded() }
        // A restarted node can still find its cluster through the addresses in its data directory.
        if after.failure != nil { try? self.handle.joinStored() }
    }
}
