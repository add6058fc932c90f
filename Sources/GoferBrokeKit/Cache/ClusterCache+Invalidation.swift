// SPDX-License-Identifier: Apache-2.0
// How invalidations reach every member of a cache.
//
// The invalidating node sends each one in a query. Each member also gossips one delta, the digest of its log, and pulls from members
// whose digest differs. That reaches joiners and healed partitions without the invalidating node.

import GoferBroke

extension ClusterCache {
    private static var waitingInvalidationsMax: Int { 10_000 }

    func spreadInvalidation(of key: CacheKey, timeout: Duration) async throws(GoferBrokeError) -> [String] {
        let update = self.state.withLock { state in
            state.drop(key.hash)
            return state.log.invalidate(key.hash, now: self.runtime.now)
        }
        let start = self.runtime.now
        let slots = try await self.waitForTurnToInvalidate(timeout: timeout)
        defer { self.budget.release(slots) }
        // A timeout that is not positive reaches the query unchanged, which refuses it.
        let timeout = max(timeout - (self.runtime.now - start), min(timeout, .milliseconds(1)))
        let payload = CacheMessage.updates([update]).encoded(now: self.runtime.now)
        var (confirmed, missing) = ([self.node.name], [String]())
        for try await answer in try self.node.query(self.requestKey, payload, to: .tag(self.label, Self.tagValue), timeout: timeout) {
            guard !answer.member.utf8.elementsEqual(self.node.name.utf8) else { continue }
            switch answer.result {
            case .success: confirmed.append(answer.member)
            case .failure(let error) where error.code == .memberDied || error.code == .noHandler: break
            case .failure(let error): missing.append("\(answer.member) (\(error.code))")
            }
        }
        guard missing.isEmpty else {
            let names = missing.sorted().prefix(10).joined(separator: ", ")
            let reason = "\(missing.count) live members did not confirm and may use the old value until it reaches them: \(names)"
            throw self.error(.notVisible, reason, verb: "invalidate")
        }
        return confirmed.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    private func waitForTurnToInvalidate(timeout: Duration) async throws(GoferBrokeError) -> CacheBudget.Slots {
        let (waiting, memberCount) = self.state.withLock { state in
            state.waitingInvalidationCount += 1
            return (state.waitingInvalidationCount, state.members.count)
        }
        defer { self.state.withLock { $0.waitingInvalidationCount -= 1 } }
        guard waiting <= Self.waitingInvalidationsMax else {
            let reason = "\(Self.waitingInvalidationsMax) invalidations are waiting to be sent; invalidate fewer keys at once"
            throw self.error(.overloaded, reason, verb: "invalidate")
        }
        // Each query goes to every member, so all queries use one share.
        let (share, patience) = (CacheBudget.share(among: memberCount), min(timeout, .seconds(86_400)))
        if let slots = await self.budget.take(.invalidating, for: "", share: share, within: patience) { return slots }
        guard !Task.isCancelled else { throw self.error(.cancelled, "the task was cancelled", verb: "invalidate") }
        let reason =
            "earlier invalidations were not confirmed within \(timeout), so members may use the old value until this one reaches them"
        throw self.error(.notVisible, reason, verb: "invalidate")
    }

    /// Returns once this node knows the invalidations in `vector`, which `member` knows.
    func learn(_ vector: InvalidationLog.Vector, from member: String) async throws(GoferBrokeError) {
        // A pull that is already running may have been answered before the member knew them, so a second one can be needed.
        for attempt in 0...2 {
            if self.state.withLock({ $0.log.knows(vector) }) { return }
            guard attempt < 2, await self.pull(from: member).value() == true else { break }
        }
        throw GoferBrokeError(code: .unreachable, operation: "serve \(self.label)", reason: "cannot get the invalidations of \(member)")
    }

    /// Runs until the cache stops.
    func maintain() async {
        var (hasTag, published): (Bool, UInt64?) = (false, nil)
        var reportedRefusals = 0
        repeat {
            let (now, refusals) = (self.runtime.now, self.state.withLock { $0.statistics.refusedReads })
            if refusals > reportedRefusals { self.reportRefusedReads(refusals - reportedRefusals) }
            reportedRefusals = refusals
            self.state.withLock { $0.claims = $0.claims.filter { now < $0.value.expiry } }
            let (digest, hasOverflowed) = self.state.withLock { state in
                state.log.expire(now: self.runtime.now, freshOrigin: self.runtime.random)
                defer { state.log.hasOverflowed = false }
                return (state.log.digest, state.log.hasOverflowed)
            }
            if hasOverflowed { self.reportOverflow() }
            do throws(GoferBrokeError) {
                if !hasTag { try await self.node.setTag(self.label, to: Self.tagValue) }
                hasTag = true
                if digest != published { try await self.node.set(self.digestKey, to: digest) }
                published = digest
            } catch {
                if error.code != .closed, error.code != .cancelled { self.reportUnpublished(error) }
            }
            self.pullFromMembers(differingFrom: digest)
        } while (try? await self.runtime.sleep(for: .seconds(1))) != nil
    }

    var digestKey: DeltaKey<UInt64> { DeltaKey(group: DeltaLabel(self.label), key: "invalidations") }

    /// Pulls from at most three members, chosen at random so that one that does not answer cannot block the others.
    private func pullFromMembers(differingFrom digest: UInt64) {
        let (members, pulled) = self.state.withLock { ($0.members, $0.pulledDigests) }
        let key = self.digestKey
        var differing: [(name: String, delta: Delta)] = members.compactMap { member in
            guard
                !member.isSelf, let delta = self.node.delta(group: key.group, key: key.key, from: member.name, lane: .user),
                let theirs = delta.value(as: UInt64.self), theirs != 0, theirs != digest, delta != pulled[Array(member.name.utf8)]
            else { return nil }
            return (member.name, delta)
        }
        if !pulled.isEmpty {
            let names = Set(members.map { Array($0.name.utf8) })
            self.state.withLock { $0.pulledDigests = $0.pulledDigests.filter { names.contains($0.key) } }
        }
        for _ in 0..<min(3, differing.count) {
            let (name, delta) = differing.remove(at: Int(self.runtime.random() % UInt64(differing.count)))
            self.pull(from: name, digest: delta)
        }
    }

    /// Starts a pull unless one from this member is running. The promise says whether it succeeded.
    @discardableResult
    func pull(from member: String, digest: Delta? = nil) -> NodePromise<Bool> {
        let (name, promise) = (Array(member.utf8), NodePromise<Bool>())
        let running = self.state.withLock { state -> NodePromise<Bool>? in
            if let running = state.pulls[name] { return running }
            state.pulls[name] = promise
            return nil
        }
        if let running { return running }
        self.spawn {
            let updates = await self.requestUpdates(from: member)
            let isComplete = self.state.withLock { state in
                state.pulls[name] = nil
                guard let updates, state.apply(updates, now: self.runtime.now) else { return false }
                if let digest { state.pulledDigests[name] = digest }
                return true
            }
            promise.fulfill(isComplete)
        }
        return promise
    }

    private func requestUpdates(from member: String) async -> [InvalidationLog.Update]? {
        guard let slots = await self.budget.take(.pulling, for: member, share: 4, within: nil) else { return nil }
        defer { self.budget.release(slots) }
        for floorsOnly in [false, true] {
            let request = CacheMessage.pull(self.state.withLock { $0.log.vector }, floorsOnly: floorsOnly)
            do {
                guard case .updates(let updates) = try await self.send(request, to: member, timeout: .seconds(5)) else { return nil }
                return updates
            } catch {
                // The keys may not fit into one answer. The floors alone are much smaller.
                guard [.valueSize, .handlerFailed, .answerLost].contains(error.code) else { return nil }
            }
        }
        return nil
    }
}
