// SPDX-License-Identifier: Apache-2.0
// Notices that an answer changed and changed back between two queries of a client.

internal import GoferBroke

/// The hash in an index cannot show that. But a client that reads its data with separate requests may have seen the state in
/// between, and would keep it. So when an answer returns, the steps that this node gave out for it before are outdated.
///
/// The items are keys or services. When the history is full or unused, it starts again, and the hash alone decides.
final class ConsulHistory: Sendable {
    private static let sizeMax = 2 << 20
    private static let entrySize = 128
    private static let spareStepCount: UInt64 = 1 << 16
    private static let idleTimeMax = Duration.seconds(60)

    /// The part of a history that a query depends on.
    struct View {
        let history: ConsulHistory
        let includes: ([UInt8]) -> Bool
    }

    private struct Answer {
        /// The position at which it was first read, or was read after its last return.
        var since: UInt64
        /// How many of the replacements were examined for it.
        var examinedCount: Int
        var leastStep: UInt64 = 0
        var greatestStep: UInt64 = 0
    }

    private struct State {
        /// Counts the changes.
        var position: UInt64 = 0
        var lastRead = ContinuousClock.now
        /// The checksum is nil for an item that is gone.
        var items: [[UInt8]: (checksum: UInt64?, since: UInt64)] = [:]
        /// Each has the position at which the replaced content had appeared.
        var replacements: [(item: [UInt8], since: UInt64)] = []
        var answers: [Int: Answer] = [:]
        var size = 0

        mutating func clear() {
            self = State(position: self.position)
        }
    }

    private let state = Mutex(State())

    /// Take it before reading an answer.
    var position: UInt64 { self.state.withLock { $0.position } }

    /// Changes whenever an answer may have returned.
    var replacementCount: Int { self.state.withLock { $0.replacements.count } }

    /// Call it before waking the item's queries, and when a client reads the item, because reports of changes can be merged.
    /// `read` gives the checksum of the item. It runs under the lock, which keeps the states in order, and only while the history is in use.
    func note(_ item: [UInt8], read: () throws -> UInt64?) throws {
        try self.state.withLock { state in
            if state.size > Self.sizeMax || ContinuousClock.now - state.lastRead > Self.idleTimeMax { state.clear() }
            guard !state.answers.isEmpty else { return }
            let checksum = try read()
            if let old = state.items[item] {
                guard old.checksum != checksum else { return }
                state.replacements.append((item, old.since))
            }
            state.position += 1
            state.items[item] = (checksum, state.position)
            state.size += Self.entrySize + item.count
        }
    }

    /// The least step that is current for the answer `id`. The caller gives its client the greater of that and `step`.
    func leastStep(of id: Int, readAt position: UInt64, offering step: UInt64, includes: ([UInt8]) -> Bool) -> UInt64 {
        self.state.withLock { state in
            if state.size > Self.sizeMax { state.clear() }
            state.lastRead = .now
            var answer = state.answers[id] ?? Answer(since: position, examinedCount: state.replacements.count)
            let hasReturned = state.replacements[answer.examinedCount...].contains { $0.since > answer.since && includes($0.item) }
            if hasReturned {
                answer.since = position
                answer.leastStep = ConsulQueries.step(after: answer.greatestStep)
                answer.greatestStep = answer.leastStep
            }
            answer.examinedCount = state.replacements.count
            // Clients choose their steps, and one at the end of the range must not make the others' wrap around.
            if step < ConsulQueries.stepMax - Self.spareStepCount { answer.greatestStep = max(answer.greatestStep, step) }
            if state.answers.updateValue(answer, forKey: id) == nil { state.size += Self.entrySize }
            return answer.leastStep
        }
    }
}
