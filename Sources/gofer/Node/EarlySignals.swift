// SPDX-License-Identifier: Apache-2.0
// Keeps the signals that a node gets while it starts.

internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Signals that come after the node has begun to listen and before anybody waits for them: they must not end the process without a word.
enum EarlySignals {
    private static let stop = Atomic<Int32>(0)
    private static let reload = Atomic<Bool>(false)

    /// Remembers them. The second one that asks for the end is heard at once: the node may still wait for a name server.
    static func watch() {
        // Made here, since a handler must not make anything.
        self.stop.store(0, ordering: .relaxed)
        self.reload.store(false, ordering: .relaxed)
        for number in [SIGTERM, SIGINT, SIGUSR2] {
            signal(number) { number in
                if EarlySignals.stop.exchange(number, ordering: .relaxed) != 0 { _exit(128 + number) }
            }
        }
        signal(SIGHUP) { _ in EarlySignals.reload.store(true, ordering: .relaxed) }
    }

    /// Sends them once more, to those who wait by now.
    static func raiseAgain() {
        let number = self.stop.exchange(0, ordering: .relaxed)
        if number != 0 { kill(getpid(), number) }
        if self.reload.exchange(false, ordering: .relaxed) { kill(getpid(), SIGHUP) }
    }
}
