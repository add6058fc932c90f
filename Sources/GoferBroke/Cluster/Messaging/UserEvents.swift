// SPDX-License-Identifier: Apache-2.0
// The types of user events.

/// The name of a user event, with the type of its payload. `EventKey<[UInt8]>` is the untyped form.
public struct EventKey<Payload: DeltaValue>: Sendable, Hashable, CustomStringConvertible {
    /// The name: 1 to 255 bytes without control characters.
    public let name: String

    /// Makes a key. The name is checked when an event is broadcast.
    public init(_ name: String) {
        self.name = name
    }

    /// The name.
    public var description: String { self.name }
}

/// A user event that this node has received.
public struct UserEvent<Payload: DeltaValue>: Sendable {
    /// The member that broadcast it.
    public let sender: CallSender
    /// The payload.
    public let payload: Payload
    /// How many events this sequence has skipped since the previous one, because its buffer was full or their payload was not a `Payload`.
    ///
    /// If the node's own event queue overflowed, this includes the dropped events of every kind, so it is then an upper bound.
    public let lostCount: Int

    /// The event's name.
    public var name: String { self.sender.topic }
}

/// The user events that arrive from the moment this sequence was made. It ends when the node stops or the task is cancelled.
///
/// A reader continues where the previous one stopped. One that begins while another is reading gets all events from then on too.
///
/// At most 16,384 events and 64 MiB wait for each reader. Beyond that the oldest are dropped, and ``UserEvent/lostCount`` counts them.
/// An event that does not decode is counted too, and logged at most once in 10 s for each name.
public struct UserEvents<Payload: DeltaValue>: AsyncSequence, Sendable {
    /// Iterates over the events.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        fileprivate let reader: UserEventSource.Reader?

        /// Waits for the next event.
        public mutating func next() async -> UserEvent<Payload>? {
            var lostCount = 0
            while let taken = await self.reader?.subscription.queue.next() {
                lostCount += taken.lostCount
                if let payload = Payload(deltaBytes: taken.event.payload) {
                    return UserEvent(sender: taken.event.sender, payload: payload, lostCount: lostCount)
                }
                self.reader?.source.log.noteUndecodable(taken.event, expected: Payload.self)
                lostCount += 1
            }
            return nil
        }
    }

    let source: UserEventSource?

    /// Begins to read.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(reader: self.source?.makeReader())
    }
}

/// The subscriptions of one ``UserEvents``. It keeps one while nobody reads, so that the next reader misses nothing.
final class UserEventSource: Sendable {
    /// Returns nil if the node or the client is gone.
    typealias Subscribe = @Sendable () -> UserEventSubscription?

    /// Has a subscription to itself for as long as it exists.
    fileprivate final class Reader: Sendable {
        let source: UserEventSource
        let subscription: UserEventSubscription

        init(_ subscription: UserEventSubscription, of source: UserEventSource) {
            self.source = source
            self.subscription = subscription
        }

        deinit {
            self.source.takeBack(self.subscription)
        }
    }

    private struct State {
        var idle: UserEventSubscription?
        var readerCount = 0
    }

    fileprivate let log: ApplicationLog
    private let subscribe: Subscribe
    private let state: Mutex<State>

    init(first: UserEventSubscription, log: ApplicationLog, subscribe: @escaping Subscribe) {
        self.state = Mutex(State(idle: first))
        self.log = log
        self.subscribe = subscribe
    }

    fileprivate func makeReader() -> Reader? {
        let idle = self.state.withLock { state in
            state.readerCount += 1
            return state.idle.take()
        }
        return (idle ?? self.subscribe()).map { Reader($0, of: self) }
    }

    /// Only the last reader's subscription is kept. Any other would repeat events that the last one has read.
    private func takeBack(_ subscription: UserEventSubscription) {
        self.state.withLock { state in
            state.readerCount -= 1
            if state.readerCount == 0 { state.idle = subscription }
        }
    }
}

/// A subscription to user events, which ends when it is released.
final class UserEventSubscription: Sendable {
    let queue: Mailbox<UserEventBuffer>
    private let end: @Sendable () -> Void

    init(queue: Mailbox<UserEventBuffer>, end: @escaping @Sendable () -> Void) {
        self.queue = queue
        self.end = end
    }

    deinit {
        self.end()
    }
}
