// SPDX-License-Identifier: Apache-2.0
// Runs a seed command without a shell, with bounds on its time and output.

internal import Dispatch
internal import GoferBrokeConfiguration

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

    private final class OutputPipe {
        let readEnd: Int32
        let writeEnd: Int32

        init() throws(DiscoveryFailure) {
            var ends: [Int32] = [-1, -1]
            guard pipe(&ends) == 0 else { throw DiscoveryFailure("cannot create a pipe", systemCode: errno) }
            (self.readEnd, self.writeEnd) = (ends[0], ends[1])
            for end in ends {
                _ = fcntl(end, F_SETFD, FD_CLOEXEC)
            }
            _ = fcntl(self.readEnd, F_SETFL, O_NONBLOCK)
        }

        deinit {
            close(self.readEnd)
            close(self.writeEnd)
        }
    }

    /// Returns the standard output of a command that exits with status 0. Its process group is killed when this call ends or is cancelled.
    static func output(of words: [String], timeout: Duration) async throws(DiscoveryFailure) -> [UInt8] {
        let (output, errors) = (try OutputPipe(), try OutputPipe())
        defer { withExtendedLifetime((output, errors)) {} }
        let child = try self.spawn(words, output: output.writeEnd, errors: errors.writeEnd)
        let result = await withTaskCancellationHandler {
            await self.collect(from: child, output: output.readEnd, errors: errors.readEnd, timeout: timeout)
        } onCancel: {
            // At once, because the process may be about to exit.
            kill(-child, SIGKILL)
        }
        // The child has not been reaped yet, so no other group can have its id.
        kill(-child, SIGKILL)
        var status: Int32 = 0
        if waitpid(child, &status, WNOHANG) == 0 {
            DispatchQueue.global().async {
                while waitpid(child, nil, 0) < 0, errno == EINTR {}
            }
        }
        let (printed, complaint) = try result.get()
        guard status != 0 else { return printed }
        let end = status & 0x7F == 0 ? "exited with status \(status >> 8 & 0xFF)" : "was ended by signal \(status & 0x7F)"
        let lastLine = String(decoding: complaint, as: UTF8.self).split(whereSeparator: \.isNewline).last
        throw DiscoveryFailure("the command \(end)" + (lastLine.map { ": \(String(String($0).unicodeScalars.prefix(200)))" } ?? ""))
    }

    private static func collect(from child: pid_t, output: Int32, errors: Int32, timeout: Duration) async
        -> Result<(printed: [UInt8], complaint: [UInt8]), DiscoveryFailure>
    {
        let deadline = ContinuousClock.now + timeout
        var printed: [UInt8] = []
        var complaint: [UInt8] = []
        while true {
            var info = siginfo_t()
            let hasExited = waitid(P_PID, id_t(child), &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_signo != 0
            do throws(DiscoveryFailure) {
                try SeedSource.readAvailable(from: output, into: &printed)
                try SeedSource.readAvailable(from: errors, into: &complaint)
            } catch {
                return .failure(error)
            }
            guard max(printed.count, complaint.count) <= SeedSource.sizeMax else {
                return .failure(DiscoveryFailure("the command printed more than \(SeedSource.sizeMax) bytes"))
            }
            if hasExited { return .success((printed, complaint)) }
            guard ContinuousClock.now < deadline, (try? await Task.sleep(for: self.pollInterval)) != nil else {
                return .failure(DiscoveryFailure("the command did not finish within \(timeout)"))
            }
        }
    }

    private static func spawn(_ words: [String], output: Int32, errors: Int32) throws(DiscoveryFailure) -> pid_t {
        guard let program = words.first else { throw DiscoveryFailure("the command is empty") }
        #if canImport(Darwin)
            var actions: posix_spawn_file_actions_t?
            var attributes: posix_spawnattr_t?
        #else
            var actions = posix_spawn_file_actions_t()
            var attributes = posix_spawnattr_t()
        #endif
        func check(_ code: Int32) throws(DiscoveryFailure) {
            guard code == 0 else { throw DiscoveryFailure("cannot run the command", systemCode: code) }
        }
        try check(posix_spawn_file_actions_init(&actions))
        defer { posix_spawn_file_actions_destroy(&actions) }
        try check(posix_spawnattr_init(&attributes))
        defer { posix_spawnattr_destroy(&attributes) }
        try check(posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO))
        try check(posix_spawn_file_actions_adddup2(&actions, errors, STDERR_FILENO))
        try check(posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0))
        // The command must not inherit the signals that this process blocks or ignores.
        var signals = sigset_t()
        sigemptyset(&signals)
        try check(posix_spawnattr_setsigmask(&attributes, &signals))
        sigfillset(&signals)
        try check(posix_spawnattr_setsigdefault(&attributes, &signals))
        try check(posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF)))

        let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) }
        let environment: [UnsafeMutablePointer<CChar>?] = ProcessInfo.processInfo.environment.map { strdup("\($0.key)=\($0.value)") }
        defer {
            for copy in arguments + environment {
                free(copy)
            }
        }
        var child: pid_t = 0
        try check(posix_spawnp(&child, program, &actions, &attributes, arguments + [nil], environment + [nil]))
        return child
    }
}
