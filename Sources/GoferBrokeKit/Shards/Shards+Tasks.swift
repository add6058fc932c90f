// SPDX-License-Identifier: Apache-2.0
// The tasks that follow the members, acquire shards and hand them over.

internal import GoferBroke

extension Shards {
    private static let requestTimeout = Duration.seconds(2)
    private static let requestsInFlightMax = 64
    private static let retryDelays = Duration.milliseconds(20)...Duration.milliseconds(500)

    private var key: RequestKey<[UInt8], [UInt8]> { RequestKey("\(self.options.name).shards") }

    func start() throws(GoferBrokeError) {
        try self.node.serve(self.key) { bytes, sender in self.answer(ShardMessage(bytes), from: sender).bytes }
        self.runtime.beforeLeaving { await self.handOver() }
        self.runtime.spawn { await self.reportMismatches() }
        self.runtime.spawn {
            if await self.waitUntilSynced() {
                self.runtime.spawn { await self.reassignWhenSettled() }
                self.runtime.spawn { await self.acquire() }
                await self.followMembers()
            }
            self.retire()
            self.signals.consumer.finish()
        }
    }

    // MARK: The table

    private func waitUntilSynced() async -> Bool {
        while true {
            do {
                try await self.node.waitUntilSynced()
                return true
            } catch {
                guard error.code != .closed, await self.pause(Self.retryDelays.upperBound) else { return false }
            }
        }
    }

    private func followMembers() async {
        var isFirst = true
        for await live in self.node.liveMembers() {
            let (members, now) = (live.filter(self.options.filter.matches), self.runtime.now)
            let candidates = members.filter { $0.weight > 0 }.map {
                CorePlacement.Candidate(name: $0.name, zone: $0.tags["zone"] ?? "", weight: $0.weight)
            }
            // Routing need not wait for the first settle time.
            let table = isFirst ? self.makeTable(members) : nil
            isFirst = false
            self.withMembers { state in
                if let table { state.table = table }
                guard candidates != state.candidates else { return }
                (state.candidates, state.members) = (candidates, members)
                state.unsettled = (state.unsettled?.first ?? now, now)
            }
            self.signals.settle.raise()
            self.signals.acquire.raise()
        }
    }

    private func reassignWhenSettled() async {
        while await self.signals.settle.wait() {
            while let (first, last) = self.state.withLock({ $0.unsettled }) {
                let remaining = min(last + self.options.settleTime, first + self.options.settleTimeLimit) - self.runtime.now
                if remaining <= .zero {
                    self.reassign()
                } else if await !self.pause(remaining) {
                    return
                }
            }
        }
    }

    private func reassign() {
        let members = self.state.withLock { state in
            state.unsettled = nil
            return state.members
        }
        guard let table = self.makeTable(members) else { return }
        let (name, now) = (self.node.name.utf8, self.runtime.now)
        self.state.withLock { state in
            state.table = table
            for (shard, owners) in table.owners.enumerated() where !state.isRetiring {
                let rank = owners.firstIndex { $0.utf8.elementsEqual(name) }
                state.handoff.ledger.want(rank.map { $0 == 0 ? .primary : .replica } ?? .unowned, of: shard, now: now)
            }
        }
        self.signals.consumer.raise()
        self.signals.acquire.raise()
    }

    /// The settings were checked at the start and the node has checked the names, so only a lack of memory gives nil.
    private func makeTable(_ members: [Member]) -> ShardTable? {
        try? ShardTable(members: members, count: self.options.count, replicas: self.options.replicas)
    }

    // MARK: The handoff

    private func answer(_ request: ShardMessage?, from sender: CallSender) -> ShardMessage {
        let now = self.runtime.now
        let answer = self.withMembers { $0.handoff.answer(request, from: .init(sender.name, sender.generation), now: now) }
        self.signals.mismatch.raise()
        if request?.kind != .ask {
            self.signals.consumer.raise()
            self.signals.acquire.raise()
        }
        return answer
    }

    private func waitForAnotherMember() async {
        _ = await self.runtime.withTimeout(self.options.aloneTime) { () -> Bool? in
            for await live in self.node.liveMembers() where live.count > 1 { return true }
            return nil
        }
    }

    private func acquire() async {
        await self.waitForAnotherMember()
        while await self.signals.acquire.wait() {
            var delay = Self.retryDelays.lowerBound
            while await self.runRound() {
                guard await self.pause(delay) else { return }
                delay = min(delay * 2, Self.retryDelays.upperBound)
            }
        }
    }

