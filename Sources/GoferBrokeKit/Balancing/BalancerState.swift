// SPDX-License-Identifier: Apache-2.0
// What a balancer shares with the task that watches the members and with the handler of drain queries.

internal import GoferBroke

/// A picker behind a lock, and the drains that wait for it.
final class BalancerState: Sendable {
    private struct Drain {
        let id: [UInt8]
        let generation: UInt64
        let done: NodePromise<Void>
    }

    private struct State {
        var picker: MemberPicker
        /// The generations of the live members that have the tag `draining=true`.
        var draining: [[UInt8]: UInt64] = [:]
        /// Each belongs to a running request handler, and the node limits their number.
        var drains: [Drain] = []
        var isClosed = false

        mutating func takeFinishedDrains() -> [Drain] {
            guard !self.drains.isEmpty else { return [] }
            let finished = self.drains.filter { drain in
                self.picker.inFlight[drain.id] == nil && (self.isClosed || self.draining[drain.id] == drain.generation)
            }
            self.drains.removeAll { drain in finished.contains { $0.done === drain.done } }
            return finished
        }
    }

    private let state: Lock<State>

    init(_ picker: MemberPicker) {
        self.state = Lock(State(picker: picker))
    }

    var picker: MemberPicker { self.state.withLock { $0.picker } }

    func update(live: [Member]) {
        let draining = live.filter { $0.tags["draining"] == "true" }.map { (Array($0.name.utf8), $0.generation) }
        self.change { state in
            state.picker.update(live: live)
            state.draining = Dictionary(draining, uniquingKeysWith: max)
        }
    }

    func close() {
        self.change { $0.isClosed = true }
    }

    func acquire(key: String?, excluding tried: [[UInt8]], operation: String) throws(GoferBrokeError) -> MemberPicker.Candidate {
        try self.state.withLock { state throws(GoferBrokeError) in
            guard !state.isClosed else { throw GoferBrokeError(code: .closed, operation: operation, reason: "the node has stopped") }
            if let candidate = state.picker.acquire(key: key, excluding: tried) { return candidate }
            let reason =
                state.picker.matchCount == 0
                ? "no live member matches the balancer's filter; start a server, or check its tags"
                : "every live member that matches the balancer's filter is draining or has weight 0; start another server"
            throw GoferBrokeError(code: .unknownNode, operation: operation, reason: reason)
        }
    }

    func release(_ candidate: MemberPicker.Candidate) {
        self.change { $0.picker.release(candidate) }
    }

    /// Waits until the balancer has seen that `member` drains and has no request in flight to it, or until the task is cancelled.
    func waitUntilDrained(_ member: CallSender) async {
        let done = NodePromise<Void>()
        self.change { $0.drains.append(Drain(id: Array(member.name.utf8), generation: member.generation, done: done)) }
        guard await done.value() == nil else { return }
        self.change { state in state.drains.removeAll { $0.done === done } }
    }

    private func change(_ body: @Sendable (inout State) -> Void) {
        let finished = self.state.withLock { state in
            body(&state)
            return state.takeFinishedDrains()
        }
        for drain in finished {
            drain.done.fulfill(())
        }
    }
}
