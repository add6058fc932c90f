// SPDX-License-Identifier: Apache-2.0
// Counters that a node keeps for exporters that read them on demand.

/// Counts durations in fixed buckets.
package struct DurationHistogram: Sendable, Hashable {
    /// The upper bounds of the buckets, in seconds.
    package static let bounds = [0.000_25, 0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10]

    /// One count for each bound, and a last one for longer durations. They are not cumulative.
    package private(set) var counts = [UInt64](repeating: 0, count: bounds.count + 1)
    /// In seconds.
    package private(set) var sum = 0.0

    package init() {}

    package mutating func record(_ duration: Duration) {
        let seconds = duration / .seconds(1)
        self.counts[Self.bounds.firstIndex { seconds <= $0 } ?? Self.bounds.count] += 1
        self.sum += seconds
    }
}

/// Counters of the calls of one node since its start.
package struct MessengerCounts: Sendable {
    /// Own calls that have started. A kind without any is absent, also in `failed`.
    package var started: [Call.Kind: UInt64] = [:]
    /// Own calls that ended with an error, or for which a member gave no answer. Cancelled calls are not counted.
    package var failed: [Call.Kind: UInt64] = [:]
    /// From the start of an own request to its answer or error.
    package var requestDurations = DurationHistogram()
    /// Requests and queries whose handler returned an answer.
    package var handled: UInt64 = 0
    /// Requests and queries whose handler threw.
    package var handlerFailures: UInt64 = 0
    /// Requests and queries that were refused because too many handlers were running.
    package var refused: UInt64 = 0
    /// Own calls that have not ended.
    package var open = 0
    /// Handlers that have not returned.
    package var running = 0
}
