// SPDX-License-Identifier: Apache-2.0
// Lets a transfer clean up before a signal ends the process.

internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

enum Interruption {
    private static let received = Atomic<Int32>(0)

    /// Delays SIGINT, SIGTERM and SIGHUP until `body` has ended, which it should when ``check()`` throws. A second signal is not delayed.
    static func delayed<Value>(during body: () throws -> Value) rethrows -> Value {
        // This also initialises the variable, which a signal handler must not do.
        Self.received.store(0, ordering: .relaxed)
        let previous = [SIGINT, SIGTERM, SIGHUP].map { number in
            let handler = signal(number) { number in
                if Interruption.received.exchange(number, ordering: .relaxed) != 0 {
                    signal(number, SIG_DFL)
                    raise(number)
                }
            }
            // A new process has only default or ignored signals. Keep ignoring, as under nohup.
            if handler != nil { signal(number, handler) }
            return (number, handler)
        }
        defer {
            for (number, handler) in previous {
                signal(number, handler)
            }
            // Not `raise`, because this thread blocks signals.
            if case let number = Self.received.load(ordering: .relaxed), number != 0 { kill(getpid(), number) }
        }
        return try body()
    }

    static func check() throws(CancellationError) {
        if Self.received.load(ordering: .relaxed) != 0 { throw CancellationError() }
    }
}
