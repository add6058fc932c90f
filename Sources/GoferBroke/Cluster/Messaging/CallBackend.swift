// SPDX-License-Identifier: Apache-2.0
// What a Messenger needs of a real or a simulated node.

/// The core behind a ``Messenger``. The backend passes the core's events to ``Messenger/handle(_:)``, one at a time.
///
/// `Messenger.handle` may call ``spawn(_:)`` and ``answer(_:with:)``, so the backend must not hold a lock then that those take.
package protocol CallBackend: Sendable {
    /// Starts a call. Unless it throws, it calls `opened` with the call's id before it returns, and before any event of the call
    /// reaches the messenger. `opened` does not call the backend, so it may run under the backend's lock.
    func start(_ call: Call, opened: (UInt64) -> Void) throws(GoferBrokeError)
    /// Sends a user event without confirmations. It waits only while the node's own queue is full.
    func emit(_ call: Call) async throws(GoferBrokeError)
    func cancel(_ id: UInt64)
    func serve(_ topic: String, isServed: Bool) throws(GoferBrokeError)
    /// Begins to serve a topic without blocking a thread.
    func startServing(_ topic: String) async throws(GoferBrokeError)
    func answer(_ id: UInt64, with reply: CallReply)
    /// Starts the task of a handler. `body` has answered the call when it returns. A simulator binds ``Waits/observer`` around it.
    func spawnHandler(of topic: String, _ body: @escaping @Sendable () async -> Void) -> Task<Void, Never>
}

extension CallBackend {
    /// For a backend that never waits.
    package func startServing(_ topic: String) async throws(GoferBrokeError) {
        try self.serve(topic, isServed: true)
    }
}