    /// Returns false if there was nothing to do.
    private func runRound() async -> Bool {
        let now = self.runtime.now
        guard let round = self.withMembers({ $0.handoff.beginRound(now: now) }) else { return false }
        await self.send(round.requests) { peer, kind, answer in
            self.state.withLock { $0.handoff.record(answer, to: kind, from: peer, in: round) }
        }
        guard !Task.isCancelled else { return false }
        let late = self.withMembers { $0.handoff.endRound(round) }
        if !late.shards.isEmpty {
            self.runtime.report(
                .shardHandoffTimedOut,
                message: "This node started shards that were not released in time, so they may have two owners.",
                detail: "\(late.shards.count) shards of \"\(self.options.name)\" waited for \(Self.list(late.members))",
                advice: "Check that the named members are reachable and release shards promptly, or raise handoffTimeout and LeaveTimeout.",
                quietTime: .seconds(300)
            )
        }
        self.signals.consumer.raise()
        self.signals.mismatch.raise()
        return true
    }

    /// Calls `answered` for each member that answers, with nil if it does not run these shards.
    private func send(
        _ requests: [(peer: ShardHandoff.Peer, message: ShardMessage)],
        answered: @escaping @Sendable (ShardHandoff.Peer, ShardMessage.Kind, ShardMessage?) -> Void
    ) async {
        await withTaskGroup(of: Void.self) { group in
            for (index, (peer, message)) in requests.enumerated() {
                if index >= Self.requestsInFlightMax { await group.next() }
                group.addTask {
                    do throws(GoferBrokeError) {
                        let bytes = try await self.node.request(self.key, message.bytes, to: peer.name, timeout: Self.requestTimeout)
                        answered(peer, message.kind, ShardMessage(bytes).flatMap { $0.kind == .claims ? $0 : nil })
                    } catch {
                        // After any other error the member may hold shards, so the next round asks again.
                        if [.noHandler, .peerTooOld].contains(error.code) { answered(peer, message.kind, nil) }
                    }
                }
            }
        }
    }

    private func handOver() async {
        // Without the tag, the others reassign when they see the leave.
        try? await self.node.setTag("draining", to: "true")
        // Keep serving while the others settle, but leave most of LeaveTimeout for the release.
        if self.state.withLock({ !$0.handoff.ledger.holdsNothing }) { _ = await self.pause(min(self.options.settleTime, .seconds(1))) }
        self.retire()
        while self.state.withLock({ !$0.handoff.ledger.holdsNothing }) {
            guard await self.signals.leave.wait() else { return }
        }
        // The new owners report a time limit if this node leaves without this message.
        let (peers, message) = self.withMembers { ($0.handoff.peers, $0.handoff.message(.retired)) }
        await self.send(peers.map { ($0, message) }) { _, _, _ in }
    }

    private func retire() {
        let now = self.runtime.now
        self.state.withLock { state in
            state.isRetiring = true
            for shard in 0..<self.options.count {
                state.handoff.ledger.want(.unowned, of: shard, now: now)
            }
        }
        self.signals.consumer.raise()
    }

    /// Renews the problem for as long as a member with other settings is alive.
    private func reportMismatches() async {
        while await self.signals.mismatch.wait() {
            while case let mismatches = self.state.withLock({ $0.handoff.mismatches }), !mismatches.isEmpty {
                let own = "count \(self.options.count) and replicas \(self.options.replicas)"
                self.runtime.report(
                    .shardSettingsDiffer,
                    message: "Members use different shard settings, so a key may have two owners or none.",
                    detail: "\"\(self.options.name)\" has \(own) on this node, but \(Self.list(mismatches))",
                    advice: "Use the same count and replicas on all nodes. To change them, start shards with a new name.",
                    quietTime: .seconds(60)
                )
                guard await self.pause(.seconds(30)) else { return }
            }
        }
    }

    /// Runs `body` with the newest members. They are read under the lock, so that an older list never replaces a newer one.
    private func withMembers<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        self.state.withLock { state in
            state.handoff.observe(self.node.members)
            return body(&state)
        }
    }

    /// Returns false if the task was cancelled.
    private func pause(_ duration: Duration) async -> Bool {
        (try? await self.runtime.sleep(for: duration)) != nil
    }

    private static func list(_ items: [String]) -> String {
        items.prefix(5).joined(separator: ", ") + (items.count > 5 ? " and \(items.count - 5) more" : "")
    }
}
