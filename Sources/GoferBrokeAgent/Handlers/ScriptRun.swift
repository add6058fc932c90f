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
    /// How far the script got.
    enum Progress {
        /// It could not be started, or was killed.
        case interrupted
        case exited
    }

    /// What happened, without any of the script's output.
    let reason: String
    /// The script's last line and what is wrong with its file, to append to the reason.
    var detail = ""
    var progress = Progress.exited
    /// Whether the script was not started because too many runs wait.
    var isOverload = false

    var description: String { self.reason + self.detail }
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

    /// The time between SIGTERM and SIGKILL.
    private static let terminationTime = Duration.seconds(2)
    /// The most pipes that are kept open for processes that scripts left in the background.
    private static let leftoverCountMax = 128
    private static let leftoverCount = Mutex(0)

    private let inputPipe: ChildProcess.Pipe
    private let outputPipe: ChildProcess.Pipe
    private let child: ChildProcess
    private var input: ArraySlice<UInt8>
    private var output = Output()
    private var isOutputClosed = false

    /// Runs the command until its shell has exited. A timeout or a cancellation ends its process group.
    static func output(of command: String, environment: [String: String], input: [UInt8], timeout: Duration, outputSizeMax: Int) async
        -> Result<Output, ScriptFailure>
    {
        var run: ScriptRun
        do {
            run = try ScriptRun(command, environment: environment, input: input)
        } catch {
            return .failure(ScriptFailure(reason: "\(error)", progress: .interrupted))
        }
        let child = run.child
        let isInTime = await child.wait(until: .now + timeout) {
            let hasWritten = run.writeInput()
            return run.readOutput(keeping: outputSizeMax) || hasWritten
        }
        var interruption: String?
        if !isInTime {
            let late = "did not finish within \(Quantity.text(timeout)) (HandlerTimeout) and was killed"
            interruption = Task.isCancelled ? "was killed because the node stops" : late
            await run.terminate(keeping: outputSizeMax)
        } else if !run.isOutputClosed {
            run.discardLaterOutput()
        }
        let ending = child.reap()
        guard let failure = interruption ?? ending.failure else { return .success(run.output) }
        let status: Int32? = if isInTime, case .exited(let status) = ending { status } else { nil }
        // These are the shell's statuses for a syntax error and for a command that it cannot run or find.
        let isShellError = [2, 126, 127].contains(status)
        let fault = ScriptFile.fault(inShellCommand: command, environment: environment, needsInterpreterLine: isShellError)
        let detail = ChildProcess.detail(in: run.output.bytes) + (fault.map { "; \($0)" } ?? "")
        let hasExited = ![nil, 126, 127].contains(status)
        return .failure(ScriptFailure(reason: "the script \(failure)", detail: detail, progress: hasExited ? .exited : .interrupted))
    }

    /// Waits for the whole time, because the shell often dies at once while its children are still cleaning up.
    private mutating func terminate(keeping outputSizeMax: Int) async {
        self.child.terminateGroup()
        let deadline = ContinuousClock.now + Self.terminationTime
        while ContinuousClock.now < deadline {
            _ = self.readOutput(keeping: outputSizeMax)
            // A task of its own, because this one may be cancelled.
            await Task { try? await Task.sleep(for: ChildProcess.pollIntervals.upperBound) }.value
        }
        self.child.killGroup()
        _ = self.readOutput(keeping: outputSizeMax)
    }

    /// Keeps reading the pipe, so that a background process that prints does not die of SIGPIPE.
    private func discardLaterOutput() {
        let descriptor = Self.leftoverCount.withLock { [readEnd = self.outputPipe.readEnd] count in
            let descriptor = count < Self.leftoverCountMax ? fcntl(readEnd, F_DUPFD_CLOEXEC, 0) : -1
            if descriptor >= 0 { count += 1 }
            return descriptor
        }
        guard descriptor >= 0 else { return }
        Task {
            var chunk = [UInt8](repeating: 0, count: 65_536)
            while case let count = read(descriptor, &chunk, 65_536), count != 0 {
                try? await Task.sleep(for: .milliseconds(count > 0 ? 5 : 250))
            }
            close(descriptor)
            Self.leftoverCount.withLock { $0 -= 1 }
        }
    }

    private init(_ command: String, environment: [String: String], input: [UInt8]) throws(ChildProcess.Failure) {
        let (inputPipe, outputPipe) = (try ChildProcess.Pipe(isInput: true), try ChildProcess.Pipe())
        let (words, output) = (["/bin/sh", "-c", command], ChildProcess.Stream.pipe(outputPipe))
        self.child = try ChildProcess(words, environment: environment, input: .pipe(inputPipe), output: output, errors: output)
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

    /// Returns whether there were bytes or the output has just ended.
    private mutating func readOutput(keeping sizeMax: Int) -> Bool {
        guard !self.isOutputClosed, let chunk = self.outputPipe.readChunk() else { return false }
        self.isOutputClosed = chunk.isEmpty
        self.output.bytes += chunk
        if self.output.bytes.count > sizeMax {
            self.output.bytes.removeFirst(self.output.bytes.count - sizeMax)
            self.output.isTruncated = true
        }
        return true
    }
}
