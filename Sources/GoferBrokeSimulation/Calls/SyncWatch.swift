// SPDX-License-Identifier: Apache-2.0
// Checks that a node that reports itself synced holds what its first peer held.

internal import GoferBroke

/// What the seeds of one process held when it started.
struct SyncWatch {
    private struct Snapshot {
        var life: UInt32
        var lanes: [(owner: KnownParticipant, records: [KnownRecord])]
    }

    private var snapshots: [String: Snapshot] = [:]
    /// The first seed that answered.
    var firstPeer: String?

    init(seeds: [NodePlace]) {
        for seed in seeds {
            guard let engine = seed.engine, self.snapshots[seed.name] == nil else { continue }
            let owners = engine.participants(changedAfter: 0).filter { $0.versions[Int(DeltaLane.user.rawValue)] > 0 }
            let lanes = owners.map { (owner: $0, records: engine.records(of: $0.name, lane: .user, after: 0)) }
            self.snapshots[seed.name] = Snapshot(life: seed.life, lanes: lanes)
        }
    }

    /// Compares a node that has just reported itself synced with its first peer, if that process is still linked to it.
    ///
    /// - Returns: Whether there was a value to compare.
    func check(_ place: NodePlace, in simulation: Simulation) -> Bool {
        guard let engine = place.engine, let peer = self.firstPeer.flatMap(simulation.place(named:)),
            let snapshot = self.snapshots[peer.name], peer.life == snapshot.life, engine.member(peer.name)?.link != nil
        else { return false }
        var hasCompared = false
        for (owner, records) in snapshot.lanes where owner.name != place.name {
            // The values of a member end when it is forgotten or restarts.
            guard peer.engine?.member(owner.name)?.generation == owner.generation, peer.forgotten[owner.name] == nil,
                place.forgotten[owner.name] == nil, engine.member(owner.name)?.generation ?? 0 <= owner.generation,
                let life = simulation.history.life(of: owner.name, generation: owner.generation), !life.isForked
            else { continue }
            let truth = life.lanes[Int(DeltaLane.user.rawValue)]
            // A joining node that receives the member tombstone first forgets the member without an event.
            let isForgotten = simulation.places.contains { $0.forgotten[owner.name]?.generation == owner.generation }
            if isForgotten, engine.member(owner.name) == nil { continue }
            let held = engine.records(of: owner.name, lane: .user, after: 0)
            for record in records where !record.isTombstone {
                hasCompared = true
                if held.contains(where: { $0.keyDigest == record.keyDigest && $0.version >= record.version }) { continue }
                // The tombstone of a later delete may have been purged.
                if truth.deeds.dropFirst(Int(record.version)).contains(where: { $0.keyDigest == record.keyDigest && $0.isTombstone }) {
                    continue
                }
                let text = "is synced without version \(record.version) of \(owner.name), which its first peer \(peer.name) held"
                simulation.violate(.write, at: place, text)
                return true
            }
        }
        return hasCompared
    }
}
