// SPDX-License-Identifier: Apache-2.0
// What standard output is: how wide, with or without colours; and writing to it.

internal import Dispatch
internal import GoferBroke
internal import GoferBrokeAgent

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// How a text looks on a terminal with colours.
enum Look: String {
    /// As it is.
    case plain = ""
    /// A heading.
    case heading = "1"
    /// All is well.
    case good = "32"
    /// Needs attention.
    case doubtful = "33"
    /// Failed.
    case bad = "31"
    /// Of little interest.
    case faint = "2"
}

/// What standard output is.
struct Terminal: Sendable {
    /// Columns; nil where lines may be of any length.
    var width: Int?
    /// Whether colours are wanted.
    var isColoured: Bool
    /// Whether a terminal interprets what is written.
    var isTerminal: Bool

    /// Plain text of any width: a file or a pipe.
    static let plain = Terminal(width: nil, isColoured: false, isTerminal: false)

    /// What standard output is now.
    static func current(_ environment: [String: String] = Environment.all) -> Terminal {
        Terminal(environment, isTerminal: isatty(STDOUT_FILENO) == 1, windowWidth: windowWidth())
    }

    /// Whether standard error is one: where progress is shown.
    static var isErrorTerminal: Bool {
        isatty(STDERR_FILENO) == 1
    }

    /// From what the system says.
    init(_ environment: [String: String], isTerminal: Bool, windowWidth: Int?) {
        let stated = environment["COLUMNS"].flatMap { Int($0) }.flatMap { $0 > 0 ? $0 : nil }
        self.isTerminal = isTerminal
        // What goes into a file or a pipe is data, whatever shell it was started from.
        self.width = isTerminal ? stated ?? windowWidth ?? 80 : nil
        self.isColoured = isTerminal && (environment["NO_COLOR"] ?? "").isEmpty && environment["TERM"] != "dumb"
    }

    private init(width: Int?, isColoured: Bool, isTerminal: Bool) {
        self.width = width
        self.isColoured = isColoured
        self.isTerminal = isTerminal
    }

    private static func windowWidth() -> Int? {
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 else { return nil }
        return Int(size.ws_col)
    }

    /// The text with the look, where there are colours.
    func styled(_ text: String, _ look: Look) -> String {
        guard self.isColoured, look != .plain, !text.isEmpty else { return text }
        return "\u{1b}[\(look.rawValue)m\(text)\u{1b}[0m"
    }
}

/// The environment of this process.
enum Environment {
    /// Every variable that is valid text.
    static let all: [String: String] = {
        var result: [String: String] = [:]
        var entry = environ
        while let text = entry.pointee {
            if let line = String(validatingCString: text), let (name, value) = Environment.parted(line) {
                result[name] = value
            }
            entry += 1
        }
        return result
    }()

    /// A variable for this program that is not UTF-8: what it says would count for nothing, without a word. A path for others' programs may be so.
    static func encodingProblem() -> CommandFailure? {
        var entry = environ
        while let text = entry.pointee {
            entry += 1
            guard String(validatingCString: text) == nil else { continue }
            let name = String(cString: text).unicodeScalars.prefix { $0 != "=" }
            guard name.starts(with: "GOFERBROKE_".unicodeScalars), String(name) != "GOFERBROKE_LIBRARY" else { continue }
            return CommandFailure(.configuration, .configuration, "the environment variable \(String(name).quoted) is not UTF-8")
        }
        return nil
    }

    /// Name and value of `NAME=VALUE`. By scalars: with a combining mark behind it the sign is another character.
    static func parted(_ line: String) -> (name: String, value: String)? {
        let scalars = line.unicodeScalars
        guard let equals = scalars.firstIndex(of: "=") else { return nil }
        return (String(scalars[..<equals]), String(scalars[scalars.index(after: equals)...]))
    }
}

/// Writing to the standard streams, whole.
enum Console {
    /// Writes to standard output.
    static func write(_ text: String) throws(CommandFailure) {
        try self.write(Array(text.utf8))
    }

    /// Writes a line to standard output at one stroke: others may write lines to the same file.
    static func write(line: String) throws(CommandFailure) {
        try self.write(line + "\n")
    }

