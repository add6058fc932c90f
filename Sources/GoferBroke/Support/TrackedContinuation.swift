// SPDX-License-Identifier: Apache-2.0
// Lets a simulator see which tasks wait for a node.

/// Counts the tasks that wait for a node. A simulator lets time pass only while application code waits in this way.
package protocol WaitObserver: Sendable {
    /// Called with 1 when a task begins to wait, and with -1 just before it is resumed. It must not call a node.
    func addWaits(_ count: Int)
}

package enum Waits {
    /// Nil outside a simulation.
    @TaskLocal package static var observer: (any WaitObserver)?

    /// A signal that is given once. `wait` returns after `give` was called, or when its task is cancelled.
    package static func signal() -> (wait: @Sendable () async -> Void, give: @Sendable () -> Void) {
        let bell = Mailbox(Bell())
        return ({ _ = await bell.next() }, { bell.finish() })
    }
}

/// A continuation that reports to the ``WaitObserver`` of the task that waits.
package struct TrackedContinuation<Value: Sendable>: Sendable {
    private let continuation: CheckedContinuation<Value, Never>
    private let observer = Waits.observer

    /// Call this in the waiting task, and only once it is certain that the task must wait.
    package init(_ continuation: CheckedContinuation<Value, Never>) {
        self.continuation = continuation
        self.observer?.addWaits(1)
    }

    package func resume(returning value: Value) {
        self.observer?.addWaits(-1)
        self.continuation.resume(returning: value)
    }

    package func resume() where Value == Void {
        self.resume(returning: ())
    }
}
