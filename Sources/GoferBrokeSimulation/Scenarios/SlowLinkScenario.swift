// SPDX-License-Identifier: Apache-2.0
// What bulk data costs on a link that all connections between two zones share.

internal import GoferBroke

extension Scenario {
    static let slowLink = Scenario(
        "slow-link",
        "two zones share a link of 10 Mbit/s: 5 MB of values cross it once, and a short cut sends none again",
        nodes: 8,
        atLeast: 4
    ) { run in
        let simulation = run.makeSimulation { options in
            options.hasConfiguration = true
        }
        simulation.bottleneck = ZoneBottleneck(bytesPerSecond: 1_250_000)
        // No node restarts, and saving the table again and again would take most of the run's time.
        simulation.sharedSaveDelay = .seconds(3_600)
        // This runs when the places exist and before any node starts.
        simulation.schedule(after: .zero) { simulation in
            for place in simulation.places {
                place.configuredTags["zone"] = "zone-\(place.slot % 2)"
            }
            simulation.separateZones(by: .milliseconds(10))
        }
        guard run.build(simulation), let writer = simulation.places.first else { return }
        simulation.run(for: .seconds(10))

        run.measureCrossing("own", in: simulation, atMost: 8e6) {
            simulation.importTable(at: writer, into: .user)
        }
        run.measureCrossing("shared", in: simulation, atMost: 13e6) {
            simulation.importTable(at: writer, into: .system)
        }
        // The limit grows with the cluster, because after the cut each node reopens its links and receives updates about members.
        run.measureCrossing("cut", in: simulation, atMost: 250e3 * Double(max(run.nodeCount, 8))) {
            let near = simulation.places.filter { $0.zone == writer.zone }
            let far = simulation.places.filter { $0.zone != writer.zone }
            simulation.changePaths { $0.split([near, far]) }
            simulation.run(for: .seconds(15))
            simulation.changePaths { $0.heal() }
        }
        run.settle(simulation)
    }
}

extension ScenarioRun {
    /// Reports what `work` costs until all nodes agree, and for a while after that, because further holders wait before they act.
    fileprivate func measureCrossing(_ name: String, in simulation: Simulation, atMost bound: Double, _ work: () -> Void) {
        let crossedBefore = simulation.bytesCrossed
        let duplicatesBefore = simulation.duplicateBytes
        work()
        let begin = simulation.now
        let isDone = simulation.run(within: .seconds(120), step: .milliseconds(100)) { simulation.isConverged(self.nodeCount) }
        self.report("\(name)_converged_s", isDone ? Double(simulation.now - begin) / 1e6 : nil, atMost: 120)
        simulation.run(for: .seconds(10))
        self.report("\(name)_crossed_bytes", simulation.bytesCrossed - crossedBefore, atMost: bound)
        self.report("\(name)_duplicate_bytes", simulation.duplicateBytes - duplicatesBefore)
    }
}

extension Simulation {
    fileprivate var bytesCrossed: Double { Double(self.bottleneck?.bytesCrossed ?? 0) }

    fileprivate var duplicateBytes: Double {
        self.running.reduce(0) { $0 + Double($1.engine?.duplicateBytes ?? 0) }
    }

    /// Writes 5,000 values of 1,000 bytes. Those of the system lane are shared values.
    fileprivate func importTable(at writer: NodePlace, into lane: DeltaLane) {
        guard let engine = writer.engine else { return }
        let bytes = [UInt8](repeating: 120, count: 1_000)
        for number in 1...5_000 {
            let key = DeltaLabel("k\(number)")
            let now = writer.clock(self.now)
            do {
                if lane == .system {
                    let write = SharedWrite(SharedName(group: "routes", key: key), value: (.bytes, bytes), timeToLive: nil)
                    try engine.writeShared(write, now: now)
                } else {
                    try engine.set(lane: lane, group: "routes", key: key, type: .bytes, bytes: bytes, timeToLive: 0, now: now)
                }
            } catch {
                return self.violate(Violation(kind: .write, observer: writer.name, text: "\(error)"))
            }
            if number.isMultiple(of: 100) {
                self.settle(writer)
                self.run(for: .milliseconds(2))
            }
        }
    }
}
