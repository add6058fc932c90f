// SPDX-License-Identifier: Apache-2.0
// Delivers the results of dialling seeds to the calls that wait for them.

internal import GoferBrokeConfiguration

/// The results of dialling seeds, for calls of `join`.
final class SeedAttempts: Sendable {
    /// The name of the member that answered, or why none did.
    typealias Answer = Result<String, GoferBrokeError>

    private struct State {
        var waiters: [(seed: Endpoint, mailbox: Mailbox<Once<Answer>>)] = []
        var isFinished = false
    }

    private let state = Mutex(State())

    /// Returns a mailbox for the next result of this seed. The caller must pass it to ``remove(_:)``.
    func expect(_ seed: Endpoint) -> Mailbox<Once<Answer>> {
        let mailbox = Mailbox(Once<Answer>())
        self.state.withLock { state in
            state.waiters.append((seed, mailbox))
            if state.isFinished { mailbox.finish() }
        }
        return mailbox
    }

    func remove(_ mailbox: Mailbox<Once<Answer>>) {
        self.state.withLock { $0.waiters.removeAll { $0.mailbox === mailbox } }
    }

    func report(_ seed: Endpoint, _ answer: Answer) {
        for waiter in self.state.withLock({ $0.waiters }) where waiter.seed == seed {
            waiter.mailbox.update { $0.set(answer) }
        }
    }

    func finish() {
        let waiters = self.state.withLock { state in
            state.isFinished = true
            return state.waiters
        }
        for waiter in waiters {
            waiter.mailbox.finish()
        }
    }
}
