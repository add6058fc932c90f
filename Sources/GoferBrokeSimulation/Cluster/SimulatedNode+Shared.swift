// SPDX-License-Identifier: Apache-2.0
// Shared values on a simulated node.

public import GoferBroke

extension SimulatedNode {
    /// The values that belong to the cluster, as on a `GossipNode`.
    ///
    /// Every simulated node has a data directory. It gets each change after 100 ms, at `sync()` and when the node leaves, so a kill can
    /// lose the latest changes. The functions throw `closed` if no process runs, and writes throw `busy` while it is frozen.
    public var shared: SharedValues { SharedValues(self) }
}

extension SimulatedNode: SharedBackend {
    package func writeShared(_ write: SharedWrite) async throws(GoferBrokeError) {
        try self.write(write.operation) { engine, limits, now throws(GoferBrokeError) in
            try limits.check(write)
            try engine.writeShared(write, now: now)
        }
    }

    package func readShared(_ name: SharedName) throws(GoferBrokeError) -> SharedEntry? {
        try self.readShared(name, life: nil)
    }

    package func listShared(group: DeltaLabel?) throws(GoferBrokeError) -> SharedListing {
        try self.read("list shared values", life: nil) { $0.listShared(group: group, now: $1) }
    }

    package func sharedStatistics() throws(GoferBrokeError) -> SharedStatistics {
        try self.read("read the statistics of shared values", life: nil) { engine, _ throws(GoferBrokeError) in
            try engine.sharedStatistics()
        }
    }

    package func syncShared() async throws(GoferBrokeError) {
        try self.core.withHost { host throws(GoferBrokeError) in host.simulation.saveShared(at: try host.awake(self.slot, "sync")) }
    }

    package func subscribeShared(_ watch: SharedWatch) -> SharedFeed {
        let life = self.core.withHost { host -> UInt32 in
            let place = host.simulation.places[Int(self.slot)]
            if place.isRunning {
                place.shared.add(watch)
                place.watch()
            }
            return place.life
        }
        return SharedFeed(
            names: { group in try? self.read("list shared values", life: life) { $0.listShared(group: group, now: $1).entries.map(\.name) }
            },
            read: { name throws(GoferBrokeError) in try self.readShared(name, life: life) }
        )
    }

    private func readShared(_ name: SharedName, life: UInt32?) throws(GoferBrokeError) -> SharedEntry? {
        try self.read("read shared \(name)", life: life) { engine, now throws(GoferBrokeError) in try engine.readShared(name, now: now) }
    }

    /// Runs `body` with the engine and the clock of the running process. Throws if none runs, or if `life` is given and identifies another
    /// process.
    func read<Result: Sendable>(
        _ operation: String,
        life: UInt32?,
        _ body: @Sendable (EngineHandle, UInt64) throws(GoferBrokeError) -> Result
    ) throws(GoferBrokeError) -> Result {
        try self.core.withHost { host throws(GoferBrokeError) -> Result in
            let place = host.simulation.places[Int(self.slot)]
            guard let engine = place.engine, life ?? place.life == place.life else {
                throw GoferBrokeError(code: .closed, operation: operation, reason: "\(place.name) is not running")
            }
            return try body(engine, place.clock(host.simulation.now))
        }
    }
}
