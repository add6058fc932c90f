// SPDX-License-Identifier: Apache-2.0
// Keeps the trace marks that have arrived and the dials that a survey waits for.

internal import GoferBrokeMembership

/// The state behind a node's answers to surveys and traces.
final class Inspector: Sendable {
    private struct State {
        var arrivals: [TraceArrival] = []
        var dials: [NodeName: NodePromise<DialResult>] = [:]
    }

    private static let arrivalCountMax = 32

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

    /// The outcome of the next dial to this member that ends. Concurrent surveys share it.
    func expectDial(to name: String) -> NodePromise<DialResult> {
        self.state.withLock { state in
            let outcome = state.dials[NodeName(name)] ?? NodePromise()
            state.dials[NodeName(name)] = outcome
            return outcome
        }
    }

    func note(_ outcome: DialResult, ofDialTo name: String) {
        self.state.withLock { $0.dials.removeValue(forKey: NodeName(name)) }?.fulfill(outcome)
    }

    /// Ends a wait. It matters if the dial did not start, or if its result was among dropped events.
    func forget(_ outcome: NodePromise<DialResult>, ofDialTo name: String) {
        self.state.withLock { state in
            if state.dials[NodeName(name)] === outcome { state.dials[NodeName(name)] = nil }
        }
    }
}
