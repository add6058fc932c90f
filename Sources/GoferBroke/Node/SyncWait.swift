// SPDX-License-Identifier: Apache-2.0
// Lets any number of clients wait until the node is synced.

/// Shares one call among all waiters. A node has 1,024 calls, and thousands of watches begin at once when it restarts.
final class SyncWait: Sendable {
    enum Outcome: Sendable {
        case synced
        case closed
    }

    private struct State {
        /// Not nil while a task asks the core.
        var pending: NodePromise<Outcome>?
        var waiterCount = 0
    }

    /// The call outlasts the last waiter by at most this.
    private static let callTimeout = Duration.seconds(1)
    private static let retryPause = Duration.milliseconds(50)

    private let messenger: Messenger
    private let state = Mutex(State())

    init(_ messenger: Messenger) {
        self.messenger = messenger
    }

    /// Starts a task that runs `body` once the node is synced. It does not keep the node alive.
    func whenSynced(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task {
            if await self.outcome() == .synced { await body() }
        }
    }

    /// Nil if the time passes or the task is cancelled first.
    func outcome(within timeout: Duration, on runtime: some NodeRuntime) async -> Outcome? {
        await runtime.withTimeout(timeout) { await self.outcome() }
    }

    private func outcome() async -> Outcome? {
        let promise = self.state.withLock { state -> NodePromise<Outcome> in
            state.waiterCount += 1
            if let pending = state.pending { return pending }
            let pending = NodePromise<Outcome>()
            state.pending = pending
            Task.detached { await self.settle(pending) }
            return pending
        }
        defer { self.state.withLock { $0.waiterCount -= 1 } }
        return await promise.value()
    }

    private func settle(_ promise: NodePromise<Outcome>) async {
        while true {
            let outcome = await self.ask()
            let isOver = self.state.withLock { state -> Bool in
                guard outcome != nil || state.waiterCount == 0 else { return false }
                state.pending = nil
                return true
            }
            if let outcome { promise.fulfill(outcome) }
            if isOver { return }
        }
    }

    /// Nil if the node is not synced yet.
    private func ask() async -> Outcome? {
        do throws(GoferBrokeError) {
            _ = try await self.messenger.start(Call(.sync, timeout: Self.callTimeout)).result()
            return .synced
        } catch {
            if error.code == .closed { return .closed }
            if error.code != .timedOut { try? await Task.sleep(for: Self.retryPause) }
            return nil
        }
    }
}
