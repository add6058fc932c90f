// SPDX-License-Identifier: Apache-2.0
// Time, tasks and random numbers on a simulated node.

public import GoferBroke
internal import GoferBrokeConfiguration
internal import GoferBrokeMembership

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension SimulatedNode {
    /// The simulated clock, seeded random numbers, and the tasks of the node's present process. Never nil.
    ///
    /// Its tasks and handlers run while the cluster runs, and end with that process. They wait while the process is frozen.
    /// Its `date` begins on 15 January 2027 at 08:00:01 UTC, and ``SimulatedCluster/jumpClock(of:by:timeOfDay:)`` moves it.
    public var runtime: (any NodeRuntime)? {
        SimulatedRuntime(self.core, process: self.core.withHost { $0.simulation.places[Int(self.slot)].process })
    }
}

struct SimulatedRuntime: NodeRuntime {
    /// Weak, because handlers that the core owns keep their runtime.
    private weak var core: ClusterCore?
    private let scheduler: ApplicationScheduler
    private let process: SimulatedProcess

    init(_ core: ClusterCore, process: SimulatedProcess) {
        self.core = core
        self.scheduler = core.scheduler
        self.process = process
    }

    var now: Duration {
        let slot = Int(self.process.slot)
        return .microseconds(self.core?.withHost { $0.simulation.places[slot].clock($0.simulation.now) } ?? 0)
    }

    var date: Date {
        let slot = Int(self.process.slot)
        let micros = self.core?.withHost { $0.simulation.wallClock(of: $0.simulation.places[slot]) } ?? 0
        return Date(timeIntervalSince1970: Double(micros) / 1e6)
    }

    func sleep(for duration: Duration) async throws {
        let (isDue, wake) = Waits.signal()
        try self.setTimer(after: duration, wake)
        await isDue()
        try Task.checkCancellation()
    }

    /// Apart from `sleep`, so that a sleeping task does not keep the cluster alive.
    private func setTimer(after duration: Duration, _ wake: @escaping @Sendable () -> Void) throws {
        guard let core = self.core else { throw CancellationError() }
        let process = try core.activity(for: "sleep on a simulated node").process
        core.withHost { host in
            host.setTimer(after: duration) { $0.post(to: process) { _ in wake() } }
        }
    }

    func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        let task = self.scheduler.spawn("a task of the runtime", in: self.process) { await ShutdownScope.runOutside(body) }.task
        if self.core?.withHost({ $0.isCurrent(self.process) }) != true { task.cancel() }
        return task
    }

    func add(_ handler: any GossipHandler) {
        // Application code, so it is read while the lock is not held.
        let group = handler.keyGroup
        self.core?.withHost { $0.add(.init(handler: handler, group: group), to: self.process) }
    }

    func beforeLeaving(_ body: @escaping @Sendable () async -> Void) {
        self.core?.withHost { $0.isCurrent(self.process) ? $0.nodes[Int(self.process.slot)].leaveHooks : nil }?.add(body)
    }

    func report(_ code: Problem.Code, message: String, detail: String, advice: String, quietTime: Duration) {
        self.core?.withHost { $0.report(code, message: message, detail: detail, advice: advice, quietTime: quietTime, in: self.process) }
    }

    /// Leaves after the hooks have run. A process that is frozen by then leaves when it thaws.
    func leave(after hooks: LeaveHooks) {
        hooks.run(on: self, timeout: NodeConfiguration().leaveTimeout) { self.leaveNow() }
    }

    private func leaveNow() {
        self.core?.withHost { host in
            let place = host.simulation.places[Int(self.process.slot)]
            guard host.isCurrent(self.process) else { return }
            guard !place.isFrozen else { return host.post(to: self.process) { _ in self.leaveNow() } }
            host.simulation.leave(place)
        }
    }

    func random() -> UInt64 {
        self.core?.withHost { $0.applicationRandom.next() } ?? 0
    }
}
