// SPDX-License-Identifier: Apache-2.0
// Follows one update through a cluster with zones, and checks the trees that cross between them.

internal import GoferBroke

/// What one update did.
struct ZoneSpread {
    /// The sender and the receiver of each copy that went from one zone to another, including duplicates.
    var crossings: [(from: NodePlace, to: NodePlace)] = []
    /// The most crossings on the path by which a node was first sent the update.
    var longestPath = 0
    /// Until all running nodes had it. Nil if some did not get it.
    var time: Duration?
}

extension NodePlace {
    var zone: String? { self.configuredTags["zone"] }
}

extension Simulation {
    /// Writes a value and watches the network for its bytes, until `linger` after all nodes have it.
    func spread(from writer: NodePlace, within bound: Duration, linger: Duration = .milliseconds(500)) -> ZoneSpread {
        var spread = ZoneSpread()
        var paths = [writer.slot: 0]
        let value = Array("crosses zones at \(self.now)".utf8)
        let (begin, observer) = (self.now, self.onSend)
        defer { self.onSend = observer }
        self.onSend = { [unowned self] stream, bytes in
            observer?(stream, bytes)
            guard bytes.indices.contains(where: { bytes[$0] == value[0] && bytes[$0...].starts(with: value) }) else { return }
            let ends = self.connections[Int(stream.connection)].ends
            let (from, to) = (self.places[Int(ends[Int(stream.side)].node)], self.places[Int(ends[1 - Int(stream.side)].node)])
            if from.zone != to.zone { spread.crossings.append((from, to)) }
            paths[to.slot] = paths[to.slot] ?? paths[from.slot, default: 0] + (from.zone == to.zone ? 0 : 1)
        }
        do {
            try self.set(writer, group: Self.swarmGroup, key: "zones", bytes: value)
        } catch {
            self.violate(Violation(kind: .write, observer: writer.name, text: "\(error)"))
            return spread
        }
        var waiting = self.running
        let isEverywhere = self.run(within: bound, step: .milliseconds(1)) {
            while let delta = waiting.last?.engine?.delta(lane: .user, group: Self.swarmGroup, key: "zones", from: writer.name),
                delta.bytes.elementsEqual(value)
            {
                waiting.removeLast()
            }
            return waiting.isEmpty
        }
        spread.time = isEverywhere ? .microseconds(Int64(self.now - begin)) : nil
        self.run(for: linger)
        spread.longestPath = paths.values.max() ?? 0
        return spread
    }

    /// In the calm, the trees must have recovered from all faults. Then the nodes that carry the crossings fail, or a whole zone does,
    /// and the next update must reach all others.
    ///
    /// - Parameter countsCrossings: Whether the network is so even that no update has to be requested.
    func checkZones(countsCrossings: Bool) {
        self.run(for: .seconds(8))
        guard self.violations.isEmpty, let writer = self.roll({ [running = self.running] in $0.pick(running) }) else { return }
        let zones = Set(self.running.map(\.zone))
        var spread = self.spread(from: writer, within: .seconds(20))
        if countsCrossings, zones.subtracting([nil]).count > 1 {
            // An exchange that meets the update on its way can cause one more copy.
            if spread.crossings.count >= zones.count { spread = self.spread(from: writer, within: .seconds(20)) }
            if spread.crossings.count >= zones.count {
                let links = spread.crossings.map { "\($0.from.name) to \($0.to.name)" }.joined(separator: ", ")
                return self.violate(.figure, at: writer, "an update crossed between \(zones.count) zones from \(links)")
            }
        }
        let (losesZone, isSilent) = self.roll { ($0.chance(0.5), $0.chance(0.5)) }
        let carriers = Set(spread.crossings.flatMap { [$0.from.slot, $0.to.slot] })
        let lostZone = self.running.first { $0.zone != writer.zone }.map(\.zone)
        let lost = self.running.filter { $0 !== writer && (losesZone ? $0.zone == lostZone : carriers.contains($0.slot)) }
        // Nodes that cannot be dialled may depend on the lost ones, and a few observers wait for longer.
        guard !self.running.contains(where: \.isHidden), self.running.count(where: \.hasDetector) - lost.count > 3 else { return }
        self.tell { "*** \(lost.map(\.name).joined(separator: ", ")) fail" }
        for place in lost {
            if isSilent { self.cutPower(place) } else { self.kill(place) }
        }
        if self.spread(from: writer, within: .seconds(30)).time == nil, self.violations.isEmpty {
            return self.violate(.lag, at: writer, "an update has not reached all nodes 30 s after \(lost.count) nodes failed")
        }
        _ = self.run(within: FaultScenario.calmBound, step: .milliseconds(250)) { self.isAgreed() }
        if self.violations.isEmpty, let violation = self.disagreement() { self.violate(violation) }
    }
}
