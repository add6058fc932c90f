// SPDX-License-Identifier: Apache-2.0
// Runs the application code of a simulated cluster in a repeatable order, until simulated time may pass.

internal import GoferBroke

/// Runs the jobs of all activities. It has no thread: the task that runs the cluster runs the jobs, in the order of their arrival.
///
/// ``ActivityTable`` decides when time may pass.
final class ApplicationScheduler: Sendable {
    /// Application code that the simulator cannot follow.
    struct Stall: Error {
        enum Cause {
            /// It waits for real time again and again, so simulated time never passes.
            case repeatsRealWaits
            /// It never waits at all.
            case spins
            /// Simulated time passed without it, and then something outside the simulation woke it.
            case wokenFromOutside
        }

        let role: Activity.Role
        let cause: Cause
    }

    private struct State {
        var table = ActivityTable()
        /// The task that runs the cluster, while it waits for an activity.
        var runner: CheckedContinuation<Void, Never>?
        var isRunning = false
        /// The activity whose job runs now.
        var running: Activity.Role?
        var stall: Stall?
        var isClosed = false
    }

    /// Says when the tasks that were started with a copy of it have all ended.
    private final class TaskToken: Sendable {
        @TaskLocal static var current: TaskToken?
        private let onRelease: @Sendable () -> Void

        init(onRelease: @escaping @Sendable () -> Void) {
            self.onRelease = onRelease
        }

        deinit { self.onRelease() }
    }

    /// Set in the task that runs the cluster.
    @TaskLocal private static var isRunner = false

    /// A task can end while its thread still holds an actor. The job that it has resumed there arrives only when the thread lets go,
    /// and Swift does not report that.
    private static let actorReleaseTime = Duration.milliseconds(10)
    /// After so many jobs, other tasks may have the thread.
    private static let batchSize = 1_024
    /// Two million jobs at one instant take seconds, and mean a loop without a wait.
    private static let batchCountMax = 2_000
    /// Real time is counted in steps of at most this, so that a stop in the debugger counts as one step.
    private static let realTimeStep = Duration.milliseconds(50)
    /// Time may stand still for this many times the limit of one wait.
    private static let realWaitCountMax = 3

    private let state = Mutex(State())

    /// Whether time may pass.
    var isSettled: Bool {
        self.state.withLock { $0.table.isSettled }
    }

    // MARK: Activities

    /// Starts an activity. Its code runs inside ``settle(realWaitLimit:onPassive:)``.
    @discardableResult
    func spawn(_ name: String, in process: SimulatedProcess?, _ body: @escaping @Sendable () async -> Void)
        -> (activity: Activity, task: Task<Void, Never>)
    {
        let role = Activity.Role(process: process, name: name)
        let activity = Activity(id: self.state.withLock { $0.table.add(role) }, role: role, scheduler: self)
        let task = Task(executorPreference: activity) {
            await Waits.$observer.withValue(activity) { await body() }
            self.change { $0.table.remove(activity.id) }
        }
        self.state.withLock { $0.table.setTask(task, of: activity.id) }
        return (activity, task)
    }

    func addWaits(_ count: Int, to id: UInt64) {
        self.change { $0.table.addWaits(count, to: id) }
    }

    /// Shuts down the scope in which an activity runs. Returns whether that wakes one of its tasks.
    @discardableResult
    func shutDown(_ scope: ShutdownScope, of activity: Activity) -> Bool {
        guard self.state.withLock({ $0.table.beginShutdown(of: activity.id) }) else { return false }
        Self.callHandlers(of: scope, as: activity) { self.change { $0.table.noteShutdownArrived(at: activity.id) } }
        return self.state.withLock { $0.table.isWokenByShutdown(activity.id) }
    }

    /// Calls `onEnd` once the shutdown handlers have returned, and the tasks that they have started have ended.
    private static func callHandlers(of scope: ShutdownScope, as activity: Activity, onEnd: @escaping @Sendable () -> Void) {
        let isCalling = Mutex(true)
        let onRelease: @Sendable () -> Void = {
            if isCalling.withLock({ $0 }) { return onEnd() }
            Task.detached {
                try? await Task.sleep(for: Self.actorReleaseTime)
                onEnd()
            }
        }
        TaskToken.$current.withValue(TaskToken(onRelease: onRelease)) {
            Waits.$observer.withValue(activity) { scope.shutDown() }
        }
        isCalling.withLock { $0 = false }
    }

    /// Cancels the activities of a process, or with nil those of the test. Time no longer stands still for them.
    func abandon(_ process: SimulatedProcess?) {
        self.abandon { $0.process == process }
    }

