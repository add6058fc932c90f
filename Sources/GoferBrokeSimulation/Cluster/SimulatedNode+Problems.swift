// SPDX-License-Identifier: Apache-2.0
// The problems that application code reports on a simulated node.

public import GoferBroke

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension SimulatedNode {
    /// The problems that the present process has reported through its runtime, oldest first. Empty while no process runs.
    ///
    /// These are the problems of the Kit, of your own code, and `leave_timed_out`. Each ends when it has not been reported for its quiet
    /// time, by the node's simulated clock. `since` is the node's simulated time of day.
    ///
    /// A simulated node has none of the problems that a real node finds by itself: those of seeds, discovery, addresses, links, limits,
    /// pacing, `MinimumMembers`, TLS, the client port and the data directory.
    public var problems: [Problem] {
        self.core.withHost { host in
            host.nodes[Int(self.slot)].problems.current(at: host.simulation.places[Int(self.slot)].clock(host.simulation.now))
        }
    }
}

/// The problems of one process, one for each code.
struct ReportedProblems {
    /// As on a real node.
    private static let countMax = 64

    private var entries: [(problem: Problem, endsAt: UInt64)] = []

    func current(at now: UInt64) -> [Problem] {
        self.entries.filter { $0.endsAt > now }.map(\.problem)
    }

    /// A problem that is reported again keeps its position and the time at which it began.
    mutating func add(_ problem: Problem, quietTime: Duration, at now: UInt64) {
        self.entries.removeAll { $0.endsAt <= now }
        let endsAt = now + max(quietTime.positiveMicros, 1)
        if let index = self.entries.firstIndex(where: { $0.problem.code == problem.code }) {
            var problem = problem
            problem.since = self.entries[index].problem.since
            self.entries[index] = (problem, endsAt)
        } else if self.entries.count < Self.countMax {
            self.entries.append((problem, endsAt))
        }
    }
}

extension ClusterHost {
    func report(_ code: Problem.Code, message: String, detail: String, advice: String, quietTime: Duration, in process: SimulatedProcess) {
        let (place, now) = (self.simulation.places[Int(process.slot)], self.simulation.now)
        self.tell("\(place.name) has the problem \(code): \(detail)")
        guard self.isCurrent(process) else { return }
        let since = Date(timeIntervalSince1970: Double(Int64(Simulation.timeOfDay + now / 1_000) + place.timeOfDayAhead) / 1_000)
        let problem = Problem(code: code, severity: .warning, summary: "\(message) (\(detail))", advice: advice, since: since)
        self.nodes[Int(process.slot)].problems.add(problem, quietTime: quietTime, at: place.clock(now))
        self.onProblem?(place, problem)
    }
}
