// SPDX-License-Identifier: Apache-2.0
// Requests, queries, user events and receipts on a simulated node.

public import GoferBroke

extension SimulatedNode {
    /// Carries the calls of the node's present process. Services and subscriptions end with that process.
    ///
    /// A call needs simulated time, so start it from a handler or inside ``SimulatedCluster/run(within:_:)``. Anywhere else it throws
    /// `invalidArgument`. It throws `busy` while the process is frozen, and `closed` if no process runs or the process ends.
    public var messenger: Messenger? {
        self.core.withHost { host -> Messenger in
            let place = host.simulation.places[Int(self.slot)]
            let isOpen = place.isRunning && !host.hasCallerEnded(at: place)
            if isOpen, let messenger = host.nodes[Int(self.slot)].messenger { return messenger }
            let backend = SimulatedCallBackend(self.core, process: place.process)
            let messenger = Messenger(node: self.name, backend: backend, log: self.makeLog())
            if isOpen {
                host.nodes[Int(self.slot)].messenger = messenger
            } else {
                messenger.stop()
            }
            return messenger
        }
    }

    /// It holds the core weakly, because the core owns the messenger.
    private func makeLog() -> ApplicationLog {
        ApplicationLog { [weak core = self.core] in
            .microseconds(core?.withHost { $0.simulation.now } ?? 0)
        } write: { [weak core = self.core, name = self.name] message, metadata in
            let line = "\(name) warns: \(message)" + metadata.map { " \($0.key)=\($0.value)" }.joined()
            core?.withHost { $0.tell(line) }
        }
    }
}

/// Connects a messenger to the engine of one simulated process. `ClusterHost` delivers the engine's events.
private struct SimulatedCallBackend: CallBackend {
    /// Weak, because the core owns the messenger.
    private weak var core: ClusterCore?
    private let scheduler: ApplicationScheduler
    private let process: SimulatedProcess

    init(_ core: ClusterCore, process: SimulatedProcess) {
        self.core = core
        self.scheduler = core.scheduler
        self.process = process
    }

    func start(_ call: Call, opened: (UInt64) -> Void) throws(GoferBrokeError) {
        guard let core = self.core else { throw Self.ended(call.operation) }
        _ = try core.activity(for: call.operation)
        try core.withHost { host throws(GoferBrokeError) in
            let place = try host.awake(self.process.slot, call.operation)
            guard host.isCurrent(self.process), let engine = place.engine else { throw Self.ended(call.operation) }
            host.lastCallID += 1
            try engine.call(call, id: host.lastCallID, now: place.clock(host.simulation.now))
            opened(host.lastCallID)
            host.simulation.settle(place)
        }
    }

    func emit(_ call: Call) throws(GoferBrokeError) {
        guard let core = self.core else { throw Self.ended(call.operation) }
        try core.withHost { host throws(GoferBrokeError) in
            let place = try host.awake(self.process.slot, call.operation)
            guard host.isCurrent(self.process), let engine = place.engine else { throw Self.ended(call.operation) }
            try engine.emit(call, now: place.clock(host.simulation.now))
            host.simulation.settle(place)
        }
    }

    func cancel(_ id: UInt64) {
        self.whenAwake { $0.cancel(id, now: $1) }
    }

    func serve(_ topic: String, isServed: Bool) throws(GoferBrokeError) {
        guard let core = self.core else { throw Self.ended("serve \(topic)") }
        try core.withHost { host throws(GoferBrokeError) in
            guard host.isCurrent(self.process), let engine = host.simulation.places[Int(self.process.slot)].engine else {
                throw Self.ended("serve \(topic)")
            }
            try engine.serve(topic, isServed: isServed)
        }
    }

    func answer(_ id: UInt64, with reply: CallReply) {
        self.whenAwake { $0.answer(id, with: reply, now: $1) }
    }

    func spawnHandler(of topic: String, _ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        self.scheduler.spawn("the request handler of \(topic)", in: self.process, body).task
    }

    /// Gives `body` the engine and its clock: now, or when the process thaws, or never if it has ended.
    private func whenAwake(_ body: @escaping @Sendable (EngineHandle, UInt64) -> Void) {
        self.core?.withHost { host in
            let place = host.simulation.places[Int(self.process.slot)]
            guard host.isCurrent(self.process), let engine = place.engine else { return }
            guard !place.isFrozen else { return host.post(to: self.process) { _ in self.whenAwake(body) } }
            body(engine, place.clock(host.simulation.now))
            host.simulation.settle(place)
        }
    }

    private static func ended(_ operation: String) -> GoferBrokeError {
        GoferBrokeError(code: .closed, operation: operation, reason: "the node's process has ended")
    }
}