    /// Cancels every activity and lets it finish on the global executor, because nothing will run the cluster again.
    func close() {
        self.abandon { _ in true }
        self.state.withLock { $0.isClosed = true }
        while let job = self.state.withLock({ $0.table.takeJob() }) {
            Task.detached { job.run() }
        }
    }

    private func abandon(where isChosen: (Activity.Role) -> Bool) {
        var tasks: [Task<Void, Never>] = []
        self.change { tasks = $0.table.removeAll(where: isChosen) }
        for task in tasks {
            task.cancel()
        }
    }

    // MARK: Jobs

    func enqueue(_ job: Activity.Job) {
        let isFromSimulation = Self.isRunner || Activity.current != nil
        var isClosed = false
        self.change { state in
            isClosed = state.isClosed
            guard !isClosed else { return }
            // A job can wake a task without being in one, and between two runs the test may wake any.
            let isFromOutside = !isFromSimulation && state.running == nil && state.isRunning
            if isFromOutside, state.table.isWaitingPassively(job.activity.id) {
                state.stall = state.stall ?? Stall(role: job.activity.role, cause: .wokenFromOutside)
            }
            state.table.append(job)
        }
        if isClosed {
            Task.detached { job.run() }
        }
    }

    /// Marks the calling task as the one that runs the cluster.
    func asRunner<Result>(_ body: () async throws -> Result) async rethrows -> Result {
        self.state.withLock { $0.isRunning = true }
        defer { self.state.withLock { $0.isRunning = false } }
        return try await Self.$isRunner.withValue(true) { try await body() }
    }

    /// Runs application code until time may pass.
    ///
    /// - Parameters:
    ///   - realWaitLimit: How long time stands still for one unknown wait.
    ///   - onPassive: Called for each activity that has waited for longer.
    /// - Throws: ``Stall``; `CancellationError`, after it has cancelled the activities that time was standing still for.
    func settle(realWaitLimit: Duration, onPassive: (Activity.Role) -> Void) async throws {
        var batchCount = 0
        var timeOfThisWait = Duration.zero
        var timeOfAllWaits = Duration.zero
        while !self.isSettled {
            if let stall = self.state.withLock({ $0.stall.take() }) { throw stall }
            if Task.isCancelled {
                for blocker in self.state.withLock({ $0.table.blockers }) {
                    blocker.task?.cancel()
                }
                throw CancellationError()
            }
            if self.state.withLock({ $0.table.hasJobs }) {
                timeOfThisWait = .zero
                guard let last = self.runJobs() else { continue }
                batchCount += 1
                if batchCount > Self.batchCountMax { throw Stall(role: last, cause: .spins) }
                await Task.yield()
            } else if timeOfThisWait >= realWaitLimit {
                self.state.withLock { $0.table.makeBlockersPassive() }.forEach(onPassive)
            } else if timeOfAllWaits >= realWaitLimit * Self.realWaitCountMax,
                let blocker = self.state.withLock({ $0.table.blockers.first })
            {
                throw Stall(role: blocker.role, cause: .repeatsRealWaits)
            } else {
                let time = await self.waitForChange()
                timeOfThisWait += time
                timeOfAllWaits += time
            }
        }
    }

    /// Runs the queued jobs without suspending. Returns whether time may pass, which it may not if code waits for something else.
    func settleNow() -> Bool {
        while !self.isSettled {
            if self.runJobs() == nil { return self.isSettled }
        }
        return true
    }

    /// Runs one batch. Returns nil if the queue became empty, and otherwise the role of the last job.
    private func runJobs() -> Activity.Role? {
        defer { self.state.withLock { $0.running = nil } }
        for _ in 0..<Self.batchSize {
            let job = self.state.withLock { state in
                let job = state.table.takeJob()
                state.running = job?.activity.role
                return job
            }
            guard let job else { return nil }
            job.run()
        }
        return self.state.withLock { $0.running }
    }

    /// Waits until the state changes, for at most one step of real time. Returns how long that counts.
    private func waitForChange() async -> Duration {
        let start = ContinuousClock.now
        // Also ends the wait when the runner is cancelled.
        async let _: Void = self.wakeRunner(after: Self.realTimeStep)
        await withCheckedContinuation { continuation in
            let mustWait = self.state.withLock { state in
                guard !state.table.hasJobs, !state.table.isSettled, !Task.isCancelled else { return false }
                guard ContinuousClock.now - start < Self.realTimeStep else { return false }
                state.runner = continuation
                return true
            }
            if !mustWait {
                continuation.resume()
            }
        }
        return min(ContinuousClock.now - start, Self.realTimeStep)
    }

    private func wakeRunner(after duration: Duration) async {
        try? await Task.sleep(for: duration)
        self.change { _ in }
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
