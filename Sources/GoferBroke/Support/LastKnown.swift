// SPDX-License-Identifier: Apache-2.0
// Keeps a status of the core for the time after the node has stopped.

struct LastKnown<Value: Sendable>: Sendable {
    private let last: Mutex<Value>

    init(_ value: Value) {
        self.last = Mutex(value)
    }

    /// Returns `current` and keeps it. If it is nil, returns the value that was kept last.
    func updated(with current: Value?) -> Value {
        self.last.withLock { last in
            last = current ?? last
            return last
        }
    }
}
