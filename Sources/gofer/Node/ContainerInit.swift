// SPDX-License-Identifier: Apache-2.0
// What `gofer node` does as process 1 of a container.

#if os(Linux)
    internal import Synchronization

    #if canImport(Glibc)
        internal import Glibc
    #else
        internal import Musl
    #endif

    /// Process 1 inherits the processes that scripts leave behind, and they stay zombies unless it waits for them.
    ///
    /// The node cannot wait for any child, because it would take the exit statuses of its own scripts. So process 1 runs the node as a
    /// child, forwards signals to it, and exits with its status.
    enum ContainerInit {
        private static let child = Atomic<pid_t>(0)
        private static let pending = Atomic<Int32>(0)

        /// Returns only if this process must run the node itself: it is not process 1, or it cannot start a child.
        static func runIfProcessOne() {
            guard getpid() == 1 else { return }
            // Not realpath: with _FORTIFY_SOURCE, Glibc and COpenSSL define it differently, and the compiler refuses the call.
            let executable = UnsafeMutablePointer<CChar>.allocate(capacity: Int(PATH_MAX) + 1)
            defer { executable.deallocate() }
            let length = readlink("/proc/self/exe", executable, Int(PATH_MAX))
            guard length > 0 else { return }
            executable[length] = 0
            // Initialized here, because a signal handler must not do that.
            self.child.store(0, ordering: .sequentiallyConsistent)
            self.pending.store(0, ordering: .sequentiallyConsistent)
            signal(SIGCHLD, SIG_DFL)
            for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] {
                signal(number) { number in
                    ContainerInit.pending.store(number, ordering: .sequentiallyConsistent)
                    ContainerInit.forward(ContainerInit.child.load(ordering: .sequentiallyConsistent))
                }
            }
            guard let node = self.spawn(executable) else { return }
            self.child.store(node, ordering: .sequentiallyConsistent)
            self.forward(node)
            while true {
                var status: Int32 = 0
                let ended = waitpid(-1, &status, 0)
                if ended < 0, errno != EINTR { _exit(ExitStatus.failed.rawValue) }
                guard ended == node else { continue }
                let signal = status & 0x7f
                _exit(signal == 0 ? (status >> 8) & 0xff : 128 + signal)
            }
        }

        private static func forward(_ node: pid_t) {
            guard node > 0 else { return }
            let number = self.pending.exchange(0, ordering: .sequentiallyConsistent)
            if number != 0 { kill(node, number) }
        }

        private static func spawn(_ executable: UnsafePointer<CChar>) -> pid_t? {
            var attributes = posix_spawnattr_t()
            guard posix_spawnattr_init(&attributes) == 0 else { return nil }
            defer { posix_spawnattr_destroy(&attributes) }
            // The threads of the concurrency runtime block signals, and a child would inherit that.
            var none = sigset_t()
            sigemptyset(&none)
            posix_spawnattr_setsigmask(&attributes, &none)
            posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))
            var node: pid_t = 0
            return posix_spawn(&node, executable, nil, &attributes, CommandLine.unsafeArgv, environ) == 0 ? node : nil
        }
    }
#endif
