// SPDX-License-Identifier: Apache-2.0
// Reads a simulated node's engine the way an application reads a real node.

internal import GoferBroke

/// An engine's members and values at one moment. The checks read the engine directly, because they must see expired values too.
struct EngineReader: NodeReader {
    let engine: EngineHandle
    /// By the node's clock.
    let now: UInt64

    func members() -> [Member] {
        self.engine.shownMembers
    }

    func deltas(of participant: String, lane: DeltaLane) -> [Delta]? {
        self.engine.shownDeltas(of: participant, lane: lane, now: self.now)
    }

    func configuration() -> ConfigurationSnapshot? {
        self.engine.configuration
    }

    func delta(lane: DeltaLane, group: DeltaLabel, key: DeltaLabel, from participant: String) -> Delta? {
        self.engine.shownDelta(lane: lane, group: group, key: key, from: participant, now: self.now)
    }
}

extension Simulation {
    /// Nil if no process runs at the place.
    func reader(at place: NodePlace) -> EngineReader? {
        place.engine.map { EngineReader(engine: $0, now: place.clock(self.now)) }
    }
}
