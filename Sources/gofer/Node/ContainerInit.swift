// SPDX-License-Identifier: Apache-2.0
// What `gofer` does as process 1 of a container.

#if os(Linux)
    internal import Synchronization

    #if canImport(Glibc)
        internal import Glibc
    #else
        internal import Musl
    #endif

    /// Runs the command as a child of process 1, which forwards signals to it and exits with its status.
    ///
    /// The kernel drops signals for which process 1 has no handler, so most commands could not be stopped. Process 1 also inherits the
    /// processes that scripts leave behind and must wait for them. A node cannot, because it would take the statuses of its own scripts.
    enum ContainerInit {
        /// `SI_KERNEL`, the origin of a signal from a terminal.
        private static var sentByKernel: Int32 { 0x80 }
        private static let child = Atomic<pid_t>(0)
        /// Bit N is set while signal N waits to be forwarded.
        private static let pending = Atomic<UInt32>(0)

        /// Returns only if this process must run the command itself: it is not process 1, or it cannot start a child.
        static func runIfProcessOne() {
            guard getpid() == 1 else { return }
            // Not realpath: with _FORTIFY_SOURCE, Glibc and CGoferBrokeOpenSSL define it differently, and the compiler refuses the call.
            let executable = UnsafeMutablePointer<CChar>.allocate(capacity: Int(PATH_MAX) + 1)
            defer { executable.deallocate() }
            let length = readlink("/proc/self/exe", executable, Int(PATH_MAX))
            guard length > 0 else { return }
            executable[length] = 0
            // Initialized here, because a signal handler must not do that.
            self.child.store(0, ordering: .sequentiallyConsistent)
            self.pending.store(0, ordering: .sequentiallyConsistent)
            for number in [SIGTERM, SIGINT, SIGQUIT, SIGUSR2] { self.startForwarding(number) }
            // The child inherits this, so a SIGHUP cannot kill a node that has not installed its handler yet.
            signal(SIGHUP, SIG_IGN)
            // The watchdog of process 1 is the child's to feed. Without the variable, it applies to any process.
            if let owner = getenv("WATCHDOG_PID"), strcmp(owner, "1") == 0 { unsetenv("WATCHDOG_PID") }
            guard let command = self.spawn(executable) else { return }
            self.child.store(command, ordering: .sequentiallyConsistent)
            self.startForwarding(SIGHUP)
            self.forwardPending()
            while true {
                var status: Int32 = 0
                let ended = waitpid(-1, &status, 0)
                if ended < 0, errno != EINTR { _exit(ExitStatus.failed.rawValue) }
                guard ended == command else { continue }
                let signal = status & 0x7f
                _exit(signal == 0 ? (status >> 8) & 0xff : 128 + signal)
            }
        }

        private static func startForwarding(_ number: Int32) {
            let handler: @convention(c) (Int32, UnsafeMutablePointer<siginfo_t>?, UnsafeMutableRawPointer?) -> Void = { number, info, _ in
                // A terminal sends Ctrl-C to the child too, and a second SIGINT would cut its cleanup short.
                let isFromKeyboard = number != SIGHUP && info?.pointee.si_code == ContainerInit.sentByKernel
                if isFromKeyboard, ContainerInit.child.load(ordering: .sequentiallyConsistent) > 0 { return }
                ContainerInit.pending.bitwiseOr(1 << UInt32(number), ordering: .sequentiallyConsistent)
                ContainerInit.forwardPending()
            }
            var action = sigaction()
            action.sa_flags = SA_SIGINFO | SA_RESTART
            #if canImport(Glibc)
                action.__sigaction_handler.sa_sigaction = handler
            #else
                action.__sa_handler.sa_sigaction = handler
            #endif
            sigaction(number, &action, nil)
        }

        /// Runs in signal handlers, so it must not allocate.
        private static func forwardPending() {
            let child = self.child.load(ordering: .sequentiallyConsistent)
            guard child > 0 else { return }
            var signals = self.pending.exchange(0, ordering: .sequentiallyConsistent)
            while signals != 0 {
                kill(child, Int32(signals.trailingZeroBitCount))
                signals &= signals - 1
            }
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
            var arguments: [UnsafeMutablePointer<CChar>?] = []
            defer { for argument in arguments { free(argument) } }
            for bytes in ProcessArguments.bytes {
                let text: [CChar] = bytes.map { CChar(truncatingIfNeeded: $0) } + [0]
                guard let copy = strdup(text) else { return nil }
                arguments.append(copy)
            }
            arguments.append(nil)
            var child: pid_t = 0
            return posix_spawn(&child, executable, nil, &attributes, arguments, environ) == 0 ? child : nil
        }
    }
#endif
