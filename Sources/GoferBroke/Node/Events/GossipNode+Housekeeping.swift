// SPDX-License-Identifier: Apache-2.0
// The work that a real node does once a second: metrics and system facts.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    func doHousekeeping(time: UInt64) {
        self.state.withLock { $0.lastHousekeeping = .now }
        let statistics = self.handle.statistics()
        self.metrics.record(statistics, phi: self.detector.linkedPhis())
        self.tellWork()
        self.metrics.record(self.security)
        self.metrics.recordAdded()
        self.tellFacts(time: time, memberCount: statistics.membersAlive + statistics.membersSuspect)
    }

    private func tellWork() {
        let (statistics, localHealth) = self.detector.work()
        self.metrics.record(statistics, localHealth: localHealth)
        self.handle.reportHealth(statistics, localHealth: localHealth, links: self.detector.linkedReports())
        let paused = self.state.withLock { state in
            defer { state.ownPauseTime = statistics.ownPauseTime }
            return statistics.ownPauseTime - state.ownPauseTime
        }
        if paused >= .seconds(1) {
            self.logger.notice(
                "process was paused; ignoring peers' silence during the pause",
                metadata: ["ms": "\(Int(paused / .milliseconds(1)))"]
            )
        }
        self.carryOut { $0.handle(localHealth: localHealth) }
    }

    private func tellFacts(time: UInt64, memberCount: Int) {
        let (configuration, isSettled) = self.logic.withLock { ($0.cluster.configuration, $0.cluster.isSettled) }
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
                self.logger.debug("cannot publish a host fact", metadata: ["key": "\(key)", "error": "\(error)"])
            }
        }
        for key in due.delete {
            try? self.handle.delete(lane: .system, group: SystemFacts.group, key: key)
        }
    }
}
