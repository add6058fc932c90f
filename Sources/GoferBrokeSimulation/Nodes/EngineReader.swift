// SPDX-License-Identifier: Apache-2.0
// Reads a simulated node's engine the way an application reads a real node.

internal import GoferBroke

/// An engine's members and values at one moment. The checks read the engine directly, because they must see expired values too.
struct EngineReader: NodeReader {
    let engine: EngineHandle
    /// By the node's clock.
    let now: UInt64

    func members() -> [Member] {
        self.engine.members
    }

    func deltas(of participant: String, lane: DeltaLane) -> [Delta]? {
        self.engine.deltas(of: participant, lane: lane)?.filter { !self.engine.isExpired($0, now: self.now) }
    }

    func delta(lane: DeltaLane, group: DeltaLabel, key: DeltaLabel, from participant: String) -> Delta? {
        guard let delta = self.engine.delta(lane: lane, group: group, key: key, from: participant) else { return nil }
        return self.engine.isExpired(delta, now: self.now) ? nil : delta
    }
}

extension Simulation {
    /// Nil if no process runs at the place.
    func reader(at place: NodePlace) -> EngineReader? {
        place.engine.map { EngineReader(engine: $0, now: place.clock(self.now)) }
    }
}
