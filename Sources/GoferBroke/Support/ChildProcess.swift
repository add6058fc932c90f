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

/// A process in a process group of its own. No call blocks. The owner must call ``reap()`` once, and nothing afterwards.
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

    private let id: Int32

    /// Starts `words[0]`, which is searched in `PATH`. Without `input`, the child reads /dev/null.
    package init(_ words: [String], environment: [String: String], input: Pipe? = nil, output: Pipe, errors: Pipe) throws(Failure) {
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
        if let input { try check(posix_spawn_file_actions_adddup2(&actions, input.readEnd, STDIN_FILENO)) }
        try check(posix_spawn_file_actions_adddup2(&actions, output.writeEnd, STDOUT_FILENO))
        try check(posix_spawn_file_actions_adddup2(&actions, errors.writeEnd, STDERR_FILENO))
        if input == nil { try check(posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)) }
        // FD_CLOEXEC misses the descriptors that this process inherited, and those that another thread has only just opened.
        #if canImport(Darwin)
            let closingFlag = POSIX_SPAWN_CLOEXEC_DEFAULT
        #else
            // Only glibc 2.34 and later have this function, and Swift does not import it.
            if let symbol = dlsym(nil, "posix_spawn_file_actions_addclosefrom_np") {
                let addCloseFrom = unsafeBitCast(symbol, to: (@convention(c) (UnsafeMutableRawPointer, Int32) -> Int32).self)
                try check(withUnsafeMutablePointer(to: &actions) { addCloseFrom($0, STDERR_FILENO + 1) })
            }
            let closingFlag: Int32 = 0
        #endif
        // The command must not inherit the signals that this process blocks or ignores.
        var signals = sigset_t()
        sigemptyset(&signals)
        try check(posix_spawnattr_setsigmask(&attributes, &signals))
        sigfillset(&signals)
        try check(posix_spawnattr_setsigdefault(&attributes, &signals))
        let flags = POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | closingFlag
        try check(posix_spawnattr_setflags(&attributes, Int16(flags)))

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
        return waitid(P_PID, id_t(self.id), &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_signo != 0
    }

    /// Sends SIGTERM to every process of the group.
    package func terminateGroup() {
        kill(-self.id, SIGTERM)
    }

    /// Kills every process of the group. Until the child is reaped, no other group can have its id.
    package func killGroup() {
        kill(-self.id, SIGKILL)
    }

    /// Releases a process that has exited or was killed.
    ///
    /// - Returns: How it failed, such as "exited with status 3"; nil if its status is 0 or it has not ended yet.
    package func reap() -> String? {
        var status: Int32 = 0
        if waitpid(self.id, &status, WNOHANG) == 0 {
            DispatchQueue.global().async {
                while waitpid(self.id, nil, 0) < 0, errno == EINTR {}
            }
        }
        guard status != 0 else { return nil }
        return status & 0x7F == 0 ? Self.failure(status: status >> 8 & 0xFF) : "was ended by signal \(status & 0x7F)"
    }

    /// What ``reap()`` returns for an exit status.
    package static func failure(status: Int32) -> String { "exited with status \(status)" }

    /// The last line of a command's output, shortened and after a colon, to append to an error. It is empty if there is no line.
    package static func detail(in output: [UInt8]) -> String {
        let lastLine = String(decoding: output, as: UTF8.self).split(whereSeparator: \.isNewline).last
        return lastLine.map { ": \(String(String($0).unicodeScalars.prefix(200)))" } ?? ""
    }
}
