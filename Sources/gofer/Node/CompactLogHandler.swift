// SPDX-License-Identifier: Apache-2.0
// One line a log message: time, level, message, metadata; as text or as JSON. No value can drive the terminal.

internal import Dispatch
internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration
internal import Logging

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Where log lines go, and from which level on; shared by all loggers of the process.
final class LogSink: Sendable {
    /// How a line looks.
    enum Format {
        /// `2026-01-31T23:59:59.007Z info  message key=value`
        case text
        /// `{"level":…,"message":…,"time":…, …}`
        case json
    }

    /// How lines look.
    let format: Format
    private let write: @Sendable (String) -> Bool
    private let flushing: @Sendable (DispatchTimeInterval) -> Void
    private let threshold: Mutex<Logger.Level>
    /// Lines that `write` did not take since it took one.
    private let dropped = Mutex(0)

    /// A sink that hands each line, with its line break, to `write`, which says whether it took it.
    init(
        format: Format,
        level: Logger.Level,
        flush: @escaping @Sendable (DispatchTimeInterval) -> Void = { _ in },
        write: @escaping @Sendable (String) -> Bool
    ) {
        self.flushing = flush
        self.format = format
        self.write = write
        self.threshold = Mutex(level)
    }

    /// Where a node's lines go, and how they look, as the node document says.
    struct Destination: Hashable {
        var format: Format
        var descriptor: Int32

        init(_ configuration: NodeConfiguration) {
            self.descriptor = configuration.logOutput == .stderr ? STDERR_FILENO : STDOUT_FILENO
            switch configuration.logFormat {
            case .auto: self.format = configuration.logOutput == .json ? .json : .text
            case .text: self.format = .text
            case .json: self.format = .json
            }
        }
    }

    /// A sink that writes to a stream of this process. A line is one write, so that lines of processes don't mix.
    ///
    /// Whoever reads the log and stops reading does not stop the node: lines that find no room are dropped, and counted.
    convenience init(_ destination: Destination, level: Logger.Level) {
        let writer = LineWriter(descriptor: destination.descriptor)
        self.init(format: destination.format, level: level, flush: { writer.flush(within: $0) }) { writer.write($0) }
    }

    /// Waits until what was logged is written, but not for ever.
    func flush(within limit: DispatchTimeInterval = .seconds(1)) {
        self.flushing(limit)
    }

    /// From which level on lines are written.
    var level: Logger.Level {
        get { self.threshold.withLock { $0 } }
        set { self.threshold.withLock { $0 = newValue } }
    }

    /// A logger that writes here.
    func logger(label: String) -> Logger {
        Logger(label: label) { _ in CompactLogHandler(sink: self) }
    }

    fileprivate func log(_ level: Logger.Level, _ message: String, _ metadata: Logger.Metadata) {
        let lost = self.dropped.withLock { dropped in
            defer { dropped = 0 }
            return dropped
        }
        if lost > 0, !self.put(.warning, "log lines were dropped because the output was not being read", ["count": "\(lost)"]) {
            return self.dropped.withLock { $0 += lost + 1 }
        }
        if !self.put(level, message, metadata) {
            self.dropped.withLock { $0 += 1 }
        }
    }

    private func put(_ level: Logger.Level, _ message: String, _ metadata: Logger.Metadata) -> Bool {
        let time = ClientTime.now().description
        switch self.format {
        case .text: return self.write(LogLine.text(time: time, level: level, message: message, metadata: metadata) + "\n")
        case .json: return self.write(LogLine.json(time: time, level: level, message: message, metadata: metadata) + "\n")
        }
    }
}

/// Writes lines on a thread of its own, which may wait for whoever reads them.
private final class LineWriter: Sendable {
    /// The most lines that wait.
    private static let countMax = 4_096

    private let descriptor: Int32
    private let queue = DispatchQueue(label: "gofer.log")
    private let waiting = Mutex(0)

    init(descriptor: Int32) {
        self.descriptor = descriptor
    }

    /// False: too many wait already.
    func write(_ line: String) -> Bool {
        let hasRoom = self.waiting.withLock { waiting in
            guard waiting < Self.countMax else { return false }
            waiting += 1
            return true
        }
        guard hasRoom else { return false }
        self.queue.async {
            // There is nowhere to say that saying failed.
            _ = Console.write(Array(line.utf8), to: self.descriptor)
            self.waiting.withLock { $0 -= 1 }
        }
        return true
    }

    func flush(within limit: DispatchTimeInterval) {
        let isDone = DispatchSemaphore(value: 0)
        self.queue.async { isDone.signal() }
        _ = isDone.wait(timeout: .now() + limit)
    }
}

/// How a log line looks.
enum LogLine {
    /// One line of text, metadata sorted by key.
    static func text(time: String, level: Logger.Level, message: String, metadata: Logger.Metadata) -> String {
        var line = "\(time) \(level.rawValue.padded(to: 8)) \(message.shown())"
        for (key, value) in metadata.sorted(by: { $0.key < $1.key }) {
            let text = value.description
            let needsQuotes = text.isEmpty || text.unicodeScalars.contains { $0 == " " || $0 == "\"" || $0 == "=" }
            line += " \(key.shown())=" + (needsQuotes ? self.inQuotes(text) : text.shown())
        }
        return line
    }

    private static func inQuotes(_ text: String) -> String {
        var escaped = ""
        for character in text {
            if character == "\"" || character == "\\" { escaped.append("\\") }
            escaped.append(character)
        }
        return "\"\(escaped.shown())\""
    }

    /// One JSON object.
    static func json(time: String, level: Logger.Level, message: String, metadata: Logger.Metadata) -> String {
        var fields = Dictionary(metadata.map { ($0.key, "\($0.value)") }) { first, _ in first }
        fields["time"] = time
        fields["level"] = level.rawValue
        fields["message"] = message
        guard let bytes = try? ClientJSON.encode(fields) else { return "{}" }
        return ShownJSON.line(bytes)
    }
}

/// Writes log messages as single lines.
struct CompactLogHandler: LogHandler {
    let sink: LogSink
    var metadata: Logger.Metadata = [:]
    var metadataProvider: Logger.MetadataProvider?
    private var ownLevel: Logger.Level?

    /// A handler of a sink, whose level it follows until it is given one of its own.
    init(sink: LogSink) {
        self.sink = sink
    }

    var logLevel: Logger.Level {
        get { self.ownLevel ?? self.sink.level }
        set { self.ownLevel = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        var merged = self.metadata
        merged.merge(self.metadataProvider?.get() ?? [:]) { $1 }
        merged.merge(event.metadata ?? [:]) { $1 }
        self.sink.log(event.level, "\(event.message)", merged)
    }
}
