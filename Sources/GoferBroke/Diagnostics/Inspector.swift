// SPDX-License-Identifier: Apache-2.0
// Keeps the trace marks that have arrived and the probes that a survey waits for.

internal import GoferBrokeMembership

/// The state behind a node's answers to surveys and traces.
final class Inspector: Sendable {
    private struct State {
        var arrivals: [TraceArrival] = []
        var probes: [NodeName: NodePromise<ProbeOutcome>] = [:]
    }

    private static let arrivalCountMax = 32
    /// Far below the core's limit of dials, so that the failure detector always has room.
    private static let probeCountMax = 64

    private let state = Mutex(State())

    func note(_ arrival: TraceArrival) {
        self.state.withLock { state in
            if state.arrivals.count == Self.arrivalCountMax { state.arrivals.removeFirst() }
            state.arrivals.append(arrival)
        }
    }

    func arrival(of mark: String) -> TraceArrival? {
        self.state.withLock { $0.arrivals.first { $0.mark == mark } }
    }

    /// The outcome of a probe of this member. The caller must start the probe if `isNew`. Nil if too many are open.
    func expectProbe(of name: String) -> (outcome: NodePromise<ProbeOutcome>, isNew: Bool)? {
        self.state.withLock { state in
            if let open = state.probes[NodeName(name)] { return (open, false) }
            guard state.probes.count < Self.probeCountMax else { return nil }
            let outcome = NodePromise<ProbeOutcome>()
            state.probes[NodeName(name)] = outcome
            return (outcome, true)
        }
    }

    /// Gives up a probe that did not start, or whose result was among dropped events.
    func abandon(_ outcome: NodePromise<ProbeOutcome>, of name: String) {
        self.state.withLock { state in
            if state.probes[NodeName(name)] === outcome { state.probes[NodeName(name)] = nil }
        }
    }

    /// Takes the result of an own probe if a survey waits for one. So the detector gets as many results as it asked for.
    func takes(_ outcome: ProbeOutcome, of name: String) -> Bool {
        guard let open = self.state.withLock({ $0.probes.removeValue(forKey: NodeName(name)) }) else { return false }
        open.fulfill(outcome)
        return true
    }
}
