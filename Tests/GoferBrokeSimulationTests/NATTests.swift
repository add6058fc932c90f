// SPDX-License-Identifier: Apache-2.0

import Testing

@testable import GoferBroke
@testable import GoferBrokeSimulation

/// The simulated NAT routers, and scenarios that use them.
@Suite(.hangLimit, .cpuBound) struct NATTests {
    /// A public node n0, and a node behind each of the routers, after 20 s.
    private func cluster(behind routers: [NATRouter], mayRelay: Bool = true) -> Simulation {
        var options = SimulationOptions(seed: 1)
        options.usesTraversal = true
        let simulation = Simulation(options)
        for (number, router) in ([nil] + routers).enumerated() {
            let place = simulation.addPlace("n\(number)", behind: router)
            place.mayRelay = mayRelay
            simulation.start(place, .init(seeds: number == 0 ? [] : [0]))
        }
        simulation.run(for: .seconds(20))
        return simulation
    }

    private func routers(_ kinds: NATRouter.Kind...) -> [NATRouter] {
        kinds.enumerated().map { NATRouter(number: $0.offset, kind: $0.element) }
    }

    private func link(in simulation: Simulation) -> LinkKind? {
        simulation.places[1].engine?.member("n2")?.link
    }

    @Test func routersThatKeepPortsArePunched() {
        let simulation = self.cluster(behind: self.routers(.keepsPorts, .keepsPorts))
        #expect(self.link(in: simulation) == .punched)
        #expect(simulation.places[0].engine?.member("n1")?.reachability == .behindNAT)
        #expect(simulation.isAgreed() && simulation.violations.isEmpty)
    }

    @Test func randomPortsNeedARelay() {
        let routers = self.routers(.keepsPorts, .randomPorts)
        #expect(self.link(in: self.cluster(behind: routers)) == .relayed)
        #expect(self.link(in: self.cluster(behind: routers, mayRelay: false)) == nil)
    }

    @Test func nodesBehindOneRouterLinkDirectly() {
        let router = NATRouter(number: 0, kind: .randomPorts)
        #expect(self.link(in: self.cluster(behind: [router, router])) == .direct)
    }

    @Test func linksReturnWithin30SecondsOfATableLoss() {
        let simulation = self.cluster(behind: self.routers(.keepsPorts, .keepsPorts))
        simulation.loseTables(ofRouter: 0)
        func hasSeveredLink() -> Bool {
            simulation.connections.contains { $0.isSevered && $0.ends.contains(where: \.isOpen) }
        }
        simulation.run(for: .seconds(1))
        #expect(hasSeveredLink(), "neither end is told")
        #expect(simulation.run(within: .seconds(29)) { !hasSeveredLink() && self.link(in: simulation) == .punched })
        #expect(simulation.run(within: .seconds(10)) { simulation.isAgreed() })
    }

    @Test func randomScenariosArePrintedAndReadBack() throws {
        for seed in UInt64(1)...50 {
            let scenario = FaultScenario.randomWithNAT(seed: seed)
            #expect(try FaultScenario(scenario.description) == scenario, "seed \(seed)")
        }
    }

    @Test(arguments: ["router resets", "router open 2", "router resets 1", "router resets 9", "1.0s lose-tables 1", "1.0s lose-tables"])
    func aBadRouterLineIsRefused(line: String) {
        #expect(throws: FaultScenarioError.self) { try FaultScenario("seed 1\nnodes 4\nrouter resets 1\n\(line)\n9.0s calm\n") }
    }

    @Test func anOutcomeCountsLinksAndTableLosses() throws {
        let scenario = try FaultScenario(
            """
            seed 2
            nodes 4
            cluster unnamed
            traversal on
            router keeps-ports 1
            router keeps-ports 2
            router random-ports 3
            15.0s lose-tables 2
            30.0s calm
            """
        )
        let outcome = scenario.run()
        let counts = try #require(outcome.traversal)
        #expect(outcome.violations.isEmpty)
        #expect(counts.punchedLinks >= 1 && counts.relayedLinks >= 2 && counts.tableLosses == 1)
    }
}
