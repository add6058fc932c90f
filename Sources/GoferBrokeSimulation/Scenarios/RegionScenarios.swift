// SPDX-License-Identifier: Apache-2.0
// A cluster that spans distant regions.

extension Scenario {
    static let regions = Scenario(
        "regions",
        "three regions, 80, 150 and 220 ms apart, with 1 % loss for an hour: no node may be declared dead",
        nodes: 90,
        atLeast: 3,
        takesDuration: true
    ) { run in
        let simulation = run.makeSimulation { $0.usesTraversal = true }
        // This runs when the places exist and before any node starts, so the cluster also forms on this network.
        simulation.schedule(after: .zero) { $0.changePaths { $0.spreadOverRegions() } }
        guard run.build(simulation) else { return }
        let duration = run.options.duration ?? .seconds(3_600)
        for step in 1...100 {
            simulation.run(for: duration / 100)
            run.progress(Double(step) / 100)
        }
        run.settle(simulation)
        run.report("deaths", Double(simulation.deaths.count), atMost: 0)
    }
}

extension PathChanges {
    /// Node n is in region n modulo 3. Every path loses 1 % of its packets, also within a region.
    fileprivate mutating func spreadOverRegions() {
        // One way, for the regions 0 and 1, 0 and 2, and 1 and 2.
        let delays = [80, 150, 220].map { PathDelay(latency: .milliseconds($0), jitter: .microseconds($0 * 100)) }
        for from in self.places {
            for to in self.places where from.slot % 3 != to.slot % 3 {
                self.setDelay(delays[Int(from.slot % 3 + to.slot % 3) - 1], from: from, to: to)
            }
        }
        self.setLossEverywhere(0.01)
    }
}
