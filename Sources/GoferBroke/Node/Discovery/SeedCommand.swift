// SPDX-License-Identifier: Apache-2.0
// Runs a seed command without a shell, with bounds on its time and output.

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Runs a seed command in a process group of its own.
enum SeedCommand {
    /// The command is polled so that it occupies no thread.
    private static let pollInterval = Duration.milliseconds(20)

    /// Returns the standard output of a command that exits with status 0. Its process group is killed when this call ends or is cancelled.
    static func output(of words: [String], timeout: Duration) async throws(DiscoveryFailure) -> [UInt8] {
        guard let program = words.first else { throw DiscoveryFailure("the command is empty") }
        let environment = ProcessInfo.processInfo.environment
        let output: ChildProcess.Pipe
        let errors: ChildProcess.Pipe
        let child: ChildProcess
        do {
            (output, errors) = (try ChildProcess.Pipe(), try ChildProcess.Pipe())
            child = try ChildProcess(words, environment: environment, output: output, errors: errors)
        } catch {
            throw DiscoveryFailure(
                ScriptFile.fault(of: program, environment: environment).map { "cannot run the command: \($0)" } ?? "\(error)"
            )
        }
        defer { withExtendedLifetime((output, errors)) {} }
        let result = await withTaskCancellationHandler {
            await self.collect(from: child, output: output.readEnd, errors: errors.readEnd, timeout: timeout)
        } onCancel: {
            // At once, because the process may be about to exit.
            child.killGroup()
        }
        child.killGroup()
        let failure = child.reap()
        let (printed, complaint) = try result.get()
        guard let failure else { return printed }
        // With `#!/usr/bin/env sh` and CRLF, the process starts and then fails.
        let fault = ScriptFile.fault(of: program, environment: environment).map { "; \($0)" } ?? ""
        throw DiscoveryFailure("the command \(failure)" + ChildProcess.detail(in: complaint) + fault)
    }

    private static func collect(from child: ChildProcess, output: Int32, errors: Int32, timeout: Duration) async
        -> Result<(printed: [UInt8], complaint: [UInt8]), DiscoveryFailure>
    {
        let deadline = ContinuousClock.now + timeout
        var printed: [UInt8] = []
        var complaint: [UInt8] = []
        while true {
            let hasExited = child.hasExited
            do throws(DiscoveryFailure) {
                try self.readAvailable(from: output, into: &printed)
                try self.readAvailable(from: errors, into: &complaint)
            } catch {
                return .failure(error)
            }
            guard max(printed.count, complaint.count) <= SeedList.sizeMax else {
                return .failure(DiscoveryFailure("the command printed more than \(SeedList.sizeMax) bytes"))
            }
            if hasExited { return .success((printed, complaint)) }
            guard ContinuousClock.now < deadline, (try? await Task.sleep(for: self.pollInterval)) != nil else {
                return .failure(DiscoveryFailure("the command did not finish within \(timeout)"))
            }
        }
    }

    /// Appends what can be read without waiting. It stops once `bytes` has more than a list may have.
    private static func readAvailable(from file: Int32, into bytes: inout [UInt8]) throws(DiscoveryFailure) {
        var chunk = [UInt8](repeating: 0, count: 4_096)
        while bytes.count <= SeedList.sizeMax {
            let count = read(file, &chunk, 4_096)
            let code = errno
            if count > 0 {
                bytes += chunk.prefix(count)
            } else if count == 0 || code == EAGAIN {
                return
            } else if code != EINTR {
                throw DiscoveryFailure("cannot read the list: \(String(cString: strerror(code)))")
            }
        }
    }
}
