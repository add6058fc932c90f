// SPDX-License-Identifier: Apache-2.0

import GoferBrokeConfiguration
import Testing

@testable import GoferBroke
@testable import GoferBrokeSimulation

/// The made-up network behaves as TCP does.
@Suite(.hangLimit, .cpuBound) struct NetworkTests {
    /// A few nodes, and all bytes of all streams between them.
    final class World {
        let simulation: Simulation
        private(set) var sent: [StreamName: [UInt8]] = [:]
        private(set) var read: [StreamName: [UInt8]] = [:]

        init(seed: UInt64, nodes: Int, hidden: Set<Int> = []) throws {
            var options = SimulationOptions(seed: seed)
            options.hasConfiguration = false
            self.simulation = Simulation(options)
            self.simulation.onSend = { [unowned self] in self.sent[$0, default: []] += $1 }
            self.simulation.onRead = { [unowned self] in self.read[$0, default: []] += $1 }
            for number in 0..<nodes {
                let place = self.simulation.addPlace("n\(number)")
                place.isBehindNAT = hidden.contains(number)
                self.simulation.start(place, .init(seeds: number == 0 ? [] : [0]))
            }
            try #require(self.simulation.run(within: .seconds(30)) { self.simulation.isConverged(nodes) })
        }

        subscript(_ number: Int) -> NodePlace { self.simulation.places[number] }

