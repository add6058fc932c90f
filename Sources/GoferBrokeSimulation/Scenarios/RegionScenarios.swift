// SPDX-License-Identifier: Apache-2.0
// A cluster that spans distant regions.

internal import GoferBroke
internal import GoferBrokeMembership

extension Scenario {
    static let regions = Scenario(
        "regions",
        "three regions, 80, 150 and 220 ms apart, with 1 % loss for an hour: no node may be declared dead",
        nodes: 90,
        atLeast: 3,
        takesDuration: true
    ) { run in
        let simulation = run.makeSimulation { $0.usesTraversal = true }
        // This runs when the places exist and before any node starts, so the cluster also forms on this network.
        simulation.schedule(after: .zero) { $0.changePaths { $0.spreadOverRegions(loss: 0.01) } }
        guard run.build(simulation) else { return }
        let duration = run.options.duration ?? .seconds(3_600)
        for step in 1...100 {
            simulation.run(for: duration / 100)
            run.progress(Double(step) / 100)
        }
        run.settle(simulation)
        run.report("deaths", Double(simulation.deaths.count), atMost: 0)
    }

    static let detour = Scenario(
        "detour",
        "the link between two regions is down, and a third reaches both: suspicions end, and real failures are still noticed",
        nodes: 60,
        atLeast: 9,
        takesDuration: true
    ) { run in
        let layout = DetourLayout(seed: run.options.seed)
        let simulation = run.makeSimulation()
        simulation.schedule(after: .zero) { layout.arrange($0) }
        guard run.build(simulation) else { return }
        simulation.run(for: .seconds(35))
        let west = layout.places(.west, simulation)
        let middle = layout.places(.middle, simulation)
        let east = layout.places(.east, simulation)

        simulation.changePaths { $0.cut(west, from: east, isOneWay: layout.isOneWay) }
        run.report("suspicions_in_first_30_s", simulation.countSuspicions(for: .seconds(30)))
        let duration = run.options.duration ?? .seconds(120)
        run.report("later_suspicions_per_minute", simulation.countSuspicions(for: duration) * 60 / duration.inSeconds, atMost: 2)
        run.report("deaths", Double(simulation.deaths.count), atMost: 0)
        run.progress(0.7)

        guard let victim = east.last else { return }
        let times = Scenario.timesOfDeath(of: victim, in: simulation, within: .seconds(60)) { simulation.cutPower(victim) }
        run.report("silent_host_dead_s", times.count == run.nodeCount - 1 ? times.max() : nil, atMost: 8)
        run.report("suspicions_in_next_20_s", simulation.countSuspicions(for: .seconds(20)))

        let missed = simulation.timeUntilMissed(east.dropLast(), by: west) {
            if layout.losesMiddle {
                middle.forEach { simulation.cutPower($0) }
            } else {
                simulation.changePaths { $0.cut(middle, from: east, isOneWay: false) }
            }
        }
        run.report("lost_detour_noticed_s", missed?.inSeconds, atMost: 8)
        simulation.changePaths { $0.heal() }
        run.settle(simulation)
    }
}

/// Two large regions and a small one between them. The four lowest bits of the seed choose the variant.
private struct DetourLayout {
    enum Region {
        case west
        case middle
        case east
    }

    let middleCount: Int32
    let hasZones: Bool
    let isOneWay: Bool
    /// Whether the detour ends because the middle region loses power. Otherwise its link to the east fails.
    let losesMiddle: Bool

    init(seed: UInt64) {
        self.middleCount = seed & 1 == 0 ? 3 : 1
        self.hasZones = seed & 2 != 0
        self.isOneWay = seed & 4 != 0
        self.losesMiddle = seed & 8 != 0
    }

    /// The middle region has none of the seeds, which are the first three nodes.
    private func region(of place: NodePlace) -> Region {
        if (3..<3 + self.middleCount).contains(place.slot) {
            return .middle
        }
        return place.slot % 2 == 0 ? .west : .east
    }

    func places(_ region: Region, _ simulation: Simulation) -> [NodePlace] {
        simulation.places.filter { self.region(of: $0) == region }
    }

    func arrange(_ simulation: Simulation) {
        for place in simulation.places where self.hasZones {
            place.configuredTags["zone"] = "\(self.region(of: place))"
        }
        let oneWayMilliseconds: [Set<Region>: Int] = [[.west, .middle]: 20, [.middle, .east]: 40, [.west, .east]: 75]
        simulation.changePaths { paths in
            for from in simulation.places {
                for to in simulation.places {
                    guard let delay = oneWayMilliseconds[[self.region(of: from), self.region(of: to)]] else { continue }
                    paths.setDelay(PathDelay(latency: .milliseconds(delay), jitter: .milliseconds(2)), from: from, to: to)
                }
            }
        }
    }
}

extension Simulation {
    /// Runs for `duration`. A suspicion of a running member counts once, however many nodes see it.
    fileprivate func countSuspicions(for duration: Duration) -> Double {
        var suspicions: Set<String> = []
        let names = Set(self.running.map(\.name))
        self.onMember = { _, member, _ in
            if member.status == .suspect, names.contains(member.name) {
                suspicions.insert("\(member.name) \(member.incarnation)")
            }
        }
        self.run(for: duration)
        self.onMember = nil
        return Double(suspicions.count)
    }

    /// The time after `fault` until no observer lists any of `members` as alive.
    fileprivate func timeUntilMissed(_ members: [NodePlace], by observers: [NodePlace], after fault: () -> Void) -> Duration? {
        let names = Set(members.map(\.name))
        var missed = Dictionary(uniqueKeysWithValues: observers.map { ($0.slot, Set<String>()) })
        self.onMember = { observer, member, _ in
            guard names.contains(member.name) else { return }
            if member.status == .alive {
                missed[observer.slot]?.remove(member.name)
            } else {
                missed[observer.slot]?.insert(member.name)
            }
        }
        defer { self.onMember = nil }
        let begin = self.now
        fault()
        let isMissed = self.run(within: .seconds(120), step: .milliseconds(100)) { missed.values.allSatisfy { $0.count == names.count } }
        return isMissed ? .microseconds(Int64(self.now - begin)) : nil
    }
}

extension PathChanges {
    /// A one-way cut loses only the packets that `senders` send.
    fileprivate mutating func cut(_ senders: [NodePlace], from receivers: [NodePlace], isOneWay: Bool) {
        for sender in senders {
            for receiver in receivers {
                self.setCut(true, from: sender, to: receiver)
                self.setCut(!isOneWay, from: receiver, to: sender)
            }
        }
    }

    /// Node n is in region n modulo 3. Every path loses the share `loss` of its packets, also within a region.
    mutating func spreadOverRegions(loss: Double) {
        // One way, for the regions 0 and 1, 0 and 2, and 1 and 2.
        let delays = [80, 150, 220].map { PathDelay(latency: .milliseconds($0), jitter: .microseconds($0 * 100)) }
        for from in self.places {
            for to in self.places where from.slot % 3 != to.slot % 3 {
                self.setDelay(delays[Int(from.slot % 3 + to.slot % 3) - 1], from: from, to: to)
            }
        }
        self.setLossEverywhere(loss)
    }
}
