// SPDX-License-Identifier: Apache-2.0
// The outcome of one run of a health check.

/// Whether a check passed, and why.
package struct CheckResult: Sendable, Hashable {
    /// The most bytes of a response body or of a command's output that ``output`` quotes.
    static let quoteSizeMax = 1024

    /// Why an HTTP or TCP check made no connection, if that is certain. A timeout is not.
    enum Obstacle {
        case refused
        case notAllowed
    }

    package var passed: Bool
    var obstacle: Obstacle?
    /// It failed because no answer came in time, so the service may merely be busy.
    var isTimedOut = false
    /// One line without control characters: the cause, and then the start of the response body or of the command's output.
    package var output: String
    /// The start of ``output``, in the node's own words. Log only this, because the rest may repeat a secret of the check.
    package var cause: String
    /// The HTTP status, or the exit status of a command that failed.
    var status: Int?
    /// The node lacked descriptors, processes, memory or local ports, so the result says nothing about the service.
    package var couldNotStart = false

    package init(passed: Bool, output: String) {
        self.passed = passed
        self.output = output
        self.cause = output
    }

    init(passed: Bool, cause: String, detail: String = "", quoting bytes: [UInt8] = [], status: Int? = nil) {
        let quote = Self.line(bytes.prefix(Self.quoteSizeMax))
        self.init(passed: passed, output: Self.line((cause + detail).utf8) + (quote.isEmpty ? "" : ": \(quote)"))
        self.cause = Self.line(cause.utf8)
        self.status = status
    }

    init(notStarted error: any Error) {
        self.init(passed: false, cause: "\(error)")
        self.couldNotStart = true
    }

    /// The text goes into tags, logs and terminals, so each run of spaces and unprintable characters becomes one space.
    private static func line(_ bytes: some Collection<UInt8>) -> String {
        let words = String(decoding: bytes, as: UTF8.self).unicodeScalars.split {
            $0.properties.isWhitespace || $0 == "\u{FFFD}" || [.control, .format].contains($0.properties.generalCategory)
        }
        return words.map { String($0) }.joined(separator: " ")
    }
}
