// SPDX-License-Identifier: Apache-2.0
// A time limit for work that ends when it is cancelled.

/// Cancels `body` after the timeout, and returns its result in any case.
@discardableResult
func cancelling<Value: Sendable>(after timeout: Duration, _ body: @escaping @Sendable () async -> Value) async -> Value {
    let task = Task(operation: body)
    let timer = Task {
        try? await Task.sleep(for: timeout)
        task.cancel()
    }
    defer { timer.cancel() }
    return await withTaskCancellationHandler(operation: { await task.value }, onCancel: { task.cancel() })
}
