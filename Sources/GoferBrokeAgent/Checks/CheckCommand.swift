// SPDX-License-Identifier: Apache-2.0
// Runs the shell command of an exec: check, with bounds on its time, output and processes.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// The command is polled, so that it occupies no thread. Its process group is killed at the end of every run.
final class CheckCommand: Sendable {
    /// How long init may take to reap the killed children of a shell.
    private static let releaseTimeMax = Duration.seconds(3)

    private static var processShortage: CheckResult {
        var result = CheckResult(passed: false, cause: "cannot run the command: its shell cannot start another process")
        result.couldNotStart = true
        return result
    }

    private let command: String
    private let environment: [String: String]
    private let timeout: Duration
    private let secrets: CheckSecrets
    /// The shells that were killed and have not ended yet. One that waits for a dead disk or NFS server may never end.
    private let dyingCount = Mutex(0)

    init(_ command: String, environment: [String: String], timeout: Duration, secrets: CheckSecrets) {
        self.command = command
        self.environment = environment
        self.timeout = timeout
        self.secrets = secrets
    }

    func run() async -> CheckResult {
        let deadline = ContinuousClock.now + self.timeout
        let canStart = await ChildProcess.poll(until: deadline) { self.dyingCount.withLock { $0 == 0 } ? .done : .idle }
        guard !Task.isCancelled else { return CheckResult(passed: false, cause: "the check was cancelled") }
        guard canStart else { return CheckResult(passed: false, cause: "the command's previous run was killed, but has not ended") }
        let limit = ProcessLimit()
        let pipe: ChildProcess.Pipe
        let child: ChildProcess
        do {
            pipe = try ChildProcess.Pipe()
            child = try ChildProcess(
                ["/bin/sh", "-c", self.command],
                environment: self.environment,
                output: .pipe(pipe),
                errors: .pipe(pipe)
            )
        } catch {
            var result = CheckResult(passed: false, cause: "\(error)")
            result.couldNotStart = error.isShortage
            return result
        }
        var output: [UInt8] = []
        var lackedProcesses: Bool?
        let hasExited = await child.waitAndKillGroup(until: deadline) {
            // This precedes the kill, because the part of a pipeline that did start counts too.
            if lackedProcesses == nil, let status = child.exitStatus {
                lackedProcesses = ProcessLimit.shellStatuses.contains(status) && limit.wasHit
            }
            let chunk = pipe.readChunk() ?? []
            output += chunk.prefix(CheckResult.quoteSizeMax - output.count)
            return !chunk.isEmpty
        }
        output = self.secrets.masking(output, sizeMax: CheckResult.quoteSizeMax)
        guard hasExited else {
            defer { self.reapLater(child) }
            // bash retries a fork for longer than most timeouts. A command that did start makes room when it is killed.
            let hasRoom = await ChildProcess.poll(until: .now + Self.releaseTimeMax) {
                !Task.isCancelled && ProcessLimit.isReached ? .idle : .done
            }
            guard hasRoom || Task.isCancelled else { return Self.processShortage }
            let cause = "the command did not finish within \(Quantity.text(self.timeout)) and was killed"
            var result = CheckResult(passed: false, cause: Task.isCancelled ? "the check was cancelled" : cause, quoting: output)
            result.isTimedOut = true
            return result
        }
        let ending = child.reap()
        guard lackedProcesses != true else { return Self.processShortage }
        guard let failure = ending.failure else { return CheckResult(passed: true, cause: "the command succeeded", quoting: output) }
        let status: Int? = if case .exited(let code) = ending { Int(code) } else { nil }
        return CheckResult(
            passed: false,
            cause: "the command \(failure)",
            detail: self.explanation(of: ending),
            quoting: output,
            status: status
        )
    }

    /// Only for the statuses with which the shell reports that it cannot run or find a program.
    private func explanation(of ending: ChildProcess.Ending) -> String {
        guard ending == .exited(126) || ending == .exited(127) else { return "" }
        let fault = ScriptFile.fault(inShellCommand: self.command, environment: self.environment, needsInterpreterLine: true)
        return fault.map { " (\($0))" } ?? ""
    }

    private func reapLater(_ child: ChildProcess) {
        self.dyingCount.withLock { $0 += 1 }
        Task {
            while !(await child.wait(until: .now + .seconds(3600)) { false }) {}
            _ = child.reap()
            self.dyingCount.withLock { $0 -= 1 }
        }
    }
}
