// SPDX-License-Identifier: Apache-2.0
// How the readers of a key share one load or fetch.

import GoferBroke

/// A generic type cannot have a task-local value.
private enum CacheLoader {
    /// Whether the task runs the loader of any cache.
    @TaskLocal static var isRunning = false
}

extension ClusterCache {
    typealias Outcome = CacheFlight.Outcome

    func read(_ key: CacheKey) async -> Outcome {
        let (item, members) = self.state.withLock { state in
            let item = state.item(for: key, now: self.runtime.now)
            state.statistics.reads += 1
            if item != nil { state.statistics.localHits += 1 }
            // A node that is stopping sends other members' new loads to the next owner, so its own go there too.
            let passesOn = state.isDraining && state.flights[key.hash]?.contains { $0.kind == .load } != true
            return (item, passesOn ? state.members.filter { !$0.isSelf } : state.members)
        }
        if let item { return .success(item) }
        let owner = Self.best(of: members, for: key).flatMap { $0.isSelf ? nil : $0 }
        let flight = self.flight(for: key, owner == nil ? .load : .fetch, origin: .reader, owner: owner)
        if CacheLoader.isRunning { flight.progress.withLock { $0.isForLoader = true } }
        let outcome = await self.wait(for: flight)
        if case .failure(let error) = outcome, error.code == .overloaded { self.state.withLock { $0.statistics.refusedReads += 1 } }
        return outcome
    }

    func wait(for flight: CacheFlight) async -> Outcome {
        await flight.outcome.value() ?? .failure(self.error(.cancelled, "the task was cancelled"))
    }

    // MARK: Single flight

    /// The key's flight of this kind. A new one runs in a task of its own, which no reader can cancel. A fetch asks `owner`.
    ///
    /// The flight has already finished if the key is in memory, or if there is no room for a new one.
    func flight(for key: CacheKey, _ kind: CacheFlight.Kind, origin: CacheFlight.Origin, owner: Member? = nil) -> CacheFlight {
        let now = self.runtime.now
        let (flight, isNew) = self.state.withLock { state -> (CacheFlight, Bool) in
            if let item = state.item(for: key, now: now) { return (CacheFlight(key: key, finished: .success(item)), false) }
            // An older flight may predate an invalidation that the reader has forgotten.
            if let running = state.flight(for: key, kind, startedAfter: now - self.options.valueAgeMax) { return (running, false) }
            if let error = self.obstacle(to: kind, origin: origin, in: state) {
                return (CacheFlight(key: key, finished: .failure(error)), false)
            }
            let flight = CacheFlight(key: key, kind: kind, origin: origin, start: now)
            state.begin(flight)
            return (flight, true)
        }
        guard isNew else { return flight }
        self.spawn {
            if let owner { return self.end(flight, with: await self.fetch(flight, from: owner)) }
            if origin != .failedFetch, let outcome = await self.takeFromPreviousOwner(flight) { return self.end(flight, with: outcome) }
            self.end(flight, with: await self.runLoader(flight))
        }
        return flight
    }

    /// Why a new flight cannot start.
    private func obstacle(to kind: CacheFlight.Kind, origin: CacheFlight.Origin, in state: CacheState) -> GoferBrokeError? {
        let limit = self.options.concurrentLoadLimit
        if state.isClosed { return self.stopped }
        if case .member(let usesReserve) = origin {
            if state.isDraining { return self.stopped }
            // The other half is for this node's readers, and for loaders that read other keys and could otherwise wait for each other.
            if !usesReserve, state.memberLoadCount >= limit / 2 { return self.error(.overloaded, "too many loads run for other members") }
        }
        let isFull =
            (kind == .load && state.statistics.runningLoads >= limit) || (origin == .reader && state.statistics.pendingKeys >= limit)
        guard isFull else { return nil }
        return self.error(.overloaded, "\(limit) keys are being loaded or fetched already; try again, or raise concurrentLoadLimit")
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
        flight.finish(with: outcome)
    }

    // MARK: Loading

    private func runLoader(_ flight: CacheFlight) async -> Outcome {
        guard !Task.isCancelled else { return .failure(self.stopped) }
        flight.progress.withLock { ($0.start, $0.isLoaderRunning) = (self.runtime.now, true) }
        let share = 1 - self.options.jitter * Double(self.runtime.random() % 1024) / 1024
        let expiry = self.runtime.now + self.options.timeToLive * share
        let result = NodePromise<Outcome>()
        self.state.withLock { $0.statistics.loads += 1 }
        // The loader has a task of its own, so that the timeout also holds for one that ignores cancellation.
        let task = self.runtime.spawn {
            do {
                let value = try await CacheLoader.$isRunning.withValue(true) { try await self.loader(flight.key.text) }
                result.fulfill(.success(CacheItem(bytes: try value.deltaBytes(), expiry: expiry)))
            } catch {
                // A loader that was cancelled by a stop has not failed, so a remote reader must ask the next owner.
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
