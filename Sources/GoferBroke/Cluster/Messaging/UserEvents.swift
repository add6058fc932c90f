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
/// At most 1,024 events and 64 MiB wait to be read. Beyond that the oldest are dropped, and ``UserEvent/lostCount`` counts them.
public struct UserEvents<Payload: DeltaValue>: AsyncSequence, Sendable {
    /// Iterates over the events.
    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let subscription: UserEventSubscription?

        /// Waits for the next event.
        public mutating func next() async -> UserEvent<Payload>? {
            var lostCount = 0
            while let taken = await self.subscription?.queue.next() {
                lostCount += taken.lostCount
                if let payload = Payload(deltaBytes: taken.event.payload) {
                    return UserEvent(sender: taken.event.sender, payload: payload, lostCount: lostCount)
                }
                lostCount += 1
            }
            return nil
        }
    }

    let subscription: UserEventSubscription?

    /// Makes an iterator. Iterators of one sequence share its events.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(subscription: self.subscription)
    }
}
