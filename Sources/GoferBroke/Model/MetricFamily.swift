// SPDX-License-Identifier: Apache-2.0
// The metrics that code built on a node adds to the node's own.

/// The current values of one counter or gauge. See ``NodeRuntime/addMetrics(_:)``.
public struct MetricFamily: Sendable, Hashable {
    /// The type of a metric. Later releases may add types.
    public struct Kind: Sendable, Hashable {
        let name: String

        /// A total that never falls.
        public static let counter = Self(name: "counter")
        /// A value that can rise and fall.
        public static let gauge = Self(name: "gauge")
    }

    /// One series of a family.
    public struct Sample: Sendable, Hashable {
        /// The value. A sample is omitted if it is not finite, or if it is a negative count.
        public var value: Double
        /// At most 8 labels, named like a family; otherwise the sample is omitted. Values are any text, and are cut after 256 bytes.
        public var labels: [String: String]

        /// Creates a sample.
        public init(_ value: Double, labels: [String: String] = [:]) {
            self.value = value
            self.labels = labels
        }
    }

    /// The name without `goferbroke_` and `_total`, such as `cache_hits`.
    ///
    /// It has at most 128 lowercase ASCII letters, digits and underscores, and begins with a letter. Otherwise the family is omitted.
    public var name: String
    /// Whether it is a counter or a gauge.
    public var kind: Kind
    /// One sentence that describes it. It is cut after 256 bytes.
    public var help: String
    /// The series.
    public var samples: [Sample]

    /// Creates a family.
    public init(name: String, kind: Kind, help: String, samples: [Sample]) {
        self.name = name
        self.kind = kind
        self.help = help
        self.samples = samples
    }
}

/// The result of ``NodeRuntime/addMetrics(_:)``. Releasing it does not remove the metrics.
public struct MetricsRegistration: Sendable {
    private let onRemove: @Sendable () -> Void

    /// Creates a registration, for an implementation of ``NodeRuntime``. `onRemove` may be called more than once.
    public init(onRemove: @escaping @Sendable () -> Void = {}) {
        self.onRemove = onRemove
    }

    /// Removes the metrics and releases their closure. A scrape that has begun may still call it.
    public func remove() {
        self.onRemove()
    }
}
