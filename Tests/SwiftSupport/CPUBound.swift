// SPDX-License-Identifier: Apache-2.0
// Keeps long computations off Swift's global executor. Each test target that needs this file has a symbolic link to it.

import Dispatch
import Foundation
import Testing

/// Runs each test of a suite on a thread of its own, with at most one test of the target for each core.
///
/// Swift Testing starts all tests at once on the global executor, which has one thread for each core and preempts no job.
/// There, a test with real nodes would wait behind all simulations each time that it resumes.
struct CPUBoundTrait: SuiteTrait, TestTrait, TestScoping {
    private static let cores = Cores()

    var isRecursive: Bool { true }

    /// The scope surrounds all cases of a test, so the wait for a core does not count towards their time limit.
    func scopeProvider(for test: Test, testCase: Test.Case?) -> Self? {
        test.isSuite || testCase != nil ? nil : self
    }

    func provideScope(for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void) async throws {
        let executor = await Self.cores.acquire()
        do {
            try await withTaskExecutorPreference(executor) { try await function() }
        } catch {
            await Self.cores.release(executor)
            throw error
        }
        await Self.cores.release(executor)
    }
}

extension Trait where Self == CPUBoundTrait {
    /// For suites that simulate, or otherwise compute for long without suspending.
    static var cpuBound: Self { Self() }
}

private final class QueueExecutor: TaskExecutor {
    private let queue = DispatchQueue(label: "cpu-bound test")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        self.queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}

private actor Cores {
    private var idle = (0..<ProcessInfo.processInfo.activeProcessorCount).map { _ in QueueExecutor() }
    private var waiters: [CheckedContinuation<QueueExecutor, Never>] = []

    func acquire() async -> QueueExecutor {
        if let executor = self.idle.popLast() { return executor }
        return await withCheckedContinuation { self.waiters.append($0) }
    }

    func release(_ executor: QueueExecutor) {
        if self.waiters.isEmpty {
            self.idle.append(executor)
        } else {
            self.waiters.removeFirst().resume(returning: executor)
        }
    }
}
