// SPDX-License-Identifier: Apache-2.0
// Runs the shell command of an exec: check, with bounds on its time, output and processes.

internal import GoferBroke
internal import GoferBrokeConfiguration

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The command is polled, so that it occupies no thread. Its process group is killed at the end of every run.
final class CheckCommand: Sendable {
    private static let pollIntervals = Duration.milliseconds(1)...Duration.milliseconds(50)
    private static let chunkSize = 65_536

    private let command: String
    private let environment: [String: String]
    private let timeout: Duration
    /// The shells that were killed and have not ended yet. One that waits for a dead disk or NFS server may never end.
    private let dyingCount = Mutex(0)

    init(_ command: String, environment: [String: String], timeout: Duration) {
        (self.command, self.environment, self.timeout) = (command, environment, timeout)
    }

    func run() async -> CheckResult {
        let deadline = ContinuousClock.now + self.timeout
        let canStart = await Self.poll(until: deadline) { self.dyingCount.withLock { $0 == 0 } ? .done : .idle }
        guard !Task.isCancelled else { return CheckResult(passed: false, cause: "the check was cancelled") }
        guard canStart else { return CheckResult(passed: false, cause: "the command's previous run was killed, but has not ended") }
        let pipe: ChildProcess.Pipe
        let child: ChildProcess
        do {
            pipe = try ChildProcess.Pipe()
            child = try ChildProcess(["/bin/sh", "-c", self.command], environment: self.environment, output: pipe, errors: pipe)
        } catch {
            return CheckResult(passed: false, cause: "\(error)")
        }
        defer { withExtendedLifetime(pipe) {} }
        var output: [UInt8] = []
        let hasExited = await withTaskCancellationHandler {
            await Self.poll(until: deadline) {
                // In this order, so that the last read sees everything that the command wrote.
                let (hasExited, hasRead) = (child.hasExited, Self.readOutput(pipe.readEnd, into: &output))
                return hasExited ? .done : hasRead ? .busy : .idle
            }
        } onCancel: {
            // At once, because the node may be about to exit.
            child.killGroup()
        }
        child.killGroup()
        guard hasExited else {
            self.reapLater(child)
            let cause = "the command did not finish within \(Quantity.text(self.timeout)) and was killed"
            return CheckResult(passed: false, cause: Task.isCancelled ? "the check was cancelled" : cause, quoting: output)
        }
        guard let failure = child.reap() else { return CheckResult(passed: true, cause: "the command succeeded", quoting: output) }
        return CheckResult(passed: false, cause: "the command \(failure)\(self.explanation(of: failure))", quoting: output)
    }

    /// Only for the statuses with which the shell reports that it cannot run or find a program.
    private func explanation(of failure: String) -> String {
        guard [126, 127].map(ChildProcess.failure(status:)).contains(failure) else { return "" }
        let fault = ScriptFile.fault(inShellCommand: self.command, environment: self.environment, needsInterpreterLine: true)
        return fault.map { " (\($0))" } ?? ""
    }

    private func reapLater(_ child: ChildProcess) {
        self.dyingCount.withLock { $0 += 1 }
        Task {
            while !(await Self.poll(until: .now + .seconds(3600)) { child.hasExited ? .done : .idle }) {}
            _ = child.reap()
            self.dyingCount.withLock { $0 -= 1 }
        }
    }

    private enum Progress {
        case idle, busy, done
    }

    /// Returns whether `step` was done before the deadline and before the task was cancelled.
    private static func poll(until deadline: ContinuousClock.Instant, _ step: () -> Progress) async -> Bool {
        var interval = self.pollIntervals.lowerBound
        while case let progress = step(), progress != .done {
            interval = progress == .busy ? self.pollIntervals.lowerBound : min(interval * 1.5, self.pollIntervals.upperBound)
            guard .now < deadline, (try? await Task.sleep(until: min(.now + interval, deadline))) != nil else { return false }
        }
        return true
    }

    /// Reads once, so that endless output cannot occupy a thread. Keeps the start of the output, and returns whether there were bytes.
    private static func readOutput(_ descriptor: Int32, into output: inout [UInt8]) -> Bool {
        let chunk = [UInt8](unsafeUninitializedCapacity: self.chunkSize) { buffer, count in
            count = max(read(descriptor, buffer.baseAddress, self.chunkSize), 0)
        }
        output += chunk.prefix(CheckResult.quoteSizeMax - output.count)
        return !chunk.isEmpty
    }
}
