// SPDX-License-Identifier: Apache-2.0
// The work that a real node does once a second: the detector's figures and system facts.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

/// No other lock is taken inside its lock.
final class Housekeeping: Sendable {
    private struct State {
        /// As it was last reported.
        var ownPauseTime = Duration.zero
        var facts = SystemFacts()
        var lastHousekeeping = ContinuousClock.now
    }

    private let state = Mutex(State())
    private let handle: NodeHandle
    private let detector: DetectorBox
    private let logger: Logger
    private let areSystemFactsOff: Bool

    init(handle: NodeHandle, detector: DetectorBox, logger: Logger, areSystemFactsOff: Bool) {
        self.handle = handle
        self.detector = detector
        self.logger = logger
        self.areSystemFactsOff = areSystemFactsOff
    }

    var timeSinceLastRun: Duration { self.state.withLock { $0.lastHousekeeping.duration(to: .now) } }

    func settingsChanged() {
        self.state.withLock { $0.facts.settingsChanged() }
    }

    /// Gives the detector's figures to the core, and returns its local health.
    func reportDetector() -> Int {
        self.state.withLock { $0.lastHousekeeping = .now }
        let (statistics, localHealth) = self.detector.work()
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
        return localHealth
    }

    func tellFacts(time: UInt64, configuration: ClusterConfiguration) {
        let statistics = self.handle.statistics()
        let due = self.state.withLock { state in
            state.facts.due(
                time: time,
                configuration: configuration,
                isOff: self.areSystemFactsOff,
                memberCount: statistics.membersAlive + statistics.membersSuspect,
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
