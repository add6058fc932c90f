// SPDX-License-Identifier: Apache-2.0
// The writes and calls of a cluster with half-working members.

internal import GoferBroke
internal import GoferBrokeMembership

/// The application on all nodes. ``CallWorkload`` checks that the outcomes of its calls are true, and the checker that they come in time.
final class HalfWorkingWorkload {
    private final class SharedReceipt {
        enum Wait: String {
            case all, majority
        }

        let write: TrackedWrite
        let wait: Wait
        var outcomes: [String: MemberOutcome] = [:]
        var hasSucceeded = false

        init(for write: TrackedWrite, wait: Wait) {
            self.write = write
            self.wait = wait
        }
    }

    private static let group: DeltaLabel = "half"
    private static let smallSize = 16
    /// More than a packet holds.
    private static let largeSize = 2_000
    private static let renewalPause = Duration.seconds(1)
    private static let batchesPerSecond = 10
    /// The id of each wait for the sync. Those of ``CallWorkload`` are below it, and those of shared receipts above.
    private static let syncID: UInt64 = 1 << 32

    let calls: CallWorkload
    private unowned let simulation: Simulation
    private let profile: HalfWorkingProfile
    private let checker: HalfWorkingChecker
    private var random: SimulationRandom
    private var isRunning = false
    private var lastNumber: UInt64 = 0
    private var steadyWriteCount = 0
    private var firstRenewal: (write: TrackedWrite, time: UInt64)?
    private var sharedReceipts: [UInt64: SharedReceipt] = [:]

    /// Call it before any node starts.
    init(_ simulation: Simulation, profile: HalfWorkingProfile, checker: HalfWorkingChecker) {
        self.simulation = simulation
        self.profile = profile
        self.checker = checker
        self.random = SimulationRandom(seed: simulation.options.seed ^ 0x4a1f_4a1f_4a1f_4a1f)
        self.calls = CallWorkload(simulation, profile: CallProfile())
        self.calls.isCalm = true
        let prepareCalls = simulation.onStart
        simulation.onStart = { place, engine, start in
            prepareCalls?(place, engine, start)
            checker.noteStart(of: place)
            self.calls.whenAwake(place, after: .zero) { self.waitForSync(at: place) }
        }
        let handleCalls = simulation.onEvent
        simulation.onEvent = { place, event in
            if !self.take(event, at: place) { handleCalls?(place, event) }
        }
    }

    func begin() {
        self.isRunning = true
        let writer = self.simulation.places[HalfWorkingProfile.writer]
        self.repeatAction(after: .zero...(self.profile.interval * 2)) { self.act() }
        self.repeatAction(after: Self.renewalPause...Self.renewalPause) { self.renew(at: writer) }
        guard let load = self.profile.load else { return }
        let pause = Duration.seconds(1) / Self.batchesPerSecond
        self.repeatAction(after: pause...pause) { self.writeBatch(of: load, at: writer) }
    }

    /// A sick member announces values that it can deliver only slowly, or not at all.
    func beginLargeWrites(at place: NodePlace) {
        self.repeatAction(after: .milliseconds(500) ... .seconds(6)) {
            self.calls.whenAwake(place, after: .zero) {
                guard self.isRunning else { return }
                if self.random.chance(0.5) {
                    self.writeOwn(size: Self.largeSize, at: place)
                } else {
                    self.writeShared(size: Self.largeSize, at: place)
                }
            }
        }
    }

    func end() {
        self.isRunning = false
    }

    private func repeatAction(after pauses: ClosedRange<Duration>, _ body: @escaping () -> Void) {
        self.simulation.schedule(after: self.random.time(in: pauses)) { _ in
            guard self.isRunning else { return }
            body()
            self.repeatAction(after: pauses, body)
        }
    }

    private func act() {
        let sick = self.simulation.running.filter { self.profile.isSick($0) && !$0.isFrozen }
        guard let place = self.random.pick(self.checker.members + sick) else { return }
        let size = self.random.chance(0.1) ? Self.largeSize : Self.smallSize
        switch self.random.below(7) {
        case 0: self.call(.request, from: place, size: size)
        case 1: self.call(.query, from: place, size: size)
        case 2: self.call(.event, from: place, size: size)
        case 3, 4: self.writeOwn(size: size, at: place)
        default: self.writeShared(size: size, at: place)
        }
    }

    // MARK: Calls

    @discardableResult
    private func call(_ kind: Call.Kind, from place: NodePlace, size: Int, write: WriteLedger.Write? = nil) -> CallRecord {
        let call = self.calls.makeCall(kind, from: place, timeout: self.checker.callLimit)
        call.topic = CallWorkload.topic
        call.payload = [UInt8](number: call.id, size: size)
        call.write = write
        if kind == .request { call.names = [self.random.pick(self.simulation.running)?.name ?? place.name] }
        self.checker.expectAnswers(to: "\(kind) \(call.id)", from: place, names: call.names) { call.outcomes[$0] }
        self.calls.start(call)
        return call
    }

