// SPDX-License-Identifier: Apache-2.0
// Runs handlers, each in a task of its own.

internal import Logging

extension GossipNode {
    /// Begins to run a handler; it ends with the node. See ``GossipHandler``.
    public func add(_ handler: some GossipHandler) {
        let filter = ChangeFilter(group: handler.keyGroup)
        let (id, inbox) = self.hub.subscribeHandler(filter)
        inbox.update { $0.putFirst(.started) }
        let subscription = Subscription(id, of: self.hub)
        let runner = HandlerRunner(handler: handler, filter: filter, inbox: inbox, logger: self.logger)
        self.lifetime.keep(
            Task { [node = WeakNode(self)] in
                await runner.run(node)
                withExtendedLifetime(subscription) {}
            }
        )
    }
}

/// Takes from a handler's inbox and calls it.
private struct HandlerRunner: Sendable {
    let handler: any GossipHandler
    let filter: ChangeFilter
    let inbox: Mailbox<HandlerInbox>
    let logger: Logger

    /// Until the node has stopped. The node is held during a call alone.
    func run(_ weakNode: WeakNode) async {
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        while let step = await self.inbox.next() {
            guard let node = weakNode.node else { return }
            do {
                try await self.carryOut(step, on: node)
            } catch {
                if error is CancellationError, Task.isCancelled { return }
                self.logger.error(
                    "handler threw an error; continuing with the next event",
                    metadata: ["group": "\(self.handler.keyGroup)", "handler": "\(type(of: self.handler))", "error": "\(error)"]
                )
            }
            if case .call(let call) = step, let time = self.handler.timeToTick(after: call) {
                timer = Task { [inbox = self.inbox] in
                    try await Task.sleep(for: time)
                    inbox.update { $0.putFirst(.tick) }
                }
            }
        }
    }

    private func carryOut(_ step: HandlerInbox.Step, on node: GossipNode) async throws {
        switch step {
        case .members:
            guard let members = await node.membersAsOfNow() else { return }
            self.inbox.update { $0.merge(members) }
        case .list(let mark):
            let deltas = await node.deltas(matching: self.filter) { progress in self.inbox.update { $0.begin(after: progress) } }
            guard let deltas else { return }
            self.inbox.update { $0.merge(deltas, mark: mark) }
        case .call(let call):
            try await self.handler.take(call, on: node)
        }
    }
}
