// SPDX-License-Identifier: Apache-2.0
// The checks of instances: when probes run, what their results mean, and the removal after a long failure.

internal import GoferBrokeConfiguration

struct CheckState: Sendable {
    /// In the catalog. Several probes may share one.
    let id: String
    let check: ServiceRegistration.Check
    /// When its TTL began.
    var renewedAt: Duration
    var streak = CheckStreak(failures: 1, successes: 1)
    /// The latest result that the thresholds let count. The catalog has only the first output, because later ones would cause gossip.
    var result: HealthReport?
    /// Of the last result that this state has given to the catalog, which decides whether that changes the instance.
    var wasPublishedAsTimedOut: Bool?
    /// Whether a failure since its last pass was no timeout. Later timeouts then count as errors.
    var hasHadError = false
    /// Whether its latest run in this process did not fail.
    var isVerified = false
    /// Nil unless it fails and has a time limit for that.
    var removesAt: Duration?
}

/// The checks of a registered instance, or of an announced one that has some.
struct CheckedInstance: Sendable {
    enum Probing: Hashable {
        case due
        case running(UInt64)
        /// A drained instance is not checked, because its server is expected to be down.
        case paused
    }

    let complete: ServiceRegistration
    /// One for each check of `complete`.
    var checks: [CheckState]
    var probing = Probing.due

    init(_ complete: ServiceRegistration, now: Duration) {
        self.complete = complete
        self.checks = zip(complete.checkIDs, complete.checks).map { CheckState(id: $0, check: $1, renewedAt: now) }
    }
}

extension InstanceLogic {
    /// The catalog ends a TTL by itself, so the logic looks a little later.
    private static let expiryMargin = Duration.milliseconds(20)
    /// Well below the catalog's longest TTL of 49 days.
    private static let longRenewalPause = Duration.seconds(86_400)
    private static let worstFirst: [ServiceInstance.Health] = [.failing, .starting, .warning, .healthy]

    /// After a drain, an instance must pass its checks again.
    mutating func followDrain(of id: InstanceID) {
        guard let entry = self.checked[id] else { return }
        switch (entry.probing, self.pausesChecks(of: id, service: entry.complete.service)) {
        case (.running, false), (.paused, true):
            break
        case (.due, false):
            self.startProbes(of: id)
        case (.paused, false):
            self.resetChecks(of: entry)
            self.startProbes(of: id)
        case (.due, true), (.running, true):
            self.resetChecks(of: entry)
            self.checked[id]?.probing = .paused
            self.effects.probes.append((id, []))
        }
    }

    /// This also begins their start-up grace.
    private mutating func resetChecks(of entry: CheckedInstance) {
        let id = InstanceID(entry.complete.id)
        for (index, state) in entry.checks.enumerated() {
            self.checked[id]?.checks[index] = CheckState(id: state.id, check: state.check, renewedAt: self.now)
            self.attempt(on: id) { logic throws(GoferBrokeError) in try logic.publish(HealthReport(.starting), of: id, check: state.id) }
        }
    }

    mutating func startProbes(of id: InstanceID) {
        guard var entry = self.checked[id] else { return }
        self.lastProbeRun += 1
        entry.probing = .running(self.lastProbeRun)
        var probes: [Probe] = []
        for (index, state) in entry.checks.enumerated() where state.check.timeToLive == nil {
            let settings = self.configured.settings.applying(state.check)
            entry.checks[index].streak = CheckStreak(failures: settings.failures, successes: settings.successes)
            let key = Probe.Key(id: id, run: self.lastProbeRun, index: index)
            let announced = self.held[id]?.published?.checks[index]
            probes.append(Probe(key: key, check: state.check, instance: entry.complete, settings: settings, announced: announced))
        }
        self.checked[id] = entry
        self.effects.probes.append((id, probes))
    }

    mutating func stopChecks(of id: InstanceID) {
        if self.checked.removeValue(forKey: id) != nil { self.effects.probes.append((id, [])) }
    }

    // MARK: Results

    func publish(_ report: HealthReport, of id: InstanceID, check: String?) throws(GoferBrokeError) {
        try self.catalog.apply(
            .report(id: id.text, check: check, health: report.health, output: report.output, isTimedOut: report.isTimedOut)
        )
    }

    mutating func record(_ result: HealthReport, of probe: Probe.Key) {
        guard self.phase == .running, var entry = self.checked[probe.id], entry.probing == .running(probe.run) else { return }
        var result = result
        result.isTimedOut = result.isTimedOut && !entry.checks[probe.index].hasHadError
        entry.checks[probe.index].hasHadError = result.health == .failing && !result.isTimedOut
        let isDecisive = entry.checks[probe.index].streak.add(result.health)
        entry.checks[probe.index].isVerified = result.health.isOffered
        if isDecisive { entry.checks[probe.index].result = result }
        self.checked[probe.id] = entry

        let checkID = entry.checks[probe.index].id
        guard isDecisive, let listed = self.listed[probe.id]?.checks.first(where: { $0.id == checkID }) else { return }
        let results = entry.checks.filter { $0.id == checkID }.map { $0.result ?? HealthReport(listed.health) }
        let timeoutsLast = results.filter { !$0.isTimedOut } + results.filter(\.isTimedOut)
        let worst = Self.worstFirst.compactMap { health in timeoutsLast.first { $0.health == health } }.first ?? result
        let isOtherFailure = worst.health == .failing && worst.isTimedOut != entry.checks[probe.index].wasPublishedAsTimedOut
        guard worst.health != listed.health || isOtherFailure else { return }
        // After an error, the next result tries again.
        self.attempt(on: probe.id) { logic throws(GoferBrokeError) in
            try logic.publish(worst, of: probe.id, check: checkID)
            for (index, state) in entry.checks.enumerated() where state.id == checkID {
                logic.checked[probe.id]?.checks[index].wasPublishedAsTimedOut = worst.isTimedOut
            }
        }
        self.observe(probe.id)
    }

