// SPDX-License-Identifier: Apache-2.0
// Times numbered changes from the write until every node has reported them.

internal import Histogram

/// Any thread reports what it has seen, and one task runs the trials.
struct PropagationTrials: Sendable {
    struct Result {
        /// In microseconds.
        var times = Histogram<UInt64>(highestTrackableValue: 60_000_000, numberOfSignificantValueDigits: .three)
        var missing = 0
    }

    private enum Report: Sendable {
        case seen(trial: Int, at: ContinuousClock.Instant)
        case gaveUp(trial: Int)
    }

    /// A cluster that has just formed closes its links to seeds, and changes take other ways for a moment.
    static let settling = Duration.seconds(5)
    /// A change that has not arrived by then is missing.
    static let patience = Duration.seconds(5)

    private let nodes: Int
    private let reports: AsyncStream<Report>
    private let sink: AsyncStream<Report>.Continuation

    init(nodes: Int) {
        self.nodes = nodes
        (self.reports, self.sink) = AsyncStream.makeStream(of: Report.self)
    }

    /// Reports that one node has seen the change of a trial.
    func saw(_ trial: Int, at time: ContinuousClock.Instant) {
        self.sink.yield(.seen(trial: trial, at: time))
    }

    /// Makes one change after the other. The first is not timed, because some watchers may start only after it.
    func run(_ trials: ClosedRange<Int>, into result: inout Result, progress: ProgressBar?, set: (Int) async throws -> Void) async throws {
        var iterator = self.reports.makeAsyncIterator()
        defer { progress?.end() }
        for trial in trials {
            let begin = ContinuousClock.now
            let alarm = Task {
                try await Task.sleep(for: Self.patience)
                self.sink.yield(.gaveUp(trial: trial))
            }
            try await set(trial)
            var (count, last) = (0, begin)
            wait: while count < self.nodes, let next = await iterator.next() {
                switch next {
                case .seen(trial, let at): (count, last) = (count + 1, max(last, at))
                case .gaveUp(trial): break wait
                case .seen, .gaveUp: continue
                }
            }
            alarm.cancel()
            if trial == trials.lowerBound { continue }
            if count == self.nodes {
                result.times.record(UInt64((last - begin) / .microseconds(1)))
            } else {
                result.missing += 1
            }
            progress?.show(Double(trial - trials.lowerBound) / Double(trials.count - 1))
        }
    }
}
