// SPDX-License-Identifier: Apache-2.0
// Periodic work, driven by the detector's ticks: metrics, expired values, join warnings and system facts.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    /// Housekeeping, with the detector's ticks; most of the work is done once a second.
    func onTick(time: UInt64) {
        self.carryOut { $0.settleIfDue(time: time) }
        let isPictureNew = self.state.withLock { state in
            guard let at = state.catchUpAt, ContinuousClock.now >= at else { return false }
            state.catchUpAt = nil
            return true
        }
        if isPictureNew {
            self.catchUp(isAgain: true)
        }
        let isDue = self.state.withLock { state in
            guard time >= state.nextHousekeeping else { return false }
            state.nextHousekeeping = time + 1_000_000
            return true
        }
        guard isDue else { return }
        let statistics = self.handle.statistics()
        self.carryOut { state in
            state.tick(time: time) { self.handle.members().filter { $0.status < .dead }.map(\.name) }
        }
        self.metrics.record(statistics, phi: self.detector.linkedPhis())
        self.tellExpired(time: time)
        self.tellWork()
        self.complainOfJoining()
        self.tellFacts(time: time, memberCount: statistics.membersAlive + statistics.membersSuspect)
    }

    private func tellWork() {
        let (statistics, localHealth) = self.detector.work()
        self.metrics.record(statistics, localHealth: localHealth)
        let (isChanged, paused) = self.state.withLock { state in
            defer { (state.localHealth, state.ownPauseTime) = (localHealth, statistics.ownPauseTime) }
            return (state.localHealth != localHealth, statistics.ownPauseTime - state.ownPauseTime)
        }
        if paused >= .seconds(1) {
            self.logger.notice(
                "this node stood still, and judges nobody for that time",
                metadata: ["ms": "\(Int(paused / .milliseconds(1)))"]
            )
        }
        if isChanged {
            self.logger.debug("local health", metadata: ["value": "\(localHealth)"])
            self.hub.tell(.localHealthChanged(localHealth))
        }
    }

    /// A node that nobody lets in looks healthy from outside.
    private func complainOfJoining() {
        let seeds = self.state.withLock { state -> String? in
            guard state.isStarted, !state.isJoined, ContinuousClock.now >= state.complaintAt else { return nil }
            state.complaintPause = min(state.complaintPause * 2, .seconds(3_600))
            state.complaintAt = ContinuousClock.now + state.complaintPause
            return state.seeds.map(\.description).joined(separator: ",")
        }
        guard let seeds else { return }
        self.logger.warning("still not part of a cluster: no seed has answered", metadata: ["seeds": "\(seeds)"])
    }

    private func tellFacts(time: UInt64, memberCount: Int) {
        let (configuration, isSettled) = self.clusterState.withLock { ($0.configuration, $0.isSettled) }
        guard isSettled else { return }
        let due = self.state.withLock { state in
            state.facts.due(
                time: time,
                configuration: configuration,
                isOff: self.nodeConfiguration.areSystemFactsOff,
                memberCount: memberCount,
                read: HostFacts.read
            )
        }
        guard let due else { return }
        for (key, fact) in due.set {
            do {
                try self.handle.set(
                    lane: .system,
                    group: SystemFacts.group,
                    key: key,
                    type: fact.type,
                    bytes: fact.bytes,
                    timeToLive: 0
                )
            } catch {
                self.state.withLock { $0.facts.couldNotTell(key) }
                self.logger.debug("can't tell a fact of this machine", metadata: ["key": "\(key)", "error": "\(error)"])
            }
        }
        for key in due.delete {
            try? self.handle.delete(lane: .system, group: SystemFacts.group, key: key)
        }
    }
}
