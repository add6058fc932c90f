// SPDX-License-Identifier: Apache-2.0
// The connections that a change of members costs, and whether their handshakes make healthy members suspects.

internal import GoferBroke
internal import GoferBrokeMembership

extension Scenario {
    static let memberChanges = Scenario(
        "member-changes",
        "connections, and dials by reason, for each member that joins, leaves or is killed",
        nodes: 1_000,
        atLeast: 16,
        takesDuration: true
    ) { run in
        guard let meter = ChangeMeter(run) else { return }
        let simulation = meter.simulation
        run.report("idle_accepted_per_s", meter.idleRates["accepted"].map { $0 * Double(run.nodeCount) })
        meter.measure("join", groups: (0..<3).map { [simulation.addPlace("joiner\($0)")] }) { simulation.start($0, .init(seeds: [0, 1])) }
        meter.measure("leave", groups: meter.pick(3).map { [$0] }) { simulation.leave($0) }
        meter.measure("kill", groups: meter.pick(3).map { [$0] }) { simulation.kill($0) }
        meter.measure("mass_kill", groups: [meter.pick(run.nodeCount / 6)]) { simulation.kill($0) }
        meter.measure("mass_leave", groups: [meter.pick(run.nodeCount / 3)]) { simulation.leave($0) }
        run.settle(simulation)
    }

    static let rackFailure = Scenario(
        "rack-failure",
        "a sixth of the processes are killed or frozen at once: no survivor may be suspected",
        nodes: 192,
        atLeast: 16,
        takesDuration: true
    ) { run in
        for isFrozen in [false, true] {
            guard let meter = ChangeMeter(run) else { return }
            let (simulation, rack) = (meter.simulation, meter.pick(run.nodeCount / 6))
            meter.measure(isFrozen ? "freeze" : "kill", groups: [rack]) { place in
                if isFrozen { simulation.freeze(place, for: meter.window + .seconds(3_600)) } else { simulation.kill(place) }
            }
            for place in rack { simulation.kill(place) }
            run.settle(simulation)
        }
    }
}

/// A calm cluster in which changes are compared with doing nothing.
private struct ChangeMeter {
    let run: ScenarioRun
    let simulation: Simulation
    /// How long the counting continues after all know of a change.
    let window: Duration
    /// For each node and second.
    let idleRates: [String: Double]

    init?(_ run: ScenarioRun) {
        let simulation = run.makeSimulation()
        guard run.build(simulation) else { return nil }
        simulation.run(for: .seconds(60))
        simulation.handshakeTime = run.options.handshakeTime.positiveMicros
        let before = simulation.connectionCounts
        simulation.run(for: .seconds(60))
        self.idleRates = simulation.connectionCounts.merging(before, uniquingKeysWith: -).mapValues { $0 / Double(60 * run.nodeCount) }
        self.window = run.options.duration ?? .seconds(12)
        self.simulation = simulation
        self.run = run
    }

    /// Running nodes other than the seeds.
    func pick(_ count: Int) -> [NodePlace] {
        self.simulation.roll { [others = Array(self.simulation.running.dropFirst(3))] in $0.sample(count, of: others) }
    }

    /// Changes one group after the other, and reports the mean cost for each member.
    func measure(_ name: String, groups: [[NodePlace]], _ change: (NodePlace) -> Void) {
        let simulation = self.simulation
        let isHealthy = { (place: NodePlace) in place.isRunning && !place.isFrozen && !place.isLeaving }
        var suspected: Set<String> = []
        simulation.onMember = { observer, member, _ in
            guard member.status == .suspect, isHealthy(observer), let place = simulation.place(named: member.name) else { return }
            if isHealthy(place) { suspected.insert(place.name) }
        }
        var costs: [String: Double] = [:]
        var times: [Double] = []
        for group in groups {
            let (before, begin) = (simulation.connectionCounts, simulation.seconds)
            group.forEach(change)
            let healthy = simulation.places.filter(isHealthy)
            let isKnown = simulation.run(within: .seconds(120), step: .milliseconds(50)) {
                healthy.allSatisfy { $0.engine?.statistics.membersAlive == healthy.count && $0.engine?.statistics.membersSuspect == 0 }
            }
            if isKnown { times.append(simulation.seconds - begin) }
            simulation.run(for: self.window)
            let nodeSeconds = (simulation.seconds - begin) * Double(healthy.count)
            for (key, count) in simulation.connectionCounts.merging(before, uniquingKeysWith: -) {
                let idle = self.idleRates[key, default: 0] * nodeSeconds
                costs[key, default: 0] += (count - idle) / Double(group.count * groups.count)
            }
            simulation.run(for: .seconds(20))
        }
        simulation.onMember = nil
        self.run.report("\(name)_known_s", times.count == groups.count ? times.max() : nil, atMost: 120)
        self.run.report("\(name)_healthy_suspected", Double(suspected.count), atMost: 0)
        for key in costs.keys.sorted() where costs[key] != 0 || !key.hasPrefix("dials_") {
            self.run.report("\(name)_\(key)", costs[key])
        }
    }
}

extension Simulation {
    /// Accepted connections, all dials, and dials by reason, since the simulation began.
    fileprivate var connectionCounts: [String: Double] {
        var counts = ["accepted": Double(self.acceptedCount)]
        for (reason, count) in ([self.dialsOfEnded] + self.places.compactMap { $0.engine?.dialCounts }).joined() {
            counts["dials", default: 0] += Double(count)
            counts["dials_\(reason)", default: 0] += Double(count)
        }
        return counts
    }
}