        func set(_ number: Int, _ key: String, size: Int = 100) throws {
            let bytes = (0..<size).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ key.utf8.count) }
            try self.simulation.set(self[number], group: "g", key: DeltaLabel(key), bytes: bytes)
        }

        func has(_ number: Int, _ key: String, of owner: Int) -> Bool {
            self[number].engine?.delta(lane: .user, group: "g", key: DeltaLabel(key), from: "n\(owner)") != nil
        }

        /// The connection between two nodes over which both are linked.
        func stream(from: Int, to: Int) throws -> StreamName {
            for at in self[from].links.values where self.simulation.isUsed(at.connection, at.use) {
                let ends = self.simulation.connections[Int(at.connection)].ends
                if ends[0].isOpen, ends[1].isOpen, ends[1 - Int(at.side)].node == Int32(to) {
                    return StreamName(connection: at.connection, use: at.use, side: at.side)
                }
            }
            throw Missing()
        }

        struct Missing: Error {}

        func readCount(_ name: StreamName) -> Int { self.read[name]?.count ?? 0 }
        func sentCount(_ name: StreamName) -> Int { self.sent[name]?.count ?? 0 }
    }

    @Test(arguments: [0.05, 0.3]) func bytesArriveOnceAndInOrderWhateverIsLost(loss: Double) throws {
        let world = try World(seed: 21, nodes: 4)
        world.simulation.changePaths { $0.setLossEverywhere(loss) }
        for number in 0..<40 {
            try world.set(number % 4, "k\(number)", size: number % 5 == 0 ? 40_000 : 300)
            world.simulation.run(for: .milliseconds(50))
        }
        world.simulation.changePaths { $0.heal() }
        world.simulation.run(for: .seconds(30))
        #expect(world.simulation.violations.isEmpty)
        #expect(world.sent.count >= 6)
        for (name, read) in world.read {
            let sent = world.sent[name] ?? []
            #expect(sent.starts(with: read), "\(name): \(read.count) of \(sent.count) bytes")
        }
        for number in 0..<40 {
            #expect((0..<4).allSatisfy { world.has($0, "k\(number)", of: number % 4) }, "k\(number)")
        }
    }

    @Test func theRetransmissionTimerDoubles() throws {
        let world = try World(seed: 22, nodes: 2)
        let name = try world.stream(from: 0, to: 1)
        world.simulation.changePaths { $0.setCut(true, from: world[0], to: world[1]) }
        try world.set(0, "k")
        let begin = world.simulation.now
        var times: [UInt64] = []
        var backoff: UInt64 = 0
        while world.simulation.step(until: begin + 7_000_000) {
            guard world.simulation.isUsed(name.connection, name.use) else { break }
            let stream = world.simulation.connections[Int(name.connection)].ends[Int(name.side)].stream
            if stream.backoff != backoff {
                backoff = stream.backoff
                times.append(world.simulation.now - begin)
            }
        }
        // Before it doubles, the tail is probed once. The timer begins when the packet has left, which takes its microsecond.
        let pauses = zip(times.dropFirst(), times).map { $0 - $1 }
        #expect(pauses == [400_001, 800_001, 1_600_001, 3_200_001])
        #expect((400_000...401_000).contains(times.first ?? 0), "\(times)")
    }

    @Test func aCutPathIsSilent() throws {
        let world = try World(seed: 23, nodes: 2)
        let (out, back) = (try world.stream(from: 0, to: 1), try world.stream(from: 1, to: 0))
        world.simulation.changePaths { $0.split([[world[0]], [world[1]]]) }
        let before = (world.readCount(out), world.readCount(back), world.sentCount(out))
        try world.set(0, "k")
        world.simulation.run(for: .seconds(3))
        #expect(world.sentCount(out) > before.2)
        #expect(world.readCount(out) == before.0 && world.readCount(back) == before.1)
        #expect(world[0].links.count == 1 && world[1].links.count == 1, "nobody is told that the connection is useless")
        world.simulation.changePaths { $0.heal() }
        world.simulation.run(for: .seconds(4))
        #expect(world.has(1, "k", of: 0), "what was sent meanwhile arrives")
    }

    @Test func onlyOneDirectionIsCut() throws {
        let world = try World(seed: 24, nodes: 2)
        let (out, back) = (try world.stream(from: 0, to: 1), try world.stream(from: 1, to: 0))
        world.simulation.changePaths { $0.setCut(true, from: world[0], to: world[1]) }
        let before = (world.readCount(out), world.readCount(back))
        try world.set(0, "to")
        try world.set(1, "fro")
        world.simulation.run(for: .seconds(3))
        #expect(world.readCount(out) == before.0, "nothing gets there")
        #expect(world.readCount(back) > before.1, "but what comes from there arrives")
        #expect(world.has(0, "fro", of: 1) && !world.has(1, "to", of: 0))
    }

    @Test func aKilledProcessIsToldByItsHostAndAHostWithoutPowerByNobody() throws {
        let world = try World(seed: 25, nodes: 3)
        world.simulation.kill(world[1])
        world.simulation.run(for: .milliseconds(5))
        #expect(throws: World.Missing.self) { try world.stream(from: 0, to: 1) }
        world.simulation.cutPower(world[2])
        world.simulation.run(for: .seconds(1))
        let links = world[0].links.values.filter { at in
            world.simulation.isUsed(at.connection, at.use) && world.simulation.connections[Int(at.connection)].ends[Int(at.side)].isOpen
        }
        #expect(!links.isEmpty, "to the other side the connection looks well")
    }

    @Test func aFrozenProcessGetsAllInOneBurst() throws {
        let world = try World(seed: 26, nodes: 2)
        let back = try world.stream(from: 1, to: 0)
        world.simulation.freeze(world[1], for: .seconds(3))
        let (changes, sent) = (world[1].engine?.changeNumber, world.sentCount(back))
        for number in 0..<20 {
            try world.set(0, "k\(number)")
            world.simulation.run(for: .milliseconds(100))
        }
        #expect(world[1].engine?.changeNumber == changes && world.sentCount(back) == sent, "nothing in, nothing out")
        #expect(world.simulation.run(within: .milliseconds(1_200), step: .milliseconds(1)) { world.has(1, "k0", of: 0) })
        #expect((0..<20).allSatisfy { world.has(1, "k\($0)", of: 0) }, "all at once")
        #expect(world.simulation.violations.isEmpty)
    }

    @Test func whatComesBeforeAConnectionIsAcceptedIsKept() throws {
        let world = try World(seed: 26, nodes: 1)
        world.simulation.freeze(world[0], for: .milliseconds(100))
        world.simulation.start(world.simulation.addPlace("n1"), .init(seeds: [0]))
        #expect(world.simulation.run(within: .milliseconds(200), step: .milliseconds(1)) { world.simulation.isConverged(2) })
    }

    @Test func aSlowProcessTakesItsTime() throws {
        let world = try World(seed: 27, nodes: 2)
        world.simulation.setTurnCost(.milliseconds(300), of: world[1])
        try world.set(0, "k")
        world.simulation.run(for: .milliseconds(5))
        try world.set(0, "l")
        world.simulation.run(for: .milliseconds(200))
        #expect(world.has(1, "k", of: 0))
        #expect(!world.has(1, "l", of: 0), "it is still at its last turn")
        world.simulation.run(for: .seconds(2))
        #expect(world.has(1, "l", of: 0))
    }

    @Test func nobodyDialsWhoIsBehindANAT() throws {
        let world = try World(seed: 28, nodes: 5, hidden: [3])
        world.simulation.run(for: .seconds(60))
        let hidden = world.simulation.connections.filter { !$0.isFree && $0.ends.allSatisfy(\.isOpen) && $0.ends.contains { $0.node == 3 } }
        #expect(!hidden.isEmpty)
        #expect(hidden.allSatisfy { $0.ends[0].node == 3 }, "it dials all of its connections itself")
        #expect(world.simulation.isConverged(5))
    }

    /// Accusations and refutations used to follow each other as fast as the network carried them, with 280 dials a second and node.
    /// With a single node that can be dialled the others have no link but to that one, and cut it off after half a minute.
    @Test(arguments: [8: 4, 24: 12, 22: 21]) func whomNobodyCanDialIsNotSuspectedForIt(count: Int, hidden: Int) throws {
        let world = try World(seed: 31, nodes: count, hidden: Set(count - hidden..<count))
        func probes() -> UInt64 { world.simulation.places.reduce(0) { $0 + ($1.engine?.statistics.probes ?? 0) } }
        var suspicions = 0
        world.simulation.onMember = { _, member, _ in suspicions += member.status == .suspect ? 1 : 0 }
        let before = probes()
        world.simulation.run(for: .seconds(120))
        #expect(suspicions == 0)
        #expect(probes() - before < UInt64(count * 120 * 5), "five a second and node")
    }

    @Test func distanceAndBandwidthTakeTime() throws {
        let world = try World(seed: 29, nodes: 2)
        world.simulation.changePaths { $0.setDelay(PathDelay(latency: .milliseconds(200)), of: world[1]) }
        try world.set(0, "k")
        world.simulation.run(for: .milliseconds(190))
        #expect(!world.has(1, "k", of: 0))
        world.simulation.run(for: .milliseconds(20))
        #expect(world.has(1, "k", of: 0))

        var options = SimulationOptions(seed: 30)
        options.hasConfiguration = false
        options.bandwidth = 100_000
        let narrow = Simulation(options)
        for number in 0..<2 {
            narrow.start(narrow.addPlace("n\(number)"), .init(seeds: number == 0 ? [] : [0]))
        }
        try #require(narrow.run(within: .seconds(30)) { narrow.isConverged(2) })
        let begin = narrow.now
        try narrow.set(narrow.places[0], group: "g", key: "big", bytes: [UInt8](repeating: 7, count: 50_000))
        try #require(
            narrow.run(within: .seconds(5)) {
                narrow.places[1].engine?.delta(lane: .user, group: "g", key: "big", from: "n0") != nil
            }
        )
        #expect((490_000...700_000).contains(narrow.now - begin), "50,000 bytes at 100,000 a second: \(narrow.now - begin) us")
    }

    /// Swarm 910700: what waited in the host's own queue was sent again every 200 ms, until there was no room for anything else.
    @Test func whatHasNotLeftIsNotSentAgain() throws {
        // The engine itself repeats up to a tenth after GRAFTs, and how much varies with the seed.
        let times = try [33, 34, 35].map(self.timeOfABroadcastOverANarrowUplink).sorted()
        #expect((29_000_000...32_000_000).contains(times[1]), "200,000 bytes to 15 others: \(times) us")
    }

    private func timeOfABroadcastOverANarrowUplink(seed: UInt64) throws -> UInt64 {
        var options = SimulationOptions(seed: seed)
        options.hasConfiguration = false
        options.bandwidth = 100_000
        let narrow = Simulation(options)
        for number in 0..<16 {
            narrow.start(narrow.addPlace("n\(number)"), .init(seeds: number == 0 ? [] : [0]))
        }
        try #require(narrow.run(within: .seconds(30)) { narrow.isConverged(16) })
        narrow.changePaths { $0.setLossEverywhere(1e-9) }
        let begin = narrow.now
        let sentBefore = try #require(narrow.places[0].engine).statistics.bytesSent
        for key in 0..<10 {
            try narrow.set(narrow.places[0], group: "g", key: DeltaLabel("k\(key)"), bytes: [UInt8](repeating: 7, count: 20_000))
        }
        try #require(
            narrow.run(within: .seconds(120)) {
                narrow.places.allSatisfy { $0.engine?.delta(lane: .user, group: "g", key: "k9", from: "n0") != nil }
            }
        )
        // Some have it from others, while the first still sends: its own uplink is what is measured.
        try #require(narrow.run(within: .seconds(10)) { narrow.places[0].uplinkFreeAt / 1_000 <= narrow.now })
        let sent = try #require(narrow.places[0].engine).statistics.bytesSent - sentBefore
        #expect(narrow.now - begin <= sent * 10 + 200_000, "the uplink carries only the \(sent) bytes that the engine sent")
        return narrow.now - begin
    }

    @Test func whoMovesTakesNobodysAddress() throws {
        let simulation = Simulation(SimulationOptions(seed: 31))
        let places = [simulation.addPlace("n"), simulation.addPlace("n-1")]
        simulation.start(places[0], .init())
        simulation.kill(places[0])
        simulation.start(places[0], .init(isMoved: true))
        #expect(places[0].host != places[1].host)
        #expect(simulation.placeByHost[places[1].host] == places[1].slot)
        #expect(simulation.placeByHost[places[0].host] == places[0].slot)
    }

    /// Seed 500305 of the swarm ended the simulator here: the next SYN found nobody at the old address.
    @Test func whoMovesStillAnswersForWhatItAccepted() throws {
        let simulation = Simulation(SimulationOptions(seed: 32))
        let places = [simulation.addPlace("n0"), simulation.addPlace("n1")]
        simulation.start(places[0], .init())
        simulation.changePaths { $0.setCut(true, from: places[0], to: places[1]) }
        simulation.start(places[1], .init(seeds: [0]))
        simulation.run(for: .milliseconds(500))
        let accepted = simulation.connections.indices.filter { simulation.connections[$0].ends.last?.isOpen == true }
        let uses = accepted.map { simulation.connections[$0].use }
        try #require(!accepted.isEmpty, "taken, and the answer was lost")
        simulation.kill(places[0])
        simulation.start(places[0], .init(isMoved: true))
        simulation.run(for: .seconds(5))
        #expect(simulation.violations.isEmpty)
        for (number, use) in zip(accepted, uses) where simulation.isUsed(Int32(number), use) {
            #expect(simulation.connections[number].ends[1].node == places[0].slot)
        }
    }
}
