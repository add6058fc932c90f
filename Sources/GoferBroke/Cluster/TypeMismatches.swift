// SPDX-License-Identifier: Apache-2.0
// Reports values that a typed reader cannot read.

internal import Logging

/// The keys whose type mismatch has been logged.
struct TypeMismatches: Sendable {
    static let keyCountMax = 1_024

    enum Outcome: Sendable {
        case log
        /// Log this key, and say that it is the last one.
        case logLast
        case ignore
    }

    private var keys: Set<[DeltaLabel]> = []

    mutating func note(group: DeltaLabel, key: DeltaLabel) -> Outcome {
        guard self.keys.count < Self.keyCountMax, self.keys.insert([group, key]).inserted else { return .ignore }
        return self.keys.count == Self.keyCountMax ? .logLast : .log
    }
}

extension ClusterNode {
    /// A participant's value of a key, or nil if it has none. Without `participant`, this node's own value.
    ///
    /// Unlike `value(of:from:)`, this distinguishes a missing value from a value that cannot be read. It never waits.
    ///
    /// - Throws: ``GoferBrokeError`` with the code `wrongType` if the value has another wire type or does not decode as `Value`.
    public func checkedValue<Value: DeltaValue>(of key: DeltaKey<Value>, from participant: String? = nil) throws(GoferBrokeError) -> Value?
    {
        guard let delta = self.delta(group: key.group, key: key.key, from: participant, lane: key.lane) else { return nil }
        if let value: Value = self.decode(delta) { return value }
        throw GoferBrokeError(found: delta.type, expected: Value.self, operation: "read \(key) of \(delta.participant)")
    }

    /// Decodes a delta for a typed reader. A real node logs the first failure for each key; a simulated node has no log.
    func decode<Value: DeltaValue>(_ delta: Delta) -> Value? {
        if let value = delta.value(as: Value.self) { return value }
        (self as? any TypeMismatchLogging)?.typeMismatches.logMismatch(delta, expected: Value.self)
        return nil
    }
}

extension GoferBrokeError {
    /// The error for a value of the wire type `type` that does not decode as `Value`.
    init<Value: DeltaValue>(found type: DeltaValueType, expected: Value.Type, operation: String) {
        let reason =
            type == Value.deltaValueType
            ? "the \(type) value is not a valid \(Value.self)" : "expected the type \(Value.deltaValueType), but found \(type)"
        self.init(code: .wrongType, operation: operation, reason: reason)
    }
}

/// Logs the first value of each key that has the wrong type.
struct TypeMismatchLog: Sendable {
    private let typeMismatches = Mutex(TypeMismatches())
    private let logger: Logger

    init(logger: Logger) {
        self.logger = logger
    }

    func logMismatch<Value: DeltaValue>(_ delta: Delta, expected: Value.Type) {
        let outcome = self.typeMismatches.withLock { $0.note(group: delta.group, key: delta.key) }
        guard outcome != .ignore else { return }
        self.logger.warning(
            "ignoring a value of the wrong type",
            metadata: [
                "owner": "\(delta.participant)", "group": "\(delta.group)", "key": "\(delta.key)",
                "expected": "\(Value.deltaValueType)", "swift-type": "\(Value.self)", "found": "\(delta.type)",
            ]
        )
        if outcome == .logLast {
            self.logger.warning(
                "too many keys have the wrong type; not logging any more",
                metadata: ["limit": "\(TypeMismatches.keyCountMax)"]
            )
        }
    }
}

/// A node that has a log.
protocol TypeMismatchLogging {
    var typeMismatches: TypeMismatchLog { get }
}
