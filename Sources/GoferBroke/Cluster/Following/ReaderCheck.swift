// SPDX-License-Identifier: Apache-2.0
// Notices a second reader of a stream that cannot serve two.

/// An `AsyncStream` gives each element to one of its readers. The released calls that return one cannot change their type, so they log
/// the mistake instead.
final class ReaderCheck: Sendable {
    private struct State {
        var readerCount = 0
        var hasLogged = false
    }

    private let log: ApplicationLog?
    private let stream: String
    private let state = Mutex(State())

    init(log: ApplicationLog?, stream: String) {
        self.log = log
        self.stream = stream
    }

    func read<Element, Failure>(_ next: () async throws(Failure) -> Element) async throws(Failure) -> Element {
        let mustLog = self.state.withLock { state in
            state.readerCount += 1
            return state.readerCount > 1 && !exchange(&state.hasLogged, with: true)
        }
        if mustLog {
            let message = "two tasks read one stream, so each gets only some of its elements; make a stream for each task"
            self.log?.warn(message, [("stream", self.stream)])
        }
        defer { self.state.withLock { $0.readerCount -= 1 } }
        return try await next()
    }
}
