// SPDX-License-Identifier: Apache-2.0
// Decides whether simulated time may pass. It runs no code and takes no lock.
//
// The simulator sees the waits for the cluster, such as a request. Any other wait is unknown to it: a file will be read in real time,
// but an `AsyncStream` may need simulated time to pass. Swift does not say which it is. So time stands still for an unknown wait at
// first. If the wait does not end in real time, its role is *passive* from then on: time passes without it. If something outside the
// simulation wakes a passive activity after all, that was the wrong guess, and the run fails.

internal import DequeModule

struct ActivityTable {
    /// How a graceful shutdown reaches an activity.
    ///
    /// `gracefulShutdown()` and `cancelWhenGracefulShutdown` pass it on in tasks of their own, which run on other threads. Until those
    /// have ended, the activity's jobs are collected, so that neither their time nor their order depends on those threads.
    enum Shutdown {
        case notBegun
        case inFlight(jobs: [Activity.Job])
        case arrived(jobs: [Activity.Job])
        case delivered
    }

    private struct Record {
        let role: Activity.Role
        var task: Task<Void, Never>?
        /// How many of its tasks wait for the cluster.
        var waitCount = 0
        var isPassive: Bool
        var shutdown = Shutdown.notBegun
    }

    private var jobs = Deque<Activity.Job>()
    private var records: [UInt64: Record] = [:]
    /// The activities for which time stands still: they have no wait for the cluster, and are not passive.
    private var active: Set<UInt64> = []
    /// The activities whose shutdown is in flight or has arrived.
    private var shuttingDown: Set<UInt64> = []
    /// So that a thousand requests to one handler do not each wait in real time.
    private var passiveRoles: Set<Activity.Role> = []
    private var lastID: UInt64 = 0

    /// Whether time may pass.
    var isSettled: Bool { self.jobs.isEmpty && self.active.isEmpty && self.shuttingDown.isEmpty }

    var hasJobs: Bool { !self.jobs.isEmpty || self.firstArrivedShutdown != nil }

    /// The activities for which time stands still, oldest first.
    var blockers: [(role: Activity.Role, task: Task<Void, Never>?)] {
        self.active.union(self.shuttingDown).sorted().compactMap { id in self.records[id].map { ($0.role, $0.task) } }
    }

    // MARK: Activities

    mutating func add(_ role: Activity.Role) -> UInt64 {
        self.lastID += 1
        self.records[self.lastID] = Record(role: role, isPassive: self.passiveRoles.contains(role))
        self.update(self.lastID)
        return self.lastID
    }

    mutating func setTask(_ task: Task<Void, Never>, of id: UInt64) {
        self.records[id]?.task = task
    }

    mutating func addWaits(_ count: Int, to id: UInt64) {
        self.records[id]?.waitCount += count
        self.update(id)
    }

    mutating func remove(_ id: UInt64) {
        self.deliverShutdown(of: id)
        self.records[id] = nil
        self.active.remove(id)
    }

    /// Returns the tasks of the removed activities, oldest first.
    mutating func removeAll(where isChosen: (Activity.Role) -> Bool) -> [Task<Void, Never>] {
        let chosen = self.records.filter { isChosen($0.value.role) }.sorted { $0.key < $1.key }
        for (id, _) in chosen {
            self.remove(id)
        }
        self.passiveRoles = self.passiveRoles.filter { !isChosen($0) }
        return chosen.compactMap(\.value.task)
    }

    /// Lets time pass without the activities that it stands still for. Returns their roles.
    mutating func makeBlockersPassive() -> [Activity.Role] {
        // A shutdown handler may have started a task that needs simulated time.
        for id in self.shuttingDown.sorted() {
            self.deliverShutdown(of: id)
        }
        guard self.jobs.isEmpty else { return [] }
        let roles = self.blockers.map(\.role)
        self.passiveRoles.formUnion(roles)
        for id in self.active {
            self.records[id]?.isPassive = true
        }
        self.active = []
        return roles
    }

    /// Whether time passes although the activity does not wait for the cluster.
    func isWaitingPassively(_ id: UInt64) -> Bool {
        self.records[id].map { $0.isPassive && $0.waitCount == 0 } ?? false
    }

    private mutating func update(_ id: UInt64) {
        if let record = self.records[id], record.waitCount == 0, !record.isPassive {
            self.active.insert(id)
        } else {
            self.active.remove(id)
        }
    }

    // MARK: Jobs

    mutating func append(_ job: Activity.Job) {
        let id = job.activity.id
        switch self.shuttingDown.contains(id) ? self.records[id]?.shutdown : nil {
        case .inFlight(let jobs)?: self.records[id]?.shutdown = .inFlight(jobs: jobs + [job])
        case .arrived(let jobs)?: self.records[id]?.shutdown = .arrived(jobs: jobs + [job])
        case .notBegun?, .delivered?, nil: self.jobs.append(job)
        }
    }

    mutating func takeJob() -> Activity.Job? {
        if self.jobs.isEmpty, let id = self.firstArrivedShutdown { self.deliverShutdown(of: id) }
        return self.jobs.popFirst()
    }

    // MARK: Graceful shutdown

    /// Returns false if the activity has ended, or was shut down before.
    mutating func beginShutdown(of id: UInt64) -> Bool {
        guard case .notBegun? = self.records[id]?.shutdown else { return false }
        self.records[id]?.shutdown = .inFlight(jobs: [])
        self.shuttingDown.insert(id)
        // What it does at its shutdown, such as saving to a file, is another wait than the one that made it passive.
        self.records[id]?.isPassive = false
        self.update(id)
        return true
    }

    mutating func noteShutdownArrived(at id: UInt64) {
        guard case .inFlight(let jobs)? = self.records[id]?.shutdown else { return }
        self.records[id]?.shutdown = .arrived(jobs: jobs)
    }

    /// Whether the shutdown that has just begun wakes a task of the activity.
    func isWokenByShutdown(_ id: UInt64) -> Bool {
        switch self.records[id]?.shutdown {
        case .inFlight?: true
        case .arrived(let jobs)?: !jobs.isEmpty
        case .notBegun?, .delivered?, nil: false
        }
    }

    /// Shutdowns are delivered in the order of their activities, whichever arrives first.
    private var firstArrivedShutdown: UInt64? {
        guard let id = self.shuttingDown.min(), case .arrived? = self.records[id]?.shutdown else { return nil }
        return id
    }

    private mutating func deliverShutdown(of id: UInt64) {
        guard self.shuttingDown.remove(id) != nil else { return }
        switch self.records[id]?.shutdown {
        case .inFlight(let jobs)?, .arrived(let jobs)?:
            // A job's description has the number of its task, and tasks are numbered in the order of their creation.
            let numbered = jobs.map { (text: $0.job.description, job: $0) }
            self.jobs += numbered.sorted { ($0.text.count, $0.text) < ($1.text.count, $1.text) }.map(\.job)
        case .notBegun?, .delivered?, nil: break
        }
        self.records[id]?.shutdown = .delivered
    }
}
