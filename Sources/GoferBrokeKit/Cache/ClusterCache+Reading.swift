// SPDX-License-Identifier: Apache-2.0
// How a cache finds a value: in memory, at the owner, at the previous owner, or with the loader.

import GoferBroke

extension ClusterCache {
    typealias Outcome = CacheFlight.Outcome

    private enum Lookup {
        case done(Outcome)
        case running(CacheFlight)
        case new(CacheFlight)
    }

    private var stopped: GoferBrokeError { self.error(.closed, "the node has stopped") }

    func read(_ key: CacheKey) async -> Outcome {
        let (item, members) = self.state.withLock { state in
            let item = state.item(for: key, now: self.runtime.now)
            state.statistics.reads += 1
            if item != nil { state.statistics.localHits += 1 }
            return (item, state.members)
        }
        if let item { return .success(item) }
        guard let owner = Self.best(of: members, for: key), !owner.isSelf else { return await self.load(key, asksPreviousOwner: true) }
        return await self.share(key, .fetch) { await self.fetch(key, from: owner.name) }
    }

    /// The request is never forwarded, even if this node takes another member for the owner.
    func answerAsOwner(_ key: CacheKey, wait: Duration) async throws(GoferBrokeError) -> CacheMessage {
        var outcome = self.state.withLock { $0.item(for: key, now: self.runtime.now) }.map(Outcome.success)
        if outcome == nil { outcome = await self.runtime.withTimeout(wait) { await self.load(key, asksPreviousOwner: true) } }
        switch outcome {
        case nil:
            return .nothing
        case .success(let item):
            return .value(item.bytes, remaining: item.expiry - self.runtime.now)
        case .failure(let error):
            guard error.code == .handlerFailed || error.code == .timedOut else { throw error }
            return .failure(reason: error.reason, isTimeout: error.code == .timedOut)
        }
    }

    // MARK: Single flight

    /// Joins the key's flight of this kind, or starts `work` in a task of its own, which no reader can cancel.
    private func share(_ key: CacheKey, _ kind: CacheFlight.Kind, work: @escaping @Sendable () async -> Outcome) async -> Outcome {
        let flight: CacheFlight
        switch self.lookUp(key, kind) {
        case .done(let outcome):
            return outcome
        case .running(let running):
            flight = running
        case .new(let new):
            flight = new
            self.runtime.spawn { self.end(new, with: await work()) }
        }
        return await flight.outcome.value() ?? .failure(self.error(.cancelled, "the task was cancelled"))
    }

    private func lookUp(_ key: CacheKey, _ kind: CacheFlight.Kind) -> Lookup {
        let now = self.runtime.now
        return self.state.withLock { state in
            if let item = state.item(for: key, now: now) { return .done(.success(item)) }
            // A flight that is older than the time to live may predate an invalidation that the reader has forgotten.
            let running = state.flights[key.hash]?.last { $0.key == key && $0.kind == kind && now - $0.start < self.options.timeToLive }
            if let running { return .running(running) }
            guard state.runningFlights < self.options.concurrentLoadLimit else {
                let reason = "\(state.runningFlights) loads and fetches are running; try again, or raise concurrentLoadLimit"
                return .done(.failure(self.error(.overloaded, reason)))
            }
            let flight = CacheFlight(key: key, kind: kind, start: now)
            state.flights[key.hash, default: []].append(flight)
            state.runningFlights += 1
            return .new(flight)
        }
    }

    private func end(_ flight: CacheFlight, with outcome: Outcome) {
        // One fetched value in ten is copied, so the keys that are read most are soon local.
        let isHot = flight.kind == .fetch && self.runtime.random() % 10 == 0
        let now = self.runtime.now
        self.state.withLock { state in
            guard state.end(flight), case .success(let item) = outcome, now < item.expiry else { return }
            if flight.kind == .load {
                state.main.insert(item, for: flight.key)
            } else if isHot, state.main.item(for: flight.key, now: now) == nil {
                state.hot.insert(item, for: flight.key)
            }
        }
        flight.outcome.fulfill(outcome)
    }

    // MARK: Asking other members

    private static func best(of members: [Member], for key: CacheKey) -> Member? {
        let text = key.text
        return members.map { (member: $0, score: $0.score(for: text)) }.max { $0.score < $1.score }?.member
    }

