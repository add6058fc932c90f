// SPDX-License-Identifier: Apache-2.0
// gofer set --batch: sets one value for each line of JSON.

internal import GoferBroke

/// Sends the lines of a batch to a node, and reports each line that fails. Such a line does not stop the others.
struct SetBatch {
    private let session: NodeSession
    private let isJSON: Bool
    /// The requests that have not been sent yet, with their line numbers.
    private var window: [(line: Int, payload: [UInt8])] = []
    private var windowSize = 0
    private var setCount = 0
    private var failedCount = 0

    private static let windowSizeMax = 1 << 20

    init(session: NodeSession, isJSON: Bool) {
        self.session = session
        self.isJSON = isJSON
    }

    /// Returns at the end of the input. It throws if any line has failed.
    mutating func run(_ input: LineReader) throws(CommandFailure) {
        // Lines are sent as soon as they are read, so that the input may be a pipe that stays open.
        while let lines = try input.nextLines() {
            for line in lines { try self.add(line) }
            try self.send()
        }
        let done = "set \(self.setCount) \(self.setCount == 1 ? "value" : "values") on \(self.session.node.shown())"
        guard self.failedCount == 0 else {
            throw CommandFailure(.failed, .failed, "\(done); \(self.failedCount) \(self.failedCount == 1 ? "line" : "lines") failed")
        }
        if !self.isJSON { try Console.write(line: done) }
    }

    private mutating func add(_ line: LineReader.Line) throws(CommandFailure) {
        do throws(ClientFailure) {
            guard let bytes = line.bytes else { throw ClientFailure(.valueSize, "the line is longer than \(LineReader.lineSizeMax) bytes") }
            guard let payload = try BatchLine.request(for: bytes) else { return }
            self.window.append((line.number, payload))
            self.windowSize += payload.count
        } catch {
            // Failures are reported in the order of their lines.
            try self.send()
            self.report(error, line: line.number)
        }
        if self.window.count == ClientDoor.requestCountMax || self.windowSize >= Self.windowSizeMax { try self.send() }
    }

    private mutating func send() throws(CommandFailure) {
        guard let first = self.window.first else { return }
        let answers: [[UInt8]]
        do {
            answers = try self.session.askAll(self.window.map(\.payload))
        } catch {
            var failure = error
            failure.failure.message += "; line \(first.line) and those after it may not be set"
            failure.failure.message += ", and a node that crashed has also lost the earlier values that were not on disk yet"
            throw failure
        }
        var output = ""
        for (request, answer) in zip(self.window, answers) {
            if let failure = NodeSession.refusal(in: answer) {
                // Every line would fail in the same way.
                if failure.code == .forbidden { throw CommandFailure(failure) }
                self.report(failure, line: request.line)
                continue
            }
            self.setCount += 1
            if self.isJSON { output += ShownJSON.line(answer) + "\n" }
        }
        self.window.removeAll(keepingCapacity: true)
        self.windowSize = 0
        if !output.isEmpty { try Console.write(output) }
    }

    private mutating func report(_ failure: ClientFailure, line: Int) {
        self.failedCount += 1
        Console.complain(CommandFailure(.failed, failure.code, "line \(line): \(failure.message)").line(isJSON: self.isJSON))
    }
}
