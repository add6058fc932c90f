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
/// Each event goes to one reader, and a reader continues where the previous one stopped. So call `userEvents` once for each task that
/// needs all events. The node logs a warning when two tasks read one sequence at once.
///
/// At most 16,384 events and 64 MiB wait to be read. Beyond that the oldest are dropped, and ``UserEvent/lostCount`` counts them.
/// An event that does not decode is counted too, and logged at most once in 10 s for each name.
public struct UserEvents<Payload: DeltaValue>: AsyncSequence, Sendable {
    /// Iterates over the events.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        fileprivate let source: UserEventSource?

        /// Waits for the next event.
        public mutating func next() async -> UserEvent<Payload>? {
            await self.source?.next(as: Payload.self)
        }
    }

    let source: UserEventSource?

    /// Makes an iterator. Iterators of one sequence share its events.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(source: self.source)
    }
}

/// Decodes the events of a node's or a client's subscription.
struct UserEventSource: Sendable {
    private let subscription: UserEventSubscription
    private let log: ApplicationLog
    private let readers: ReaderCheck

    init(_ subscription: UserEventSubscription, log: ApplicationLog) {
        self.subscription = subscription
        self.log = log
        self.readers = ReaderCheck(log: log, stream: "userEvents")
    }

    func next<Payload: DeltaValue>(as _: Payload.Type) async -> UserEvent<Payload>? {
        var lostCount = 0
        while let taken = await self.readers.read({ await self.subscription.queue.next() }) {
            lostCount += taken.lostCount
            if let payload = Payload(deltaBytes: taken.event.payload) {
                return UserEvent(sender: taken.event.sender, payload: payload, lostCount: lostCount)
            }
            self.log.noteUndecodable(taken.event, expected: Payload.self)
            lostCount += 1
        }
        return nil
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
