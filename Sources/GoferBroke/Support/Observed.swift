// SPDX-License-Identifier: Apache-2.0
// A state whose changes any number of tasks can wait for.

/// A slow observer skips to the latest state.
final class Observed<State: Sendable>: Sendable {
    private struct Storage {
        var state: State
        /// The next change finishes this mailbox, which wakes the waiting tasks. It is nil until a task waits.
        var gate: Mailbox<Bell>?
    }

    private let storage: Mutex<Storage>

    init(_ state: State) {
        self.storage = Mutex(Storage(state: state))
    }

    func read<Result: Sendable>(_ body: (State) -> Result) -> Result {
        self.storage.withLock { body($0.state) }
    }

    @discardableResult
    func update<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        let (result, gate) = self.storage.withLock { (body(&$0.state), $0.gate.take()) }
        gate?.finish()
        return result
    }

    /// Returns the first state that meets the condition, or nil when the task is cancelled.
    @discardableResult
    func wait(until condition: (State) -> Bool) async -> State? {
        while !Task.isCancelled {
            let (state, gate) = self.storage.withLock { storage -> (State?, Mailbox<Bell>?) in
                if condition(storage.state) { return (storage.state, nil) }
                storage.gate = storage.gate ?? Mailbox(Bell())
                return (nil, storage.gate)
            }
            guard let gate else { return state }
            _ = await gate.next()
        }
        return nil
    }
}

/// Cancels a task when it is released.
final class TaskOwner: Sendable {
    let task: Task<Void, Never>

    init(_ task: Task<Void, Never>) {
        self.task = task
    }

    deinit { self.task.cancel() }
}
