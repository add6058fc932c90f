// SPDX-License-Identifier: Apache-2.0
// Ways for tasks to wait for each other that a simulated cluster knows about.

/// Wakes one task that has work to do. Several signals before a wait count as one.
///
/// Unlike an `AsyncStream` or a continuation, it lets simulated time pass while a task waits.
public final class NodeSignal: Sendable {
    private let mailbox = Mailbox(Bell())

    /// Makes a signal that is not raised.
    public init() {}

    /// Ends the present or the next ``wait()``. It never blocks.
    public func raise() {
        self.mailbox.update { $0.ring() }
    }

    /// Makes every wait return false, once a signal that was already raised has been taken.
    public func finish() {
        self.mailbox.finish()
    }

    /// Waits for ``raise()``. Returns false after ``finish()``, and when the task is cancelled.
    public func wait() async -> Bool {
        await self.mailbox.next() != nil
    }
}

/// A value that is set once, and for which any number of tasks can wait.
///
/// Unlike `Task.value` or a continuation, it lets simulated time pass while a task waits, and a wait can be cancelled.
public final class NodePromise<Value: Sendable>: Sendable {
    private let mailbox = Mailbox(Once<Value>())

    /// Makes a promise without a value.
    public init() {}

    /// Sets the value. Only the first call counts.
    public func fulfill(_ value: Value) {
        self.mailbox.update { $0.set(value) }
    }

    /// Waits for the value. Returns nil when the task is cancelled.
    public func value() async -> Value? {
        await self.mailbox.next()
    }
}
