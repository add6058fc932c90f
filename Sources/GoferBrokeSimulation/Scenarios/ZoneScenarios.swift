// SPDX-License-Identifier: Apache-2.0
// How often updates cross between distant zones, and how long they take.

extension Scenario {
    static let zones = Scenario(
        "zones",
        "three zones, 80 ms apart: an update enters each zone once, also after the crossing nodes or a zone have failed",
        nodes: 48,
        atLeast: 12
    ) { run in
        let distance = Duration.milliseconds(80)
        let simulation = run.makeSimulation()
        // This runs when the places exist and before any node starts.
        simulation.schedule(after: .zero) { simulation in
            for place in simulation.places {
                place.configuredTags["zone"] = "zone-\(place.slot % 3)"
            }
            simulation.separateZones(by: distance)
        }
        guard run.build(simulation), let writer = simulation.places.first else { return }
        simulation.run(for: .seconds(10))

        let spreads = simulation.places.prefix(48).map { simulation.spread(from: $0, within: .seconds(10)) }
        let delays = spreads.map { ($0.time ?? .seconds(10)) / distance }
        run.report("median_in_one_way_delays", Sample.median(delays), atMost: 1.5)
        run.report("slowest_in_one_way_delays", delays.max())
        run.report("median_crossings", Sample.median(spreads.map { Double($0.crossings.count) }), atMost: 2)
        run.report("most_crossings", spreads.map { Double($0.crossings.count) }.max(), atMost: 4)
        run.report("most_crossings_on_a_path", spreads.map { Double($0.longestPath) }.max(), atMost: 2)
        run.progress(0.5)

        func lose(_ name: String, _ places: [NodePlace], crossings: Double) {
            for place in places where place.isRunning && place !== writer {
                simulation.cutPower(place)
            }
            run.report("update_s_without_\(name)", simulation.spread(from: writer, within: .seconds(30)).time?.inSeconds, atMost: 10)
            simulation.run(for: .seconds(40))
            let spread = simulation.spread(from: writer, within: .seconds(10))
            run.report("later_crossings_without_\(name)", Double(spread.crossings.count), atMost: crossings)
        }
        lose("crossing_nodes", spreads.first?.crossings.flatMap { [$0.from, $0.to] } ?? [], crossings: 4)
        lose("a_zone", simulation.places.filter { $0.zone == "zone-2" }, crossings: 2)
        run.settle(simulation)
    }
}

extension Simulation {
    /// Sets the one-way delay between nodes whose zones differ at present. Nodes of one zone get the usual latency.
    func separateZones(by distance: Duration) {
        let crossing = PathDelay(latency: distance, jitter: distance / 100)
        self.changePaths { paths in
            for from in self.places {
                for to in self.places {
                    paths.setDelay(from.zone == to.zone ? nil : crossing, from: from, to: to)
                }
            }
        }
    }
}
