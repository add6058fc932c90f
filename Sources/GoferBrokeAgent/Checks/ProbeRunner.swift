// SPDX-License-Identifier: Apache-2.0
// Runs the probes that InstanceLogic asks for, and passes their results back.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// Has a task for each probe.
final class ProbeRunner: Sendable {
    private typealias Run = () async -> CheckResult

    private struct State {
        var tasks: [InstanceID: [Task<Void, Never>]] = [:]
        var isStopped = false
    }

    private let node: GossipNode
    private let runtime: any NodeRuntime
    /// The variables of `exec:` checks.
    private let environment: [String: String]
    private let state = Mutex(State())

    init(node: GossipNode, runtime: any NodeRuntime, environment: [String: String]) {
        self.node = node
        self.runtime = runtime
        self.environment = environment
    }

    func replaceProbes(of id: InstanceID, with probes: [Probe]) {
        self.state.withLock { state in
            guard !state.isStopped else { return }
            for task in state.tasks[id] ?? [] { task.cancel() }
            state.tasks[id] = probes.isEmpty ? nil : probes.map { probe in self.runtime.spawn { await self.repeatedlyRun(probe) } }
        }
    }

    /// Returns when the commands of the probes have ended.
    func stop() async {
        let tasks = self.state.withLock { state in
            state.isStopped = true
            return state.tasks.values.flatMap { $0 }
        }
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    private func repeatedlyRun(_ probe: Probe) async {
        var prepared: Run?
        while !Task.isCancelled {
            let next = self.runtime.now + probe.settings.interval
            do {
                let run = try prepared ?? self.prepare(probe)
                prepared = run
                await self.pass(run(), of: probe)
            } catch {
                self.reportNotStarted(probe, cause: "\(error)")
            }
            try? await self.runtime.sleep(for: max(next - self.runtime.now, .milliseconds(1)))
        }
    }

    private func prepare(_ probe: Probe) throws -> Run {
        if let check = probe.announced { return AnnouncedProbe(check: check, of: probe.instance, on: self.node).run }
        return try CheckProbe(
            probe.check,
            of: probe.instance,
            settings: probe.settings,
            networks: probe.check.isFromClient == true ? self.node.nodeConfiguration.consul.checkNetworks : nil,
            environment: self.environment,
            logger: self.node.logger
        ).run
    }

    private func pass(_ result: CheckResult, of probe: Probe) async {
        guard !Task.isCancelled else { return }
        guard !result.couldNotStart else { return self.reportNotStarted(probe, cause: result.cause) }
        if probe.announced != nil, result.obstacle == .notAllowed { return self.reportNotStarted(probe, cause: result.cause) }
        guard probe.announced != .port || result.passed || result.obstacle == .refused else { return }
        var health: ServiceInstance.Health = result.passed ? .healthy : .failing
        if let status = result.status, status == probe.check.warningStatus { health = .warning }
        let report = HealthReport(health, output: health == .healthy ? "" : result.output, cause: result.cause)
        await self.node.ownInstances.notify(.probed(probe.key, report))
    }

    private func reportNotStarted(_ probe: Probe, cause: String) {
        self.runtime.report(
            Problem.Code(rawValue: "check_not_started"),
            message: "the node cannot run a health check, so its instance keeps its last state",
            detail: "\(probe.instance.id): \(cause)",
            advice: "remove the cause: raise the node's limit of open files, processes or memory, or correct the settings of checks",
            quietTime: probe.settings.interval * 2 + probe.settings.timeout
        )
    }
}
