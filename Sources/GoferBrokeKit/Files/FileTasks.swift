// SPDX-License-Identifier: Apache-2.0
// The tasks of one file store.

internal import GoferBroke

/// Tasks that can be ended before their node stops.
final class FileTasks: Sendable {
    private struct Running: Sendable {
        var task: Task<Void, Never>?
        let end = NodePromise<Void>()
    }

    private struct State: Sendable {
        var running: [Int: Running] = [:]
        var lastID = 0
        var isCancelled = false
    }

    private let runtime: any NodeRuntime
    private let state = Mutex(State())

    init(on runtime: any NodeRuntime) {
        self.runtime = runtime
    }

    /// After ``cancel()``, `body` still runs, in a cancelled task, so that it can fulfil its promises.
    @discardableResult
    func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        let id = self.state.withLock { state -> Int in
            state.lastID += 1
            state.running[state.lastID] = Running()
            return state.lastID
        }
        let task = self.runtime.spawn {
            await body()
            self.state.withLock { $0.running.removeValue(forKey: id) }?.end.fulfill(())
        }
        let isCancelled = self.state.withLock { state -> Bool in
            state.running[id]?.task = task
            return state.isCancelled
        }
        if isCancelled { task.cancel() }
        return task
    }

    /// Cancels all tasks and waits for their end.
    func cancel() async {
        let tasks = self.state.withLock { state -> [Task<Void, Never>] in
            state.isCancelled = true
            return state.running.sorted { $0.key < $1.key }.compactMap(\.value.task)
        }
        for task in tasks {
            task.cancel()
        }
        while let end = self.state.withLock({ state in state.running.min { $0.key < $1.key }?.value.end }) {
            guard await end.value() != nil else { return }
        }
    }
}
