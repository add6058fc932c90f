// SPDX-License-Identifier: Apache-2.0
// How invalidations reach every member of a cache.
//
// The invalidating node sends each one in a query. Each member also gossips one delta, the digest of its log, and pulls from members
// whose digest differs. That reaches joiners and healed partitions without the invalidating node.

import GoferBroke

extension ClusterCache {
    func spreadInvalidation(of key: CacheKey, timeout: Duration) async throws(GoferBrokeError) -> [String] {
        let update = self.state.withLock { state in
            state.drop(key.hash)
            return state.log.invalidate(key.hash, now: self.runtime.now)
        }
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

    /// Returns once this node knows the invalidations in `vector`, which `member` knows.
    func learn(_ vector: InvalidationLog.Vector, from member: String) async throws(GoferBrokeError) {
        // A pull that is already running may have been answered before the member knew them, so a second one can be needed.
        for attempt in 0...2 {
            if self.state.withLock({ $0.log.knows(vector) }) { return }
            guard attempt < 2, await self.pull(from: member).value() == true else { break }
        }
        throw GoferBrokeError(code: .unreachable, operation: "serve \(self.label)", reason: "cannot get the invalidations of \(member)")
    }

    /// Runs until the node stops.
    func maintain() async {
        var (hasTag, published): (Bool, UInt64?) = (false, nil)
        repeat {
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

    private var digestKey: DeltaKey<UInt64> { DeltaKey(group: DeltaLabel(self.label), key: "invalidations") }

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
    private func pull(from member: String, digest: Delta? = nil) -> NodePromise<Bool> {
        let (name, promise) = (Array(member.utf8), NodePromise<Bool>())
        let running = self.state.withLock { state -> NodePromise<Bool>? in
            if let running = state.pulls[name] { return running }
            state.pulls[name] = promise
            return nil
        }
        if let running { return running }
        self.runtime.spawn {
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

    private func reportOverflow() {
        self.runtime.report(
            Problem.Code(rawValue: "cache_invalidation_limit"),
            message: "A cache has more invalidations than it can remember, so a member that misses one empties its cache.",
            detail: "\(self.label): the limits are \(self.options.invalidationLimit) keys and \(InvalidationLog.originCountMax) processes",
            advice: "Raise invalidationLimit, shorten timeToLive, or invalidate fewer keys from fewer processes.",
            quietTime: self.options.timeToLive
        )
    }

    private func reportUnpublished(_ error: GoferBrokeError) {
        self.runtime.report(
            Problem.Code(rawValue: "cache_not_published"),
            message: "A cache cannot publish its tag or its digest, so invalidations may arrive late or not at all.",
            detail: "\(self.label): \(error)",
            advice: "Delete a tag or a key of this node. The cache needs one of each.",
            quietTime: .seconds(5)
        )
    }
}
