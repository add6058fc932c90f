// SPDX-License-Identifier: Apache-2.0
// A node's own log as an async sequence.

public import Logging

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension GossipNode {
    /// The lines that this node logs at `level` or above, whatever the level of its logger is.
    ///
    /// An iterator receives the lines that are logged after its creation. It buffers at most 1,024 of them. If the reader is
    /// slower, the oldest lines are dropped and counted in ``LogEntry/droppedCount``, so a reader never delays the node. The
    /// sequence ends when the node has stopped or the task is cancelled.
    public func logEntries(level: Logger.Level = .info) -> LogEntries {
        LogEntries(tap: self.logTap, level: level)
    }

    /// One line of a node's log.
    public struct LogEntry: Sendable, Hashable {
        /// When the line was logged, by the system's wall clock.
        public var time: Date
        /// The level of the line.
        public var level: Logger.Level
        /// The constant message.
        public var message: String
        /// The details of this line, without the logger's own metadata. Values are not escaped and can come from other nodes.
        public var metadata: [String: String]
        /// How many lines were dropped directly before this one because the reader was too slow.
        public var droppedCount: Int

        /// Creates an entry.
        public init(time: Date, level: Logger.Level, message: String, metadata: [String: String] = [:], droppedCount: Int = 0) {
            self.time = time
            self.level = level
            self.message = message
            self.metadata = metadata
            self.droppedCount = droppedCount
        }
    }

    /// The sequence that ``GossipNode/logEntries(level:)`` returns. It does not keep the node alive.
    public struct LogEntries: AsyncSequence, Sendable {
        /// A line of the log.
        public typealias Element = LogEntry
        /// The sequence never fails.
        public typealias Failure = Never

        let tap: LogTap
        let level: Logger.Level

        /// Starts a subscription, which ends when the iterator is released.
        public func makeAsyncIterator() -> Iterator {
            Iterator(reader: LogTap.Reader(of: self.tap, level: self.level))
        }

        /// Reads the lines of one subscription.
        public struct Iterator: AsyncIteratorProtocol {
            let reader: LogTap.Reader

            /// Waits for the next line. Returns nil at the end.
            public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async -> LogEntry? {
                await self.reader.mailbox.next()
            }
        }
    }
}
