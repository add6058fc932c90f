// SPDX-License-Identifier: Apache-2.0
// The units of application code that a simulated cluster runs.

internal import GoferBroke

/// One process of a node, from its start to its end.
struct SimulatedProcess: Sendable, Hashable {
    let slot: Int32
    let life: UInt32
}

/// One service, handler call, request handler or body of `SimulatedCluster.run`, together with its child tasks.
///
/// It is the executor of those tasks, so the scheduler knows the activity of each job.
final class Activity: WaitObserver, TaskExecutor {
    /// Which code an activity runs, and where.
    struct Role: Sendable, Hashable {
        /// Nil for the test's own code.
        let process: SimulatedProcess?
        /// For messages, such as "the service Lobby".
        let name: String
    }

    let id: UInt64
    let role: Role
    let scheduler: ApplicationScheduler

    init(id: UInt64, role: Role, scheduler: ApplicationScheduler) {
        self.id = id
        self.role = role
        self.scheduler = scheduler
    }

    /// The activity that the calling task belongs to.
    static var current: Activity? {
        Waits.observer as? Activity
    }

    var process: SimulatedProcess? { self.role.process }

    func addWaits(_ count: Int) {
        self.scheduler.addWaits(count, to: self.id)
    }

    func enqueue(_ job: consuming ExecutorJob) {
        self.scheduler.enqueue(Job(job: UnownedJob(job), activity: self))
    }

    /// A step of one of an activity's tasks.
    struct Job: Sendable {
        let job: UnownedJob
        let activity: Activity

        func run() {
            self.job.runSynchronously(on: self.activity.asUnownedTaskExecutor())
        }
    }
}
