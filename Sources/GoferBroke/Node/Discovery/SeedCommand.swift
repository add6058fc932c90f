// SPDX-License-Identifier: Apache-2.0
// Runs a seed command without a shell, with bounds on its time and output.

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// Runs a seed command in a process group of its own.
enum SeedCommand {
    /// Returns the standard output of a command that exits with status 0. Its process group is killed when this call ends or is cancelled.
    static func output(of words: [String], timeout: Duration) async throws(DiscoveryFailure) -> [UInt8] {
        guard let program = words.first else { throw DiscoveryFailure("the command is empty") }
        let environment = ProcessInfo.processInfo.environment
        let output: ChildProcess.Pipe
        let errors: ChildProcess.Pipe
        let child: ChildProcess
        do {
            (output, errors) = (try ChildProcess.Pipe(), try ChildProcess.Pipe())
            child = try ChildProcess(words, environment: environment, output: .pipe(output), errors: .pipe(errors))
        } catch {
            throw DiscoveryFailure(
                ScriptFile.fault(of: program, environment: environment).map { "cannot run the command: \($0)" } ?? "\(error)"
            )
        }
        var printed: [UInt8] = []
        var complaint: [UInt8] = []
        var isTooLong = false
        let hasExited = await child.waitAndKillGroup(until: .now + timeout) {
            guard !isTooLong else { return false }
            let size = printed.count + complaint.count
            printed += output.readChunk() ?? []
            complaint += errors.readChunk() ?? []
            isTooLong = max(printed.count, complaint.count) > SeedList.sizeMax
            if isTooLong { child.killGroup() }
            return printed.count + complaint.count > size
        }
        let failure = child.reap().failure
        guard !isTooLong else { throw DiscoveryFailure("the command printed more than \(SeedList.sizeMax) bytes") }
        guard hasExited else { throw DiscoveryFailure("the command did not finish within \(timeout)") }
        guard let failure else { return printed }
        // With `#!/usr/bin/env sh` and CRLF, the process starts and then fails.
        let fault = ScriptFile.fault(of: program, environment: environment).map { "; \($0)" } ?? ""
        throw DiscoveryFailure("the command \(failure)" + ChildProcess.detail(in: complaint) + fault)
    }
}
