// SPDX-License-Identifier: Apache-2.0
// Connects a node's events and queries to its script handlers.

package import GoferBroke
internal import GoferBrokeConfiguration
package import Logging

/// The script handlers of one node. Each has its own queues, so a slow script delays no other handler.
package struct ScriptHandlers: Sendable {
    private struct Handler {
        let filters: Set<ScriptHandler.Filter>
        let runner: ScriptRunner
        let queries: QueryQueue
    }

    private let node: GossipNode
    private let handlers: [Handler]
    /// Nil without handlers.
    private let dispatcher: EventDispatcher?

    package init(node: GossipNode, environment: [String: String], logger: Logger) {
        let inherited = environment
        let environment = ScriptEnvironment(node: node, inherited: inherited)
        self.node = node
        self.handlers = node.nodeConfiguration.scripts.handlers.enumerated().map { index, handler in
            let runner = ScriptRunner(command: handler.command, position: index + 1, node: node, environment: environment, logger: logger)
            // The shell runs a script with a byte order mark itself, so some faults never make a run fail.
            if let fault = ScriptFile.fault(inShellCommand: handler.command, environment: inherited, needsInterpreterLine: false) {
                runner.logger.warning("a handler's script cannot start as written", metadata: ["detail": "\(fault)"])
            }
            return Handler(filters: handler.filters, runner: runner, queries: QueryQueue(runner: runner))
        }
        self.dispatcher = self.handlers.isEmpty ? nil : EventDispatcher(node: node, runners: self.handlers.map(\.runner))
    }

    package func backupFiles() async throws -> [BackupFile] {
        guard let state = try await self.dispatcher?.storedState() else { return [] }
        return [BackupFile(name: "handlers", bytes: try HandlerStateFile.encode(state))]
    }

    /// Runs the handlers while `body` runs the node. Scripts may finish within `LeaveTimeout` of the start of the leave.
    package func run(during body: () async throws -> Void) async throws {
        guard let dispatcher = self.dispatcher else { return try await body() }
        let (node, filters, runners) = (self.node, Set(self.handlers.flatMap(\.filters)), self.handlers.map(\.runner))
        for case .query(let name) in filters {
            try node.serve(RequestKey<[UInt8], [UInt8]>(name ?? "*")) { payload, sender in
                try await self.answer(payload, from: sender)
            }
        }
        node.runtime?.addMetrics { runners.flatMap(\.metrics) }
        node.runtime?.beforeLeaving { await dispatcher.leave() }
        let result: Result<Void, any Error> = await withTaskGroup(of: Void.self) { group in
            group.addTask { await dispatcher.catchUp() }
            group.addTask { await dispatcher.followCatalog() }
            group.addTask { await dispatcher.keepStateStored() }
            if filters.contains(where: \.needsMembers) {
                group.addTask {
                    for await event in node.events {
                        await dispatcher.observe(event)
                    }
                }
            }
            if filters.contains(where: \.isUser) {
                // Subscribe before the node joins, because user events are not replayed.
                let events = node.userEvents(EventKey<[UInt8]>("*"))
                group.addTask {
                    for await event in events {
                        await dispatcher.observe(event)
                    }
                }
            }
            for changes in self.changeSequences {
                group.addTask {
                    for await change in changes {
                        await dispatcher.observe(change)
                    }
                }
            }
            for changes in self.sharedSequences {
                group.addTask {
                    for await change in changes {
                        await dispatcher.observe(change)
                    }
                }
            }
            defer { group.cancelAll() }
            do {
                return .success(try await body())
            } catch {
                return .failure(error)
            }
        }
        let deadline = await dispatcher.drain()
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await dispatcher.stop() }
            for handler in self.handlers {
                group.addTask { await handler.queries.stop(at: deadline) }
            }
        }
        try result.get()
    }

    /// Sequences that together have each watched key exactly once.
    private var changeSequences: [DeltaChanges] {
        var groups = Set<DeltaLabel?>()
        for case .change(let name) in self.handlers.flatMap(\.filters) {
            groups.insert(name.map { DeltaLabel($0) })
        }
        // The sequence of all changes lacks only the host facts.
        if groups.contains(nil) { groups.formIntersection([nil, "system"]) }
        return groups.map { $0.map { self.node.changes(group: $0) } ?? self.node.changes() }
    }

    /// The same for shared keys.
    private var sharedSequences: [SharedChanges] {
        var groups = Set<DeltaLabel?>()
        for case .shared(let name) in self.handlers.flatMap(\.filters) {
            groups.insert(name.map { DeltaLabel($0) })
        }
        return (groups.contains(nil) ? [nil] : groups).map { self.node.shared.changes(group: $0) }
    }

    /// Runs every matching handler. The answer is the first output in the order of the handlers, or else the first failure.
    private func answer(_ payload: [UInt8], from sender: CallSender) async throws -> [UInt8] {
        let event = ScriptEvent(query: payload, from: sender)
        var runs: [(queue: QueryQueue, ticket: QueryQueue.Ticket)] = []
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
                throw ScriptFailure(reason: "the query ended before the script did")
            }
        }
        guard let firstFailure else { return [] }
        // "Overloaded" promises the caller that nothing ran.
        guard !hasRun else { throw firstFailure }
        throw GoferBrokeError(code: .overloaded, operation: "run the handler", reason: firstFailure.description)
    }
}
