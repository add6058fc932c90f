// SPDX-License-Identifier: Apache-2.0
// The copy in an application's memory behind a followed value, group or service.

final class Replica<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    struct State {
        var items: [Key: Value] = [:]
        /// Grows with each change of `items`; 0 until the first complete state.
        var revision: UInt64 = 0
        /// The new copy that is being filled; nil while `items` is current.
        var incoming: [Key: Value]? = [:]
        var lostAt: Duration?
        var isClosed = false
    }

    let state = Observed(State())
    private let now: @Sendable () -> Duration

    init(now: @escaping @Sendable () -> Duration) {
        self.now = now
    }

    var age: Duration {
        let (isCurrent, lostAt) = self.state.read { ($0.incoming == nil, $0.lostAt) }
        return isCurrent ? .zero : lostAt.map { max(self.now() - $0, .nanoseconds(1)) } ?? .seconds(Int64.max)
    }

    func set(_ key: Key, to value: Value?) {
        self.state.update { state in
            if state.incoming == nil {
                state.items[key] = value
                state.revision += 1
            } else {
                state.incoming?[key] = value
            }
        }
    }

    /// Swaps in the new copy, or the given one.
    func complete(with given: [Key: Value]? = nil) {
        self.state.update { state in
            guard !state.isClosed, let items = given ?? state.incoming else { return }
            (state.items, state.incoming) = (items, nil)
            state.revision += 1
        }
    }

    /// The source is gone. The items stay, and begin to age.
    func interrupt(forGood: Bool = false) {
        let now = self.now()
        self.state.update { state in
            if state.incoming == nil { state.lostAt = now }
            state.incoming = [:]
            state.isClosed = state.isClosed || forGood
        }
    }

    /// Returns whether there has been a complete state.
    func waitUntilComplete() async -> Bool {
        await self.state.wait { $0.revision > 0 || $0.isClosed }?.revision ?? 0 > 0
    }

    /// The result of `read` now, and whenever a change gives it another `identity`.
    func changes<Element: Sendable, Identity: Equatable & Sendable>(
        _ read: @escaping @Sendable () -> Element,
        identity: @escaping @Sendable (Element) -> Identity
    ) -> AsyncStream<Element> {
        let last = Mutex<(revision: UInt64, identity: Identity)?>(nil)
        return AsyncStream {
            while true {
                let seen = last.withLock { $0 }
                let revision = await self.state.wait { $0.revision != seen?.revision || $0.isClosed }?.revision
                guard let revision, revision != seen?.revision else { return nil }
                let element = read()
                let new = identity(element)
                last.withLock { $0 = (revision, new) }
                if new != seen?.identity { return element }
            }
        }
    }
}
