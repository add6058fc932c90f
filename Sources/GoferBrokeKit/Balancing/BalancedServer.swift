// SPDX-License-Identifier: Apache-2.0
// The server's side of load balancing: it drains before its node leaves.

public import GoferBroke

/// Serves requests so that a graceful leave fails none of them.
///
///     let server = try BalancedServer(on: node)
///     try server.serve(.resize) { width, _ in "resized to \(width)" }
///     await node.leave()  // drains first
///
/// The drain of a leave must fit into the node's `LeaveTimeout`. If requests take longer, raise that, or call ``drain(timeout:)`` first.
/// A node whose callers use ``LoadBalancer/withMember(key:idempotent:timeout:_:)`` needs only to make the server, and a leave then
/// waits for their work. The server lasts until the node stops, even if it is released.
public final class BalancedServer: Sendable {
    private struct State {
        var runningCount = 0
        var startedCount: UInt64 = 0
        /// Exists while a drain waits for the running handlers.
        var idle: NodePromise<Void>?
    }

    private let node: any ClusterNode
    private let runtime: any NodeRuntime
    private let drainKey: RequestKey<[UInt8], [UInt8]>
    private let quietTime: Duration
    private let state = Lock(State())

    /// Makes a server, and makes the node drain before it leaves.
    ///
    /// - Parameters:
    ///   - node: The node that serves.
    ///   - name: The ``LoadBalancer/Options/name`` of the callers' balancers.
    ///   - quietTime: A drain ends when no handler has run for this long. It gives time to the requests and answers of callers that
    ///     use no balancer. It is positive, and at most 24 hours.
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `invalidArgument`, `notSupported`.
    public init(on node: any ClusterNode, name: String = "kit", quietTime: Duration = .milliseconds(100)) throws(GoferBrokeError) {
        let operation = "make a balanced server"
        try quietTime.checkAsBalancingTime("quietTime", operation: operation)
        self.node = node
        self.runtime = try node.requireRuntime(for: operation)
        self.drainKey = try DrainResponder.key(name: name, operation: operation)
        self.quietTime = quietTime
        self.runtime.beforeLeaving { await self.drainForLeave() }
    }

    /// As the node's `serve`, but a drain waits for this handler. It keeps serving during and after a drain.
    @discardableResult
    public func serve<Input: DeltaValue, Output: DeltaValue>(
        _ key: RequestKey<Input, Output>,
        handler: @escaping @Sendable (Input, CallSender) async throws -> Output
    ) throws(GoferBrokeError) -> RequestService {
        try self.node.serve(key) { input, sender in
            self.state.withLock { state in
                state.runningCount += 1
                state.startedCount &+= 1
            }
            defer { self.handlerEnded() }
            return try await handler(input, sender)
        }
    }

    /// Sets the tag `draining=true`. Then it waits until every balancer has seen the tag and has all its answers from this node, and
    /// until no handler has run for the quiet time.
    ///
    /// The tag applies to the whole node, so the node also gives up its shards. It stays set after an error.
    ///
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `timedOut`, whose reason says what is missing; `invalidArgument` unless the timeout is
    ///   positive and at most 24 hours; and as the node's `setTag` and `query`.
    public func drain(timeout: Duration = .seconds(30)) async throws(GoferBrokeError) {
        try timeout.checkAsBalancingTime("the timeout", operation: "drain")
        let deadline = self.runtime.now + timeout
        try await self.node.setTag("draining", to: "true")
        var missing: [String] = []
        for try await answer in try self.node.query(self.drainKey, [], timeout: timeout) {
            // A member that has no balancer or has died sends no requests.
            guard case .failure(let error) = answer.result, ![.noHandler, .peerTooOld, .memberDied].contains(error.code) else { continue }
            missing.append("\(answer.member) (\(error.code))")
        }
        let isQuiet = await self.runtime.withTimeout(max(deadline - self.runtime.now, .zero)) { await self.waitUntilQuiet() } != nil
        guard !isQuiet || !missing.isEmpty else { return }
        guard !Task.isCancelled else { throw GoferBrokeError(code: .cancelled, operation: "drain", reason: "the task was cancelled") }
        let names = missing.sorted().prefix(20).joined(separator: ", ") + (missing.count > 20 ? " and others" : "")
        let reason =
            missing.isEmpty
            ? "handlers were still running within the last \(self.quietTime) of \(timeout); allow more time"
            : "these members did not confirm within \(timeout) that their requests have ended: \(names); allow more time"
        throw GoferBrokeError(code: .timedOut, operation: "drain", reason: reason)
    }

    /// Deletes the tag `draining`, so that balancers choose this node again. It does nothing if the tag is not set.
    ///
    /// - Throws: ``/GoferBroke/GoferBrokeError``: `closed`, `cancelled`.
    public func resume() async throws(GoferBrokeError) {
        do throws(GoferBrokeError) {
            try await self.node.deleteTag("draining")
        } catch {
            guard error.code == .notFound else { throw error }
        }
    }

    private func drainForLeave() async {
        do throws(GoferBrokeError) {
            // The node leaves after its LeaveTimeout, which ends this.
            try await self.drain(timeout: .seconds(3_600))
        } catch {
            guard error.code != .cancelled, error.code != .closed else { return }
            self.runtime.report(
                Problem.Code(rawValue: "drain_failed"),
                message: "the node could not drain before leaving, so requests to it may fail",
                detail: error.description,
                advice: "Fix the cause in the detail. A drain needs room for the tag draining and for one call.",
                quietTime: .seconds(60)
            )
        }
    }

    private func handlerEnded() {
        let idle = self.state.withLock { state -> NodePromise<Void>? in
            state.runningCount -= 1
            return state.runningCount == 0 ? state.idle.take() : nil
        }
        idle?.fulfill(())
    }

    /// Returns nil if the task is cancelled.
    private func waitUntilQuiet() async -> Bool? {
        while !Task.isCancelled {
            let (idle, startedCount) = self.state.withLock { state in
                if state.runningCount > 0, state.idle == nil { state.idle = NodePromise() }
                return (state.idle, state.startedCount)
            }
            await idle?.value()
            guard (try? await self.runtime.sleep(for: self.quietTime)) != nil else { return nil }
            if self.state.withLock({ $0.startedCount == startedCount }) { return true }
        }
        return nil
    }
}
