// SPDX-License-Identifier: Apache-2.0
// Ends a node with an error message, instead of a crash, when Swift code gets no memory.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The C core survives a failed allocation, but Swift's runtime and Foundation abort, trap or use the null pointer.
/// The `errno` of the failing thread distinguishes that from a bug.
enum OutOfMemory {
    /// By signal number. An entry is written before its handler can run, and is never freed.
    private nonisolated(unsafe) static let formerActions = UnsafeMutablePointer<sigaction>.allocate(capacity: Int(NSIG))

    /// Any other fatal signal keeps its former effect, such as a backtrace or a core dump.
    static func watch() {
        _ = self.installation
    }

    /// Runs once, because a second run would take this handler for the former one.
    private static let installation: Void = {
        for number in [SIGABRT, SIGILL, SIGTRAP, SIGSEGV] {
            var action = sigaction()
            sigaction(number, nil, OutOfMemory.formerActions + Int(number))
            signal(number) { OutOfMemory.handle($0) }
            // After a stack overflow, the backtracer's stack is the only one left.
            sigaction(number, nil, &action)
            action.sa_flags |= SA_ONSTACK
            sigaction(number, &action, nil)
        }
    }()

    /// It must not allocate.
    private static func handle(_ number: Int32) {
        guard errno == ENOMEM else {
            sigaction(number, self.formerActions + Int(number), nil)
            raise(number)
            return
        }
        let line: StaticString = """
            gofer: out of memory; give the node more memory, or remove data; gofer info on another node shows the largest owners, \
            and gofer forget NAME removes one that is gone

            """
        _ = write(STDERR_FILENO, line.utf8Start, line.utf8CodeUnitCount)
        _exit(ExitStatus.failed.rawValue)
    }
}