    /// Reports health for the named TTL check, or for all TTL checks. A report cannot override the result of a health probe.
    mutating func report(_ given: HealthReport, of id: InstanceID, check: String?, from requester: InstanceRequester)
        throws(GoferBrokeError)
    {
        try requester.require(.report, over: self.owner(of: id), id: id)
        guard let entry = self.checked[id] else { throw .refusal(.notFound, id, "this node has no instance with that id") }
        let chosen = entry.checks.enumerated().filter { $1.check.timeToLive != nil && (check == nil || check == $1.id) }
        guard !chosen.isEmpty else { throw .refusal(.notFound, id, "it has no such TTL check") }
        var report = given
        // During a drain, a pass may come from the process that is about to be replaced.
        if entry.probing == .paused, report.health.isOffered { report.health = .starting }
        try self.publish(report, of: id, check: check)
        for (index, _) in chosen { self.checked[id]?.checks[index].renewedAt = self.now }
        self.observe(id)
    }

    /// The probe whose state the instance has, if it fails or warns.
    private func decisiveProbe(of instance: ServiceInstance) -> CheckState? {
        guard instance.health == .failing || instance.health == .warning else { return nil }
        let listed = instance.checks.first { $0.health == instance.health }
        let probes = self.checked[instance.key]?.checks.filter { $0.id == listed?.id && $0.check.timeToLive == nil }
        return probes?.first { $0.result?.health == instance.health } ?? probes?.first
    }

    func withLatestOutput(_ given: ServiceInstance) -> ServiceInstance {
        var instance = given
        if let result = self.decisiveProbe(of: given)?.result, result.health == given.health { instance.output = result.output }
        return instance
    }

    func loggedCause(of instance: ServiceInstance) -> String? {
        guard let probe = self.decisiveProbe(of: instance) else { return instance.output }
        return probe.result?.cause
    }

    /// The instances with a probe that has not run in this process, or failed its latest run. They may be offered all the same.
    package func unverified(of service: String?) throws(GoferBrokeError) -> [ServiceInstance] {
        try self.instances(of: service).filter { instance in
            self.checked[instance.key]?.checks.contains { $0.check.timeToLive == nil && !$0.isVerified } == true
        }
    }

    // MARK: Time limits

    mutating func followChecks(of instance: ServiceInstance) {
        let id = instance.key
        guard let entry = self.checked[id], entry.probing != .paused else { return }
        for (index, state) in entry.checks.enumerated() {
            let isFailing = instance.checks.first { $0.id == state.id }?.health == .failing
            var deadline: Duration?
            if isFailing, let limit = state.check.removalMilliseconds {
                deadline = state.removesAt ?? self.now + .milliseconds(limit)
            } else if !isFailing, let timeToLive = state.check.longTimeToLive {
                deadline = min(state.renewedAt + timeToLive, self.now + Self.longRenewalPause)
            } else if !isFailing, let timeToLive = state.check.timeToLive {
                deadline = state.renewedAt + timeToLive + Self.expiryMargin
            }
            self.checked[id]?.checks[index].removesAt = isFailing ? deadline : nil
            if let deadline { self.wake(id, by: deadline > self.now ? deadline : self.now + Self.retryPause) }
        }
    }

    /// The catalog cannot count such a TTL, so the logic repeats the latest report until the time is over.
    mutating func renewLongTimesToLive(of id: InstanceID) {
        for state in self.checked[id]?.checks ?? [] {
            guard let timeToLive = state.check.longTimeToLive else { continue }
            guard let listed = self.listed[id]?.checks.first(where: { $0.id == state.id }) else { continue }
            var report = HealthReport(listed.health, output: listed.output)
            if state.renewedAt + timeToLive <= self.now { report = HealthReport(.failing, output: "no report within the TTL") }
            self.attempt(on: id) { logic throws(GoferBrokeError) in try logic.publish(report, of: id, check: state.id) }
        }
    }

    mutating func removeIfFailedTooLong(_ id: InstanceID) {
        guard let due = self.checked[id]?.checks.compactMap(\.removesAt).min(), due <= self.now else { return }
        self.attempt(on: id) { logic throws(GoferBrokeError) in
            try logic.unregister(id)
            logic.effects.events.append(.failedTooLong(id))
        }
    }
}
