// SPDX-License-Identifier: Apache-2.0
// Starts, watches and ends the processes of seed commands and script handlers.

internal import Dispatch

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// A process that this one started. The owner must call ``reap(waits:)`` once, and nothing afterwards.
package struct ChildProcess: Sendable {
    /// A failed system call.
    package struct Failure: Error, CustomStringConvertible {
        let operation: String
        let code: Int32

        /// The operation and the system's message.
        package var description: String { "\(self.operation): \(String(cString: strerror(self.code)))" }
    }

    /// A pipe to or from a child. It closes its ends when it is released.
    package final class Pipe {
        /// The end to read from.
        package let readEnd: Int32
        /// The end to write to; -1 once it is closed.
        package private(set) var writeEnd: Int32

        /// Creates a pipe whose end in this process does not block.
        package init(isInput: Bool = false) throws(Failure) {
            var ends: [Int32] = [-1, -1]
            guard pipe(&ends) == 0 else { throw Failure(operation: "cannot create a pipe", code: errno) }
            (self.readEnd, self.writeEnd) = (ends[0], ends[1])
            for end in ends {
                _ = fcntl(end, F_SETFD, FD_CLOEXEC)
            }
            _ = fcntl(ends[isInput ? 1 : 0], F_SETFL, O_NONBLOCK)
        }

        /// Reads once, so that endless output cannot occupy a thread. Nil if nothing has arrived, and empty at the end of the data.
        package func readChunk() -> [UInt8]? {
            withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 65_536) { buffer in
                let count = read(self.readEnd, buffer.baseAddress, buffer.count)
                return count < 0 ? nil : Array(buffer[..<count])
            }
        }

        /// Lets the reader see the end of the data.
        package func closeWriteEnd() {
            if self.writeEnd >= 0 { close(self.writeEnd) }
            self.writeEnd = -1
        }

        deinit {
            close(self.readEnd)
            self.closeWriteEnd()
        }
    }

    /// Where a standard stream of the child leads.
    package enum Stream {
        case pipe(Pipe)
        case null, inherited
    }

    /// How a process ended.
    package enum Ending: Equatable, Sendable {
        case exited(Int32)
        case signalled(Int32)
        /// It has not ended yet, or something else has taken its status.
        case unknown

        /// Such as "exited with status 3". Nil only for the status 0.
        package var failure: String? {
            switch self {
            case .exited(let status): status == 0 ? nil : "exited with status \(status)"
            case .signalled(let signal): "was ended by signal \(signal)"
            case .unknown: "ended with an unknown status (this program must not ignore SIGCHLD or wait for all children)"
            }
        }
    }

    /// What one step of polling found.
    package enum Progress {
        case idle, busy, done
    }

    package static let pollIntervals = Duration.milliseconds(1)...Duration.milliseconds(50)

    package let id: Int32

    /// Starts `words[0]`, which is searched in `PATH`.
    package init(
        _ words: [String],
        environment: [String: String],
        input: Stream = .null,
        output: Stream,
        errors: Stream,
        hasOwnGroup: Bool = true
    ) throws(Failure) {
        func check(_ code: Int32) throws(Failure) {
            guard code == 0 else { throw Failure(operation: "cannot run the command", code: code) }
        }
        #if canImport(Darwin)
            var actions: posix_spawn_file_actions_t?
            var attributes: posix_spawnattr_t?
        #else
            var actions = posix_spawn_file_actions_t()
            var attributes = posix_spawnattr_t()
        #endif
        try check(posix_spawn_file_actions_init(&actions))
        defer { posix_spawn_file_actions_destroy(&actions) }
        try check(posix_spawnattr_init(&attributes))
        defer { posix_spawnattr_destroy(&attributes) }
        let streams = [(input, STDIN_FILENO), (output, STDOUT_FILENO), (errors, STDERR_FILENO)]
        for case (.pipe(let pipe), let target) in streams {
            try check(posix_spawn_file_actions_adddup2(&actions, target == STDIN_FILENO ? pipe.readEnd : pipe.writeEnd, target))
        }
        for case (.null, let target) in streams {
            try check(posix_spawn_file_actions_addopen(&actions, target, "/dev/null", target == STDIN_FILENO ? O_RDONLY : O_WRONLY, 0))
        }
        // FD_CLOEXEC misses the descriptors that this process inherited, and those that another thread has only just opened.
        #if canImport(Darwin)
            for case (.inherited, let target) in streams { try check(posix_spawn_file_actions_addinherit_np(&actions, target)) }
            let closingFlag = POSIX_SPAWN_CLOEXEC_DEFAULT
        #else
            // Only glibc 2.34 and later have this function, and Swift does not import it.
            if let symbol = dlsym(nil, "posix_spawn_file_actions_addclosefrom_np") {
                let addCloseFrom = unsafeBitCast(symbol, to: (@convention(c) (UnsafeMutableRawPointer, Int32) -> Int32).self)
                try check(withUnsafeMutablePointer(to: &actions) { addCloseFrom($0, STDERR_FILENO + 1) })
            }
            let closingFlag: Int32 = 0
        #endif
        // The command must not inherit the signals that this process blocks or ignores. But a child in this process's group
        // gets the same hangup, so `nohup` must cover it.
        var signals = sigset_t()
        sigemptyset(&signals)
        try check(posix_spawnattr_setsigmask(&attributes, &signals))
        sigfillset(&signals)
        try check(posix_spawnattr_setsigdefault(&attributes, &signals))
        let flags = (hasOwnGroup ? POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF : 0) | POSIX_SPAWN_SETSIGMASK | closingFlag
        try check(posix_spawnattr_setflags(&attributes, Int16(flags)))

        let words = OpenFileLimit.restoring(for: words, environment: environment)
        let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) }
        let variables: [UnsafeMutablePointer<CChar>?] = environment.map { strdup("\($0.key)=\($0.value)") }
        defer {
            for copy in arguments + variables {
                free(copy)
            }
        }
        var child: pid_t = 0
        try check(posix_spawnp(&child, words.first ?? "", &actions, &attributes, arguments + [nil], variables + [nil]))
        self.id = child
    }

    /// Whether the process has ended. Other processes of its group may still run.
    package var hasExited: Bool {
        var info = siginfo_t()
        guard waitid(P_PID, id_t(self.id), &info, WEXITED | WNOHANG | WNOWAIT) == 0 else { return true }
        // macOS also reports a stopped child.
        return info.si_signo != 0 && Int(info.si_code) != Int(CLD_STOPPED)
    }

    /// The status of a process that has exited by itself. It stays unreaped.
    package var exitStatus: Int32? {
        var info = siginfo_t()
        guard waitid(P_PID, id_t(self.id), &info, WEXITED | WNOHANG | WNOWAIT) == 0 else { return nil }
        guard Int(info.si_code) == Int(CLD_EXITED) else { return nil }
        #if canImport(Glibc)
            return info._sifields._sigchld.si_status
        #elseif canImport(Musl)
            return info.__si_fields.__si_common.__second.__sigchld.si_status
        #else
            return info.si_status
        #endif
    }

    /// Returns whether `step` was done before the deadline and before the task was cancelled. Polling occupies no thread.
    package static func poll(until deadline: ContinuousClock.Instant, _ step: () -> Progress) async -> Bool {
        var interval = self.pollIntervals.lowerBound
        while case let progress = step(), progress != .done {
            interval = progress == .busy ? self.pollIntervals.lowerBound : min(interval * 1.5, self.pollIntervals.upperBound)
            guard .now < deadline, (try? await Task.sleep(until: min(.now + interval, deadline))) != nil else { return false }
        }
        return true
    }

    /// Polls until the process has exited, and returns whether it has. `exchange` serves the pipes, and returns whether bytes moved.
    package func wait(until deadline: ContinuousClock.Instant, exchange: () -> Bool) async -> Bool {
        await Self.poll(until: deadline) {
            guard self.hasExited else { return exchange() ? .busy : .idle }
            // A pipe holds at most 1 MiB. The bound matters if a background process keeps writing.
            for _ in 0..<17 {
                guard exchange() else { break }
            }
            return .done
        }
    }

    /// As ``wait(until:exchange:)``, but leaves no process of the group running.
    package func waitAndKillGroup(until deadline: ContinuousClock.Instant, exchange: () -> Bool) async -> Bool {
        defer { self.killGroup() }
        return await withTaskCancellationHandler {
            await self.wait(until: deadline, exchange: exchange)
        } onCancel: {
            // At once, because this process may be about to exit.
            self.killGroup()
        }
    }

    /// Sends SIGTERM to every process of the group.
    package func terminateGroup() {
        kill(-self.id, SIGTERM)
    }

    /// Kills every process of the group. Until the child is reaped, no other group can have its id.
    package func killGroup() {
        kill(-self.id, SIGKILL)
    }

    /// Releases a process that has exited or was killed. It blocks only with `waits`.
    package func reap(waits: Bool = false) -> Ending {
        var status: Int32 = 0
        var ended: pid_t
        repeat { ended = waitpid(self.id, &status, waits ? 0 : WNOHANG) } while ended < 0 && errno == EINTR
        if ended == 0 { DispatchQueue.global().async { _ = self.reap(waits: true) } }
        guard ended == self.id else { return .unknown }
        return status & 0x7F == 0 ? .exited(status >> 8 & 0xFF) : .signalled(status & 0x7F)
    }

    /// The last line of a command's output, shortened and after a colon, to append to an error. It is empty if there is no line.
    package static func detail(in output: [UInt8]) -> String {
        let lastLine = String(decoding: output, as: UTF8.self).split(whereSeparator: \.isNewline).last
        return lastLine.map { ": \(String(String($0).unicodeScalars.prefix(200)))" } ?? ""
    }
}
