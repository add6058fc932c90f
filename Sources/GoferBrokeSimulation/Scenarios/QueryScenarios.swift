// SPDX-License-Identifier: Apache-2.0
// What one query to all members costs.

internal import GoferBroke

extension Scenario {
    static let query = Scenario(
        "query",
        "one query to all members, without faults: frames for each node, and dials by the asker",
        nodes: 128
    ) { run in
        let simulation = run.makeSimulation()
        let workload = CallWorkload(simulation, profile: CallProfile())
        workload.isCalm = true
        guard run.build(simulation) else { return }
        // Links from the time of joining close, so that only the rings are left.
        simulation.run(for: .seconds(35))
        guard let asker = simulation.places.last else { return }
        let (begin, bytes, dials) = (simulation.now, simulation.bytesSent, asker.engine?.statistics.dials ?? 0)
        let call = workload.checkReachesAll(.query, from: asker)
        let frames = simulation.running.map { Double($0.engine?.callStatistics.framesSent ?? 0) }
        run.report("answers", Double(call.successCount), atLeast: Double(run.nodeCount))
        run.report("frames_per_node", Sample.mean(frames), atMost: 5)
        run.report("frames_of_busiest_node", frames.max())
        run.report("asker_dials", asker.engine.map { Double($0.statistics.dials - dials) }, atMost: 0)
        run.report("reroutes", asker.engine.map { Double($0.callStatistics.reroutes) })
        run.report("bytes_per_node", Double(simulation.bytesSent - bytes) / Double(run.nodeCount))
        run.report("complete_ms", Double(simulation.now - begin) / 1_000)
        run.finish(simulation)
    }
}
