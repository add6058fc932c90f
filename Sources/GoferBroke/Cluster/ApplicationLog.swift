// SPDX-License-Identifier: Apache-2.0
// Warnings about what an application does, on a real node, a simulated node or a client.

internal import Logging

/// Writes to a real node's or a client's logger, or to the trace of a simulated cluster. It calls out under no lock.
package final class ApplicationLog: Sendable {
    package typealias Metadata = [(key: String, value: String)]

    /// The events of one name that did not decode.
    private struct Skipped {
        var loggedAt: Duration
        var unloggedCount = 0
    }

    private static let eventInterval = Duration.seconds(10)
    /// Further names share one entry.
    private static let eventNameCountMax = 64

    private let write: @Sendable (_ message: String, Metadata) -> Void
    private let now: @Sendable () -> Duration
    private let mismatches = Mutex(TypeMismatches())
    private let skipped = Mutex([String?: Skipped]())

    package init(now: @escaping @Sendable () -> Duration, write: @escaping @Sendable (_ message: String, Metadata) -> Void) {
        self.now = now
        self.write = write
    }

    convenience init(_ logger: Logger) {
        self.init(now: { NodeContact.now }) { message, fields in
            logger.warning("\(message)", metadata: Dictionary(fields.map { ($0.key, .string($0.value)) }) { first, _ in first })
        }
    }

    package func warn(_ message: String, _ metadata: Metadata) {
        self.write(message, metadata)
    }

    /// Logs the first value of each key that has the wrong type.
    func noteMismatch<Value: DeltaValue>(_ delta: Delta, expected: Value.Type) {
        let outcome = self.mismatches.withLock { $0.note(group: delta.group, key: delta.key) }
        guard outcome != .ignore else { return }
        var metadata: Metadata = [
            ("owner", delta.participant), ("group", "\(delta.group)"), ("key", "\(delta.key)"),
            ("expected", "\(Value.deltaValueType)"), ("swift-type", "\(Value.self)"), ("found", "\(delta.type)"),
        ]
        if delta.type == Value.deltaValueType { metadata.append(("error", "\(Value.decodingFailure(in: delta.bytes))")) }
        self.warn("ignoring a value of the wrong type", metadata)
        if outcome == .logLast {
            self.warn("too many keys have the wrong type; not logging any more", [("limit", "\(TypeMismatches.keyCountMax)")])
        }
    }

    /// Logs an event that does not decode, at most once in 10 s for each name.
    func noteUndecodable<Payload: DeltaValue>(_ event: IncomingCall, expected: Payload.Type) {
        guard let count = self.countSkipped(event.sender.topic, now: self.now()) else { return }
        self.warn(
            "skipping user events that do not decode; declare the same type on every node",
            [
                ("event", event.sender.topic), ("sender", event.sender.name), ("count", "\(count)"),
                ("error", "\(Payload.decodingFailure(in: event.payload))"),
            ]
        )
    }

    /// Returns the number of events since the last line, if it is time for another.
    private func countSkipped(_ name: String, now: Duration) -> Int? {
        self.skipped.withLock { skipped in
            let key = skipped[name] != nil || skipped.count < Self.eventNameCountMax ? name : nil
            if let last = skipped[key], now - last.loggedAt < Self.eventInterval {
                skipped[key]?.unloggedCount += 1
                return nil
            }
            return 1 + (skipped.updateValue(Skipped(loggedAt: now), forKey: key)?.unloggedCount ?? 0)
        }
    }
}

extension ClusterNode {
    /// The messenger carries it, because a type that wraps a node forwards that.
    package var log: ApplicationLog? { self.messenger?.log }
}