    /// Writes bytes to standard output.
    static func write(_ bytes: [UInt8]) throws(CommandFailure) {
        if let problem = self.write(bytes, to: STDOUT_FILENO) {
            throw CommandFailure(.failed, .failed, "cannot write to standard output: \(problem)")
        }
    }

    /// Where ``write(_:)`` writes.
    static let output = STDOUT_FILENO

    /// Ends the process as writing to standard output would that nobody reads any more: by SIGPIPE.
    static func endUnread() -> Never {
        raise(SIGPIPE)
        _exit(ExitStatus.failed.rawValue)
    }

    /// What standard input has left, at most one byte more than `limit`. From its descriptor: `/dev/stdin` would begin anew with
    /// what somebody else has read already, and can't open a socket.
    static func read(limit: Int) throws(CommandFailure) -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16_384)
        while bytes.count <= limit {
            let count = try self.read(from: STDIN_FILENO, named: "standard input", into: &chunk, limit: limit + 1 - bytes.count)
            if count == 0 { break }
            bytes += chunk[..<count]
        }
        return bytes
    }

    /// Waits for input, and puts up to `limit` bytes at the start of `chunk`. Returns their number, which is 0 at the end.
    static func read(from descriptor: Int32, named name: String, into chunk: inout [UInt8], limit: Int = .max) throws(CommandFailure) -> Int
    {
        while true {
            #if canImport(Glibc)
                let count = Glibc.read(descriptor, &chunk, min(chunk.count, limit))
            #elseif canImport(Musl)
                let count = Musl.read(descriptor, &chunk, min(chunk.count, limit))
            #else
                let count = Darwin.read(descriptor, &chunk, min(chunk.count, limit))
            #endif
            if count >= 0 { return count }
            guard self.waitAfterError(of: descriptor, for: POLLIN) else {
                throw CommandFailure(.failed, .failed, "cannot read \(name): \(String(cString: strerror(errno)))")
            }
        }
    }

    /// Whether what failed is to be tried again. Somebody who shares a stream may have made it so that it does not wait.
    private static func waitAfterError(of descriptor: Int32, for events: Int32) -> Bool {
        if errno == EAGAIN {
            var stream = pollfd(fd: descriptor, events: Int16(events), revents: 0)
            _ = poll(&stream, 1, -1)
            return true
        }
        return errno == EINTR
    }

    /// Writes a line to standard error; nobody can be told where that fails.
    static func complain(_ line: String) {
        _ = self.write(Array((line + "\n").utf8), to: STDERR_FILENO)
    }

    /// Writes a line to standard error, but waits no longer than `limit` for whoever reads it: for the last words of a process.
    static func complain(_ line: String, within limit: DispatchTimeInterval) {
        let isDone = DispatchSemaphore(value: 0)
        // A queue of its own gets a thread, however busy those of the process are.
        DispatchQueue(label: "gofer.last-words").async {
            self.complain(line)
            isDone.signal()
        }
        _ = isDone.wait(timeout: .now() + limit)
    }

    /// Writes to standard error as it is; nobody can be told where that fails.
    static func writeError(_ text: String) {
        _ = self.write(Array(text.utf8), to: STDERR_FILENO)
    }

    /// Writes all bytes, however long whoever reads them takes; answers what went wrong.
    static func write(_ bytes: [UInt8], to descriptor: Int32) -> String? {
        bytes.withUnsafeBytes { buffer in
            var offset = 0
            while offset < buffer.count {
                #if canImport(Glibc)
                    let count = Glibc.write(descriptor, buffer.baseAddress.map { $0 + offset }, buffer.count - offset)
                #elseif canImport(Musl)
                    let count = Musl.write(descriptor, buffer.baseAddress.map { $0 + offset }, buffer.count - offset)
                #else
                    let count = Darwin.write(descriptor, buffer.baseAddress.map { $0 + offset }, buffer.count - offset)
                #endif
                if count > 0 {
                    offset += count
                } else if !self.waitAfterError(of: descriptor, for: POLLOUT) {
                    return String(cString: strerror(errno))
                }
            }
            return nil
        }
    }
}
