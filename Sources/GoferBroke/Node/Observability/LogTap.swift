// SPDX-License-Identifier: Apache-2.0
// Copies a node's log lines to the readers of `logEntries(level:)`.

internal import Logging
internal import Synchronization

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The readers of one node's log.
final class LogTap: Sendable {
    /// One subscription. It ends when this object is released.
    final class Reader: Sendable {
        let mailbox = Mailbox(LogBuffer())
        private let tap: LogTap

        init(of tap: LogTap, level: Logger.Level) {
            self.tap = tap
            let mailbox = self.mailbox
            let isFinished = tap.update { state in
                state.readers.append((level, mailbox))
                return state.isFinished
            }
            if isFinished {
                mailbox.finish()
            }
        }

        deinit {
            let mailbox = self.mailbox
            self.tap.update { state in state.readers.removeAll { $0.mailbox === mailbox } }
        }
    }

    private struct State {
        var readers: [(level: Logger.Level, mailbox: Mailbox<LogBuffer>)] = []
        var isFinished = false
    }

    private let state = Mutex(State())
    /// Lets a log call skip the lock while there is no reader.
    private let hasReaders = Atomic(false)

    /// The lowest level that a reader wants; nil if there is no reader.
    var level: Logger.Level? {
        guard self.hasReaders.load(ordering: .relaxed) else { return nil }
        return self.state.withLock { $0.readers.lazy.map(\.level).min() }
    }

    /// A logger that writes to `base` at the level of `base`, and to each reader at that reader's level.
    func logger(wrapping base: Logger) -> Logger {
        Logger(label: base.label) { _ in TapLogHandler(base: base, tap: self) }
    }

    /// Ends every sequence after its buffered lines.
    func finish() {
        let readers = self.update { state in
            state.isFinished = true
            return state.readers
        }
        for reader in readers {
            reader.mailbox.finish()
        }
    }

    fileprivate func send(_ event: LogEvent) {
        guard let level = self.level, level <= event.level else { return }
        let metadata = (event.metadata ?? [:]).mapValues(\.description)
        let entry = GossipNode.LogEntry(time: Date(), level: event.level, message: event.message.description, metadata: metadata)
        for reader in self.state.withLock({ $0.readers }) where reader.level <= event.level {
            reader.mailbox.update { $0.append(entry) }
        }
    }

    private func update<Result: Sendable>(_ body: @Sendable (inout State) -> Result) -> Result {
        self.state.withLock { state in
            defer { self.hasReaders.store(!state.readers.isEmpty, ordering: .relaxed) }
            return body(&state)
        }
    }
}

/// The lines that wait for one reader.
struct LogBuffer: MailboxContent {
    static let limit = 1_024

    private var entries: ArraySlice<GossipNode.LogEntry> = []
    private var droppedCount = 0

    var isEmpty: Bool { self.entries.isEmpty }

    /// Drops the oldest line when full, so that there is always a later line to carry the count.
    mutating func append(_ entry: GossipNode.LogEntry) {
        if self.entries.count == Self.limit {
            self.entries.removeFirst()
            self.droppedCount += 1
        }
        // A slice keeps its removed elements alive until it is copied.
        if self.entries.startIndex >= Self.limit {
            self.entries = ArraySlice(Array(self.entries))
        }
        self.entries.append(entry)
    }

    mutating func take() -> GossipNode.LogEntry? {
        guard var entry = self.entries.popFirst() else { return nil }
        entry.droppedCount = self.droppedCount
        self.droppedCount = 0
        return entry
    }
}

private struct TapLogHandler: LogHandler {
    var base: Logger
    let tap: LogTap
    var metadata: Logger.Metadata = [:]

    var logLevel: Logger.Level {
        get { min(self.base.logLevel, self.tap.level ?? .critical) }
        set { self.base.logLevel = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        var event = event
        if !self.metadata.isEmpty {
            event.metadata = self.metadata.merging(event.metadata ?? [:]) { _, explicit in explicit }
        }
        self.tap.send(event)
        self.base.log(
            level: event.level,
            event.message,
            metadata: event.metadata,
            source: event.source,
            file: event.file,
            function: event.function,
            line: event.line
        )
    }
}
