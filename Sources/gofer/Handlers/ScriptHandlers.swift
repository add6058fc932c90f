// SPDX-License-Identifier: Apache-2.0
// Connects a node's events and queries to its script handlers.

internal import GoferBroke
internal import GoferBrokeConfiguration
internal import Logging

/// The script handlers of one node. Each has its own queues, so a slow script delays no other handler.
struct ScriptHandlers: Sendable {
    private struct Handler {
        let filters: Set<ScriptHandler.Filter>
        /// Member events, user events and changes, which run one at a time and in order.
        let events: ScriptQueue
        let queries: ScriptQueue
    }

    private let node: GossipNode
    private let logger: Logger
    private let handlers: [Handler]

    init(node: GossipNode, environment: [String: String], logger: Logger) {
        let scripts = node.nodeConfiguration.scripts
        let inherited = environment
        let environment = ScriptEnvironment(node: node, inherited: inherited)
        self.node = node
        self.logger = logger
        self.handlers = scripts.handlers.enumerated().map { index, handler in
            // The log has a handler's position instead of its command, which can contain credentials.
            var logger = logger
            logger[metadataKey: "handler"] = "\(index + 1)"
            // The shell runs a script with a byte order mark itself, so some faults never make a run fail.
            if let fault = ScriptFile.fault(inShellCommand: handler.command, environment: inherited, needsInterpreterLine: false) {
                logger.warning("a handler's script cannot start as written", metadata: ["detail": "\(fault)"])
            }
            func queue(width: Int) -> ScriptQueue {
                ScriptQueue(command: handler.command, width: width, limits: scripts, environment: environment, logger: logger)
            }
            return Handler(filters: handler.filters, events: queue(width: 1), queries: queue(width: scripts.concurrentQueriesMax))
        }
    }

    /// Runs the handlers while `body` runs the node, and then kills the scripts that still run.
    func run(during body: () async throws -> Void) async throws {
        let filters = Set(self.handlers.flatMap(\.filters))
        for case .query(let name) in filters {
            try self.node.serve(RequestKey<[UInt8], [UInt8]>(name ?? "*")) { payload, sender in
                try await self.answer(payload, from: sender)
            }
        }
        let result: Result<Void, any Error> = await withTaskGroup(of: Void.self) { group in
            if filters.contains(where: { if case .member = $0 { true } else { false } }) {
                group.addTask { await self.forwardMemberEvents() }
            }
            if filters.contains(where: { if case .user = $0 { true } else { false } }) {
                // Subscribe before the node joins, because user events are not replayed.
                let events = self.node.userEvents(EventKey<[UInt8]>("*"))
                group.addTask {
                    for await event in events {
                        await self.forward(event)
                    }
                }
            }
            for handler in self.handlers {
                for case .change(let name) in handler.filters {
                    group.addTask { await self.forwardChanges(of: name, to: handler.events) }
                }
            }
            defer { group.cancelAll() }
            do {
                return .success(try await body())
            } catch {
                return .failure(error)
            }
        }
        for queue in self.handlers.flatMap({ [$0.events, $0.queries] }) {
            await queue.stop()
        }
        try result.get()
    }

    private func forwardMemberEvents() async {
        var tracker = MemberTracker()
        for await event in self.node.events {
            for (kind, member) in tracker.changes(for: event) {
                for handler in self.handlers where handler.filters.contains(.member(kind)) {
                    await handler.events.submit(ScriptEvent(kind, member: member))
                }
            }
        }
    }

    private func forward(_ event: UserEvent<[UInt8]>) async {
        if event.lostCount > 0 { self.logger.warning("handlers missed user events", metadata: ["count": "\(event.lostCount)"]) }
        for handler in self.handlers where !handler.filters.isDisjoint(with: [.user(nil), .user(event.name)]) {
            await handler.events.submit(ScriptEvent(userEvent: event.name, payload: event.payload, from: event.sender))
        }
    }

    /// Takes one change at a time. Meanwhile the sequence keeps the newest value of each key, so none is lost.
    private func forwardChanges(of group: String?, to queue: ScriptQueue) async {
        for await change in group.map({ self.node.changes(group: DeltaLabel($0)) }) ?? self.node.changes() {
            guard await queue.submit(ScriptEvent(change), isPaced: true).outcome != nil else { return }
        }
    }

    /// Runs every matching handler. The answer is the first output in the order of the handlers, or else the first failure.
    private func answer(_ payload: [UInt8], from sender: CallSender) async throws -> [UInt8] {
        let event = ScriptEvent(query: payload, from: sender)
        var runs: [(queue: ScriptQueue, ticket: ScriptQueue.Ticket)] = []
        for handler in self.handlers where !handler.filters.isDisjoint(with: [.query(nil), .query(sender.topic)]) {
            runs.append((handler.queries, await handler.queries.submit(event)))
        }
        var firstFailure: ScriptFailure?
        var hasRun = false
        for run in runs {
            switch await run.ticket.outcome {
            case .success(let output):
                if !output.bytes.isEmpty { return output.bytes }
                hasRun = true
            case .failure(let failure):
                hasRun = hasRun || !failure.isOverload
                firstFailure = firstFailure ?? failure
            case nil:
                for (queue, ticket) in runs {
                    await queue.withdraw(ticket)
                }
                throw ScriptFailure(description: "the query ended before the script did")
            }
        }
        guard let firstFailure else { return [] }
        // "Overloaded" promises the caller that nothing ran.
        guard !hasRun else { throw firstFailure }
        throw GoferBrokeError(code: .overloaded, operation: "run the handler", reason: firstFailure.description)
    }
}
