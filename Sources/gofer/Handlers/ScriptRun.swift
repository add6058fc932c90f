// SPDX-License-Identifier: Apache-2.0
// Runs one script, with bounds on its time and output.

internal import GoferBroke
internal import GoferBrokeConfiguration

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Why a script gave no answer.
struct ScriptFailure: Error, CustomStringConvertible {
    let description: String
    /// Whether the script was not started because too many runs wait.
    var isOverload = false
}

/// One run of a shell command. It is polled, so that it occupies no thread.
struct ScriptRun {
    /// What a script wrote to standard output and standard error.
    struct Output: Sendable {
        /// The end of the output.
        var bytes: [UInt8] = []
        /// Whether earlier bytes were discarded.
        var isTruncated = false
    }

    private static let pollIntervals = Duration.milliseconds(1)...Duration.milliseconds(50)

    private let inputPipe: ChildProcess.Pipe
    private let outputPipe: ChildProcess.Pipe
    private let child: ChildProcess
    private var input: ArraySlice<UInt8>
    private var chunk = [UInt8](repeating: 0, count: 65_536)
    private var output = Output()
    private var isOutputClosed = false

    /// Runs the command until it has exited and its output is closed. A timeout or a cancellation kills its process group.
    static func output(of command: String, environment: [String: String], input: [UInt8], timeout: Duration, outputSizeMax: Int) async
        -> Result<Output, ScriptFailure>
    {
        var run: ScriptRun
        do {
            run = try ScriptRun(command, environment: environment, input: input)
        } catch {
            return .failure(ScriptFailure(description: "\(error)"))
        }
        let deadline = ContinuousClock.now + timeout
        var interval = self.pollIntervals.lowerBound
        var interruption: String?
        while interruption == nil {
            let (hasWritten, hasRead) = (run.writeInput(), run.readOutput(keeping: outputSizeMax))
            if run.isOutputClosed, run.child.hasExited { break }
            if hasWritten || hasRead { interval = self.pollIntervals.lowerBound }
            if ContinuousClock.now >= deadline {
                interruption = "did not finish within \(Quantity.text(timeout)) (HandlerTimeout) and was killed"
            } else if (try? await Task.sleep(for: interval)) == nil {
                interruption = "was killed because the node stops"
            }
            interval = min(interval * 1.5, self.pollIntervals.upperBound)
        }
        if interruption != nil { run.child.killGroup() }
        let exitFailure = run.child.reap()
        guard let failure = interruption ?? exitFailure else { return .success(run.output) }
        // These are the shell's statuses for a syntax error and for a command that it cannot run or find.
        let isShellError = [2, 126, 127].contains { failure == ChildProcess.failure(status: $0) }
        let fault = ScriptFile.fault(inShellCommand: command, environment: environment, needsInterpreterLine: isShellError)
        let detail = ChildProcess.detail(in: run.output.bytes) + (fault.map { "; \($0)" } ?? "")
        return .failure(ScriptFailure(description: "the script \(failure)" + detail))
    }

    private init(_ command: String, environment: [String: String], input: [UInt8]) throws(ChildProcess.Failure) {
        let (inputPipe, outputPipe) = (try ChildProcess.Pipe(isInput: true), try ChildProcess.Pipe())
        let words = ["/bin/sh", "-c", command]
        self.child = try ChildProcess(words, environment: environment, input: inputPipe, output: outputPipe, errors: outputPipe)
        outputPipe.closeWriteEnd()
        (self.inputPipe, self.outputPipe, self.input) = (inputPipe, outputPipe, input[...])
    }

    /// Writes what fits into the pipe, and returns whether anything did. This process keeps the read end, so SIGPIPE cannot occur.
    private mutating func writeInput() -> Bool {
        let descriptor = self.inputPipe.writeEnd
        guard descriptor >= 0 else { return false }
        let count = self.input.isEmpty ? 0 : self.input.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
        self.input = self.input.dropFirst(max(count, 0))
        if self.input.isEmpty { self.inputPipe.closeWriteEnd() }
        return count > 0
    }

    /// Reads once, so that endless output cannot occupy a thread. Returns whether there were bytes or the output has just ended.
    private mutating func readOutput(keeping sizeMax: Int) -> Bool {
        guard !self.isOutputClosed else { return false }
        let (descriptor, size) = (self.outputPipe.readEnd, self.chunk.count)
        let count = read(descriptor, &self.chunk, size)
        guard count >= 0 else { return false }
        self.isOutputClosed = count == 0
        self.output.bytes += self.chunk.prefix(count)
        if self.output.bytes.count > sizeMax {
            self.output.bytes.removeFirst(self.output.bytes.count - sizeMax)
            self.output.isTruncated = true
        }
        return true
    }
}
