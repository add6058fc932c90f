// SPDX-License-Identifier: Apache-2.0
// How a cache starts and ends its work on a node.

import GoferBroke

extension ClusterCache {
    /// Shorter than the default `LeaveTimeout`, so that a slow load does not make a leave time out.
    private static var drainTimeMax: Duration { .seconds(3) }

    func start() throws(GoferBrokeError) {
        let service = try self.node.serve(self.requestKey) { try await self.answer($0, from: $1.name) }
        let metrics = self.runtime.addMetrics { [weak self] in self?.metrics ?? [] }
        self.runtime.beforeLeaving { [weak self] in await self?.drain() }
        self.spawn { await self.followMembers() }
        self.spawn { await self.maintain() }
        self.runtime.spawn {
            // The node's stop cancels this task, which ends each wait at once.
            _ = await self.stopRequested.value()
            await self.drain()
            await self.close()
            try? await self.node.deleteTag(self.label)
            try? await self.node.delete(self.digestKey)
            metrics.remove()
            // This frees the name, so it comes last: the deletions must not hit the tag and the key of a new cache.
            service.cancel()
            self.ended.fulfill(true)
        }
    }

    /// Starts a task that ends with the cache.
    func spawn(_ body: @escaping @Sendable () async -> Void) {
        let number = self.state.withLock { $0.tasks.reserve() }
        let task = self.runtime.spawn {
            await body()
            if self.state.withLock({ $0.tasks.remove(number) && $0.isClosed }) { self.tasksEnded.fulfill(true) }
        }
        let isClosed = self.state.withLock { state in
            state.tasks.set(task, for: number)
            return state.isClosed
        }
        if isClosed { task.cancel() }
    }

    /// Starts no more loads for other members, and lets them collect the results that they wait for.
    func drain() async {
        let deadline = self.runtime.now + Self.drainTimeMax
        self.state.withLock { $0.isDraining = true }
        while self.runtime.now < deadline, self.state.withLock({ !$0.isClosed && ($0.memberLoadCount > 0 || !$0.claims.isEmpty) }) {
            guard (try? await self.runtime.sleep(for: .milliseconds(20))) != nil else { return }
        }
    }

    private func close() async {
        let (tasks, isIdle) = self.state.withLock { state in
            state.isClosed = true
            state.dropEverything()
            state.claims = [:]
            return (state.tasks.all, state.tasks.isEmpty)
        }
        for task in tasks {
            task.cancel()
        }
        if !isIdle { _ = await self.tasksEnded.value() }
    }

    private func followMembers() async {
        for await members in self.node.liveMembers(matching: .tag(self.label, Self.tagValue)) {
            let names = Set(members.map(\.name))
            self.state.withLock { state in
                let isSame = state.members.elementsEqual(members) {
                    $0.name.utf8.elementsEqual($1.name.utf8) && $0.generation == $1.generation && $0.weight == $1.weight
                }
                if !isSame { state.membersChanged = self.runtime.now }
                state.members = members
                state.contacts = state.contacts.filter { names.contains($0.key) }
            }
        }
        // The node has stopped, unless the cache has cancelled this task.
        self.state.withLock { $0.isClosed = true }
        self.stopRequested.fulfill(true)
    }
}

/// The running tasks of a cache. A task is counted before it starts, because it may end before its handle is known.
struct CacheTasks {
    private var tasks: [UInt64: Task<Void, Never>?] = [:]
    private var lastNumber: UInt64 = 0

    var isEmpty: Bool { self.tasks.isEmpty }
    /// In a fixed order, so that a simulation can be repeated.
    var all: [Task<Void, Never>] { self.tasks.sorted { $0.key < $1.key }.compactMap(\.value) }

    mutating func reserve() -> UInt64 {
        self.lastNumber += 1
        self.tasks.updateValue(nil, forKey: self.lastNumber)
        return self.lastNumber
    }

    mutating func set(_ task: Task<Void, Never>, for number: UInt64) {
        if self.tasks.keys.contains(number) { self.tasks[number] = task }
    }

    /// Returns whether it was the last task.
    mutating func remove(_ number: UInt64) -> Bool {
        self.tasks.removeValue(forKey: number)
        return self.tasks.isEmpty
    }
}
