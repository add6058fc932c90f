// SPDX-License-Identifier: Apache-2.0
// Runs a scenario with half-working members: their ailments, the starts of the others, and the calm.

internal import GoferBrokeMembership

/// One run of a scenario that has a ``HalfWorkingProfile``.
final class HalfWorkingRun {
    private unowned let simulation: Simulation
    private let scenario: FaultScenario
    private let profile: HalfWorkingProfile
    private let checker: HalfWorkingChecker
    private let workload: HalfWorkingWorkload
    private var isCalm = false

    /// Call it when the places exist, and before they start.
    init(_ simulation: Simulation, scenario: FaultScenario, profile: HalfWorkingProfile) {
        self.simulation = simulation
        self.scenario = scenario
        self.profile = profile
        self.checker = HalfWorkingChecker(simulation, profile: profile)
        self.workload = HalfWorkingWorkload(simulation, profile: profile, checker: self.checker)
        simulation.deaths.faulty = Set(profile.sick.map { Int32($0.node) })
        // Frequent saves would take most of the run's time.
        simulation.sharedSaveDelay = .seconds(2)
    }

    func run() -> FaultOutcome {
        self.planSteps()
        self.simulation.schedule(after: self.profile.onset / 2) { _ in self.workload.begin() }
        self.simulation.schedule(after: self.profile.onset) { _ in self.beginTrouble() }
        self.simulation.run(for: self.scenario.calmAt)
        let calm = self.simulation.violations.isEmpty ? self.runCalm() : nil
        return FaultOutcome(
            violations: self.simulation.violations,
            calm: calm,
            virtualTime: .seconds(self.simulation.seconds),
            nodeSeconds: self.simulation.seconds * Double(self.scenario.nodes),
            fingerprint: self.simulation.fingerprint,
            calls: self.workload.calls.counts,
            operations: self.checker.counts,
            longestWaits: self.checker.longestWaits
        )
    }

    private func planSteps() {
        for place in self.simulation.places where !self.profile.joiners.contains(Int(place.slot)) {
            let pause = self.simulation.roll { $0.time(in: .zero ... .seconds(1)) }
            self.simulation.schedule(after: place.slot == 0 ? .zero : pause) { _ in self.start(place, keepsData: false) }
        }
        for (number, step) in self.scenario.steps.enumerated() {
            self.simulation.schedule(after: step.time) { simulation in
                simulation.tell { "*** \(step.fault)" }
                if case .start(let node, let keepsData, let isMoved) = step.fault {
                    self.start(simulation.places[node], keepsData: keepsData, isMoved: isMoved)
                } else {
                    simulation.apply(step.fault, valueNumber: UInt64(number + 1))
                }
            }
        }
    }

    /// Like a service manager, it first waits for the end of a process that leaves.
    private func start(_ place: NodePlace, keepsData: Bool, isMoved: Bool = false) {
        if place.isRunning, place.isLeaving {
            return self.simulation.schedule(after: .milliseconds(50)) { _ in self.start(place, keepsData: keepsData, isMoved: isMoved) }
        }
        self.simulation.start(place, self.scenario.start(of: place, in: self.simulation, keepsData: keepsData, isMoved: isMoved))
    }

    // MARK: Ailments

    private func beginTrouble() {
        for member in self.profile.sick {
            let place = self.simulation.places[member.node]
            self.simulation.tell { "*** \(place.name) is sick: \(member.ailment.text)" }
            self.begin(member.ailment, at: place)
            self.workload.beginLargeWrites(at: place)
        }
        if !self.profile.regions.isEmpty { self.cutRegions() }
    }

    private func begin(_ ailment: Ailment, at place: NodePlace) {
        switch ailment {
        case .slow(let rate):
            place.narrowInbound = NarrowLink(bytesPerSecond: UInt64(rate))
            place.narrowOutbound = NarrowLink(bytesPerSecond: UInt64(rate))
        case .starved(let paused, let running, let turnCost):
            self.simulation.setTurnCost(turnCost, of: place)
            self.repeatUntilCalm(every: paused + running) { self.simulation.freeze(place, for: paused) }
        case .mtuHole(let size): place.largestSegment = size
        case .crashLoop(let down, let running):
            self.repeatUntilCalm(every: down + running) {
                self.simulation.kill(place)
                self.simulation.schedule(after: down) { _ in self.start(place, keepsData: true) }
            }
        }
    }

    private func repeatUntilCalm(every period: Duration, _ body: @escaping () -> Void) {
        guard !self.isCalm else { return }
        body()
        self.simulation.schedule(after: period) { _ in self.repeatUntilCalm(every: period, body) }
    }

    private func cutRegions() {
        self.simulation.tell { "*** the link between the regions a and c is down" }
        let placed = zip(self.simulation.places, self.profile.regions)
        self.simulation.changePaths { paths in
            for (one, region) in placed where region == .a {
                for (other, region) in placed where region == .c {
                    paths.setCut(true, from: one, to: other)
                    paths.setCut(true, from: other, to: one)
                }
            }
        }
    }

    // MARK: The calm

    /// Returns how long the members took to agree, or nil if they did not.
    private func runCalm() -> Duration? {
        let simulation = self.simulation
        self.isCalm = true
        self.workload.end()
        simulation.tell { "*** calm" }
        simulation.endFaults()
        for member in self.profile.sick {
            self.start(simulation.places[member.node], keepsData: true)
        }
        let begin = simulation.now
        guard simulation.run(within: FaultScenario.calmBound, step: .milliseconds(250), until: simulation.isAgreed) else {
            if simulation.violations.isEmpty, let violation = simulation.disagreement() { simulation.violate(violation) }
            return nil
        }
        let calm = Duration.microseconds(simulation.now - begin)
        self.checker.checkCalm()
        if simulation.violations.isEmpty { self.workload.calls.checkCalm() }
        return calm
    }
}