    private func fetch(_ key: CacheKey, from owner: String) async -> Outcome {
        let deadline = self.runtime.now + self.options.loadTimeout + self.options.ownerTimeout
        asking: while self.runtime.now < deadline {
            let start = self.runtime.now
            let requirements = self.state.withLock { $0.log.requirements(for: key.hash, now: start) }
            // The owner reports a slow load in time, so that the reader does not take it for silence.
            let request = CacheMessage.get(key, requirements: requirements, wait: self.options.ownerTimeout / 2)
            switch try? await self.send(request, to: owner, timeout: self.options.ownerTimeout) {
            case .value(let bytes, let remaining):
                guard let item = self.copy(bytes, remaining: remaining, askedAt: start) else { break asking }
                self.state.withLock { $0.statistics.fetches += 1 }
                return .success(item)
            case .failure(let reason, let isTimeout):
                return .failure(self.error(isTimeout ? .timedOut : .handlerFailed, reason))
            case .nothing:
                continue
            default:
                break asking
            }
        }
        guard !Task.isCancelled else { return .failure(self.stopped) }
        self.state.withLock { $0.statistics.ownerFailures += 1 }
        let outcome = await self.load(key, asksPreviousOwner: false)
        return Task.isCancelled ? .failure(self.stopped) : outcome
    }

    /// Asks the member that would own the key without this node and without any draining.
    private func takeFromPreviousOwner(_ key: CacheKey) async -> CacheItem? {
        let start = self.runtime.now
        let (members, changed, requirements) = self.state.withLock {
            ($0.members, $0.membersChanged, $0.log.requirements(for: key.hash, now: start))
        }
        guard start - changed < self.options.timeToLive else { return nil }
        var others = members.filter { !$0.isSelf }
        for index in others.indices {
            others[index].tags["draining"] = nil
        }
        let request = CacheMessage.peek(key, requirements: requirements)
        guard
            let previous = Self.best(of: others, for: key),
            case .value(let bytes, let remaining) = try? await self.send(
                request,
                to: previous.name,
                timeout: self.options.previousOwnerTimeout
            ),
            let item = self.copy(bytes, remaining: remaining, askedAt: start)
        else { return nil }
        self.state.withLock { $0.statistics.handovers += 1 }
        return item
    }

    /// The remaining time counts from the request, so that a copy never outlives its original.
    private func copy(_ bytes: [UInt8], remaining: Duration, askedAt start: Duration) -> CacheItem? {
        Value(deltaBytes: bytes) == nil ? nil : CacheItem(bytes: bytes, expiry: start + min(remaining, self.options.timeToLive))
    }

    // MARK: Loading

    private func load(_ key: CacheKey, asksPreviousOwner: Bool) async -> Outcome {
        await self.share(key, .load) {
            if asksPreviousOwner, let item = await self.takeFromPreviousOwner(key) { return .success(item) }
            return await self.runLoader(key)
        }
    }

    private func runLoader(_ key: CacheKey) async -> Outcome {
        let share = 1 - self.options.jitter * Double(self.runtime.random() % 1024) / 1024
        let expiry = self.runtime.now + self.options.timeToLive * share
        let result = NodePromise<Outcome>()
        self.state.withLock { $0.statistics.loads += 1 }
        // The loader has a task of its own, so that the timeout also holds for one that ignores cancellation.
        let task = self.runtime.spawn {
            do {
                result.fulfill(.success(CacheItem(bytes: try await self.loader(key.text).deltaBytes(), expiry: expiry)))
            } catch {
                // A loader that was cancelled by a stop has not failed, so a remote reader must load the key itself.
                guard !Task.isCancelled else { return result.fulfill(.failure(self.stopped)) }
                let description = String(decoding: "\(error)".utf8.prefix(512), as: UTF8.self)
                result.fulfill(.failure(self.error(.handlerFailed, "the loader failed on \(self.node.name): \(description)")))
            }
        }
        let outcome = await self.runtime.withTimeout(self.options.loadTimeout) { await result.value() }
        if case .success(let item) = outcome { return .success(item) }
        task.cancel()
        guard !Task.isCancelled else { return .failure(self.stopped) }
        self.state.withLock { $0.statistics.failedLoads += 1 }
        let reason = "the loader on \(self.node.name) took longer than loadTimeout (\(self.options.loadTimeout))"
        return outcome ?? .failure(self.error(.timedOut, reason))
    }
}
