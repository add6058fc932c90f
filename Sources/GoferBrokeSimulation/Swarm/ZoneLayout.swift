// SPDX-License-Identifier: Apache-2.0
// The zones of a fault scenario, their printed form, and random ones for the swarm.

internal import GoferBroke
internal import GoferBrokeMembership

/// Which node is in which zone, and when that changes. Zones are numbers, and zone 0 stands for a node without the tag.
///
///     zones 1 2 3 1 2 0
///     zone-distance 0.02s
///     zone-change 12.5s 4 3
struct ZoneLayout: Sendable, Hashable {
    struct Change: Sendable, Hashable {
        var time: Duration
        var node: Int
        var zone: Int
    }

    /// By node. Empty if the scenario has no zones.
    var initial: [Int] = []
    /// The one-way delay between nodes in different zones. Zero leaves the scenario's latency.
    var distance = Duration.zero
    var changes: [Change] = []

    var nodesNamed: [Int] {
        self.initial.indices + self.changes.map(\.node)
    }

    var settingLines: [String] {
        var lines = self.initial.isEmpty ? [] : ["zones " + self.initial.map { "\($0)" }.joined(separator: " ")]
        if self.distance > .zero { lines.append("zone-distance \(self.distance.text)") }
        return lines + self.changes.map { "zone-change \($0.time.text) \($0.node) \($0.zone)" }
    }

    /// Reads the rest of one of its lines. Returns false if it is malformed.
    mutating func take(setting: String, _ words: inout ScenarioWords) -> Bool {
        if setting == "zones" {
            repeat {
                guard let zone = words.natural() else { return false }
                self.initial.append(zone)
            } while !words.isAtEnd
            return true
        }
        guard let time = words.duration(), time >= .zero else { return false }
        if setting == "zone-distance" {
            self.distance = time
            return true
        }
        guard let node = words.natural(), let zone = words.natural() else { return false }
        self.changes.append(Change(time: time, node: node, zone: zone))
        return true
    }

    /// Call it when the places exist, and before they start.
    func apply(to simulation: Simulation) {
        func tag(_ zone: Int) -> String? { zone == 0 ? nil : "zone-\(zone)" }
        for (place, zone) in zip(simulation.places, self.initial) {
            place.configuredTags["zone"] = tag(zone)
        }
        if self.distance > .zero { simulation.separateZones(by: self.distance) }
        for change in self.changes {
            simulation.schedule(after: change.time) {
                $0.move($0.places[change.node], toZone: tag(change.zone))
                // A node that stayed near its old zone would rightly request updates from there, which adds a crossing.
                if self.distance > .zero { $0.separateZones(by: self.distance) }
            }
        }
    }
}

extension Simulation {
    fileprivate func move(_ place: NodePlace, toZone zone: String?) {
        guard !place.isFrozen, !place.isLeaving, place.zone != zone else { return }
        self.tell { "*** \(place.name) moves to \(zone ?? "no zone")" }
        place.configuredTags["zone"] = zone
        guard let engine = place.engine else { return }
        do throws(GoferBrokeError) {
            let now = place.clock(self.now)
            if let zone { try engine.setTag("zone", to: zone, now: now) } else { try engine.deleteTag("zone", now: now) }
            self.settle(place)
        } catch {
            self.violate(.write, at: place, "\(error)")
        }
    }
}

extension FaultScenario {
    /// A random cluster with random faults, whose nodes are in zones. Nodes change their zone, and whole zones fail or are cut off.
    /// A quarter of the clusters make calls, and an eighth are behind NAT routers.
    package static func randomWithZones(seed: UInt64) -> FaultScenario {
        var random = SimulationRandom(seed: seed ^ 0x20e5_20e5_20e5_20e5)
        let kind = random.below(8)
        var scenario: Self = kind < 2 ? .randomWithCalls(seed: seed) : kind == 2 ? .randomWithNAT(seed: seed) : .random(seed: seed)
        let count = random.chance(0.15) ? scenario.nodes : 2 + random.below(3)
        let untagged = random.chance(0.3) ? 0.2 : 0
        func randomZone() -> Int { random.chance(untagged) ? 0 : 1 + random.below(count) }
        scenario.zones.initial = (0..<scenario.nodes).map { _ in randomZone() }
        if random.chance(0.5) { scenario.zones.distance = random.time(in: .milliseconds(1) ... .milliseconds(40)) }
        for _ in 0..<random.below(5) {
            let (time, node) = (random.time(in: .seconds(2)...scenario.calmAt), random.below(scenario.nodes))
            scenario.zones.changes.append(.init(time: time, node: node, zone: randomZone()))
        }
        scenario.addZoneLoss(&random)
        return scenario
    }

    /// The zone returns before the calm. The checks in the calm lose one for good.
    private mutating func addZoneLoss(_ random: inout SimulationRandom) {
        let zone = random.pick(self.zones.initial)
        let all = self.zones.initial.indices
        let (lost, others) = (all.filter { self.zones.initial[$0] == zone }, all.filter { self.zones.initial[$0] != zone })
        guard !others.isEmpty else { return }
        let begin = random.time(in: .seconds(4)...self.calmAt)
        let end = min(begin + random.time(in: .milliseconds(200) ... .seconds(25)), self.calmAt)
        if random.chance(0.3) {
            self.steps += [Step(time: begin, fault: .split([others, lost])), Step(time: end, fault: .heal)]
        } else {
            let isSilent = random.chance(0.5)
            self.steps += lost.map { Step(time: begin, fault: isSilent ? .cutPower($0) : .kill($0)) }
            self.steps += lost.map { Step(time: end, fault: .start($0, keepsData: random.chance(0.5), isMoved: false)) }
        }
        self.steps.sort { $0.time < $1.time }
    }

    /// Whether the calm's network is so even that the tree always delivers before an announcement is acted on.
    var hasEvenNetwork: Bool {
        let hasFarNode = self.steps.contains { if case .far = $0.fault { true } else { false } }
        return !hasFarNode && !self.isHarsh && self.isPushOn && self.latency + self.jitter < .milliseconds(2) && self.behindNAT.isEmpty
            && !self.nat.usesTraversal && self.calls.oldNodes.isEmpty
    }
}
