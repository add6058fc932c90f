// SPDX-License-Identifier: Apache-2.0
// Raises this process's soft limit of open files, and keeps the original one for its children.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The soft limit of open files. Children keep the original one, because programs that use `select` fail with a higher one.
package enum OpenFileLimit {
    #if canImport(Glibc)
        private static let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    #else
        private static let resource = RLIMIT_NOFILE
    #endif
    /// The first suffices for the largest `MaxClients`. macOS may refuse more than the others, whatever its hard limit says.
    private static let targets: [rlim_t] = [262_144, 24_576, 10_240]
    private static let shell = "/bin/sh"
    /// Nil unless the limit was raised.
    private static let original = Mutex<rlim_t?>(nil)

    /// Raises the soft limit towards the hard one. Only a program may call this, once: the limit is not a library's to change.
    package static func raise() throws(ChildProcess.Failure) {
        var limit = rlimit()
        guard getrlimit(self.resource, &limit) == 0 else { throw ChildProcess.Failure(operation: "getrlimit", code: errno) }
        let before = limit.rlim_cur
        var failure: ChildProcess.Failure?
        for target in self.targets {
            limit.rlim_cur = min(target, limit.rlim_max)
            guard limit.rlim_cur > before else { break }
            if setrlimit(self.resource, &limit) == 0 {
                self.original.withLock { $0 = before }
                return
            }
            failure = ChildProcess.Failure(operation: "setrlimit", code: errno)
        }
        if let failure { throw failure }
    }

    /// The words that run a command with the original limit.
    ///
    /// `posix_spawn` cannot set a limit, and lowering ours meanwhile would fail other threads. So a shell sets it and then becomes the
    /// command. A command that cannot start stays as it is, so that its caller gets the system's error and not the shell's.
    static func restoring(for words: [String], environment: [String: String]) -> [String] {
        guard let limit = self.original.withLock({ $0 }), let program = words.first, access(self.shell, X_OK) == 0 else { return words }
        guard program == self.shell || ScriptFile.canStart(program, environment: environment) else { return words }
        return [self.shell, "-c", "ulimit -S -n \(limit); exec \"$@\"", "sh"] + words
    }
}
