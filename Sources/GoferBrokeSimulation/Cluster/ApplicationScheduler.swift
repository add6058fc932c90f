// SPDX-License-Identifier: Apache-2.0
// Runs the application code of a simulated cluster in a repeatable order, and knows when simulated time may pass.

internal import DequeModule
internal import GoferBroke

/// One process of a node, from its start to its end.
struct SimulatedProcess: Sendable, Hashable {
    let slot: Int32
    let life: UInt32
}

/// One handler call, request handler or body of `SimulatedCluster.run`, together with its child tasks.
struct Activity: WaitObserver {
    let id: UInt64
    /// Nil for the test's own code.
    let process: SimulatedProcess?
    let scheduler: ApplicationScheduler

    /// The activity that the calling task belongs to.
    static var current: Activity? {
        Waits.observer as? Activity
    }

    func addWaits(_ count: Int) {
        self.scheduler.addWaits(count, to: self.id)
    }
}

/// The executor of all activities. It has no thread: the task that runs the cluster runs the jobs, in the order of their arrival.
///
/// Time may pass when no job is queued and each activity waits for the cluster. An activity that waits for anything else, such as
/// the main actor or a file, may continue at any real moment, so time stands still for it.
final class ApplicationScheduler: TaskExecutor {
    private struct Record {
        let process: SimulatedProcess?
        var task: Task<Void, Never>?
        var waitCount = 0
    }

    private struct State {
        var jobs = Deque<UnownedJob>()
        var activities: [UInt64: Record] = [:]
        /// The activities whose `waitCount` is 0.
        var active: Set<UInt64> = []
        var lastID: UInt64 = 0
        /// The task that runs the cluster, while it waits for an active activity.
        var runner: CheckedContinuation<Void, Never>?
        var isClosed = false

        var isSettled: Bool { self.jobs.isEmpty && self.active.isEmpty }
    }

    /// After so many jobs, other tasks may have the thread.
    private static let jobCount = 1_024

    private let state = Mutex(State())

    /// Whether time may pass.
    var isSettled: Bool {
        self.state.withLock { $0.isSettled }
    }

    // MARK: Activities

    /// Starts an activity. Its code runs inside ``settle()``.
    @discardableResult
    func spawn(in process: SimulatedProcess?, _ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        let id = self.state.withLock { state in
            state.lastID += 1
            state.activities[state.lastID] = Record(process: process)
            state.active.insert(state.lastID)
            return state.lastID
        }
        let task = Task(executorPreference: self) {
            await Waits.$observer.withValue(Activity(id: id, process: process, scheduler: self)) { await body() }
            self.change { state in
                state.activities[id] = nil
                state.active.remove(id)
            }
        }
        self.state.withLock { $0.activities[id]?.task = task }
        return task
    }

    fileprivate func addWaits(_ count: Int, to id: UInt64) {
        self.change { state in
            state.activities[id]?.waitCount += count
            if state.activities[id]?.waitCount == 0 {
                state.active.insert(id)
            } else {
                state.active.remove(id)
            }
        }
    }

    /// Cancels the activities of a process, or with nil those of the test. Time no longer stands still for them.
    func abandon(_ process: SimulatedProcess?) {
        self.abandon { $0.process == process }
    }

    /// Cancels every activity and lets it finish on the global executor, because nothing will run the cluster again.
    func close() {
        self.abandon { _ in true }
        let jobs = self.state.withLock { state in
            state.isClosed = true
            defer { state.jobs = [] }
            return state.jobs
        }
        jobs.forEach(self.runElsewhere)
    }

    private func abandon(where isChosen: (Record) -> Bool) {
        var tasks: [Task<Void, Never>] = []
        self.change { state in
            for id in state.activities.filter({ isChosen($0.value) }).keys.sorted() {
                state.active.remove(id)
                if let task = state.activities.removeValue(forKey: id)?.task {
                    tasks.append(task)
                }
            }
        }
        for task in tasks {
            task.cancel()
        }
    }

    // MARK: Jobs

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        var isClosed = false
        self.change { state in
            isClosed = state.isClosed
            if !isClosed {
                state.jobs.append(job)
            }
        }
        if isClosed {
            self.runElsewhere(job)
        }
    }

    /// Runs application code until time may pass.
    ///
    /// - Throws: `CancellationError`, after it has cancelled the activities that time was standing still for.
    func settle() async throws {
        while !self.isSettled {
            if Task.isCancelled {
                let tasks = self.state.withLock { state in state.active.sorted().compactMap { state.activities[$0]?.task } }
                for task in tasks {
                    task.cancel()
                }
                throw CancellationError()
            }
            if self.runJobs() {
                await self.waitForChange()
            } else {
                await Task.yield()
            }
        }
    }

    /// Runs the queued jobs without suspending. Returns whether time may pass, which it may not if code waits for something else.
    func settleNow() -> Bool {
        while !self.isSettled {
            if self.runJobs() { return self.isSettled }
        }
        return true
    }

    /// Returns whether the queue became empty.
    private func runJobs() -> Bool {
        for _ in 0..<Self.jobCount {
            guard let job = self.state.withLock({ $0.jobs.popFirst() }) else { return true }
            job.runSynchronously(on: self.asUnownedTaskExecutor())
        }
        return false
    }

    private func runElsewhere(_ job: UnownedJob) {
        Task.detached { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    private func waitForChange() async {
        guard !self.isSettled else { return }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let mustWait = self.state.withLock { state in
                    guard state.jobs.isEmpty, !state.active.isEmpty, !Task.isCancelled else { return false }
                    state.runner = continuation
                    return true
                }
                if !mustWait {
                    continuation.resume()
                }
            }
        } onCancel: {
            self.change { _ in }
        }
    }

    /// Changes the state and wakes the task that runs the cluster.
    private func change(_ body: (inout State) -> Void) {
        let runner = self.state.withLock { state in
            body(&state)
            return state.runner.take()
        }
        runner?.resume()
    }
}