    private func askForReceipt(of write: TrackedWrite, wait: SharedReceipt.Wait) {
        let place = write.writer.place
        let receipt = SharedReceipt(for: write, wait: wait)
        let id = Self.syncID + write.number
        self.sharedReceipts[id] = receipt
        let name = "receipt of `\(wait.rawValue)` for \(write)"
        switch wait {
        case .all: self.checker.expectAnswers(to: name, from: place, names: nil) { receipt.outcomes[$0] }
        case .majority: self.checker.expectSuccess(of: name, from: place) { receipt.hasSucceeded }
        }
        var call = Call(.sharedReceipt, timeout: self.checker.callLimit, group: write.group, key: write.key)
        call.needsMajority = wait == .majority
        self.attempt(at: place) { engine, now in try engine.call(call, id: id, now: now) }
    }

    /// The wait ends shortly before the checker's limit, and its error says what the sync lacks.
    private func waitForSync(at place: NodePlace) {
        let call = Call(.sync, timeout: self.profile.limits.sync * 0.99)
        self.attempt(at: place) { engine, now in try engine.call(call, id: Self.syncID, now: now) }
    }

    /// Returns false if the event is for ``CallWorkload``.
    private func take(_ event: NodeEvent, at place: NodePlace) -> Bool {
        switch event {
        case .call(.done(let outcome, _)) where outcome.id == Self.syncID:
            if case .failure(let error) = outcome.result { self.checker.noteStall(of: place, reason: error.reason) }
        case .call(.answer(let outcome)) where outcome.id > Self.syncID:
            self.sharedReceipts[outcome.id]?.outcomes[outcome.member] = MemberOutcome(outcome.result)
        case .call(.done(let outcome, let successCount)) where outcome.id > Self.syncID:
            guard let receipt = self.sharedReceipts.removeValue(forKey: outcome.id), case .success = outcome.result else { break }
            receipt.hasSucceeded = true
            // A sick member that considers the others dead gets a receipt of `all` from itself.
            let isOfMost = receipt.wait == .majority || 2 * successCount > self.simulation.running.count
            if isOfMost { self.checker.noteReceipt(for: receipt.write) }
        default: return false
        }
        return true
    }

    // MARK: Writes

    private func attempt(at place: NodePlace, _ body: (EngineHandle, UInt64) throws -> Void) {
        guard let engine = place.engine else { return }
        do {
            try body(engine, place.clock(self.simulation.now))
            self.simulation.settle(place)
        } catch {
            self.simulation.violate(.write, at: place, "\(error)")
        }
    }

    private func nextWrite(_ kind: TrackedWrite.Kind, key: DeltaLabel, at place: NodePlace) -> TrackedWrite {
        self.lastNumber += 1
        return TrackedWrite(kind: kind, writer: ProcessName(place), group: Self.group, key: key, number: self.lastNumber)
    }

    private func writeOwn(size: Int, at place: NodePlace) {
        guard let write = self.calls.write("item", size: size, at: place, isOrdered: false) else { return }
        let tracked = TrackedWrite(kind: .own, writer: ProcessName(place), group: WriteLedger.group, key: write.key, number: write.number)
        self.checker.expectEverywhere(tracked)
        if self.random.chance(0.6) { self.call(.receipt, from: place, size: 0, write: write) }
    }

    /// Each key has one writer, so that its numbers grow.
    private func writeShared(size: Int, at place: NodePlace) {
        let write = self.nextWrite(.shared, key: DeltaLabel(place.name), at: place)
        let name = SharedName(group: write.group, key: write.key)
        self.simulation.tell { "\(place.name) makes \(write), \(size) bytes" }
        self.attempt(at: place) { engine, now in
            try engine.writeShared(SharedWrite(name, value: (.bytes, [UInt8](number: write.number, size: size)), timeToLive: nil), now: now)
        }
        self.checker.expectEverywhere(write)
        if self.random.chance(0.8) { self.askForReceipt(of: write, wait: self.random.chance(0.5) ? .all : .majority) }
    }

    /// The TTL leaves each renewal the time that a value may take.
    private func renew(at place: NodePlace) {
        guard self.checker.members.contains(where: { $0 === place }) else { return }
        let delivery = self.profile.limits.delivery
        if let first = self.firstRenewal, self.simulation.now >= first.time + delivery.positiveMicros {
            self.checker.checkRenewed(first.write)
        }
        let write = self.nextWrite(.own, key: "lease", at: place)
        let bytes = [UInt8](number: write.number, size: Self.smallSize)
        let milliseconds = (delivery + Self.renewalPause).positiveMicros / 1_000
        self.attempt(at: place) { engine, now in
            try engine.set(lane: .user, group: write.group, key: write.key, type: .bytes, bytes: bytes, timeToLive: milliseconds, now: now)
        }
        if self.firstRenewal == nil { self.firstRenewal = (write, self.simulation.now) }
        self.writeOwn(size: Self.smallSize, at: place)
    }

    private func writeBatch(of load: HalfWorkingProfile.SteadyLoad, at place: NodePlace) {
        var last: TrackedWrite?
        self.attempt(at: place) { engine, now in
            for _ in 0..<max(load.writesPerSecond / Self.batchesPerSecond, 1) {
                self.steadyWriteCount += 1
                let write = self.nextWrite(.own, key: DeltaLabel("k\(self.steadyWriteCount % load.keyCount)"), at: place)
                let bytes = [UInt8](number: write.number, size: load.size)
                try engine.set(lane: .user, group: write.group, key: write.key, type: .bytes, bytes: bytes, timeToLive: 0, now: now)
                last = write
            }
        }
        if let last, self.random.chance(0.1) { self.checker.expectEverywhere(last) }
    }
}
