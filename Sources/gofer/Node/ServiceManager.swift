// SPDX-License-Identifier: Apache-2.0
// Reports a node's state to systemd, with the protocol of sd_notify(3).

internal import GoferBroke
internal import Logging
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The service manager that started this process. No method blocks, and no failure stops the node.
final class ServiceManager: Sendable {
    private enum Phase {
        case running, reloading, stopping
    }

    private struct State {
        var phase = Phase.running
        /// The status of the last READY=1 that was delivered. Nil if the manager is still waiting for one.
        var status: String?
        var awaitsMembers = false
        var hasWarned = false
    }

    private static let variables = ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"]

    private let socket: NotifySocket
    /// A quarter of the watchdog's timeout, so that one late or lost message does no harm. Nil if there is no watchdog.
    private let watchdogInterval: Duration?
    private let node: GossipNode
    private let logger: Logger
    private let state = Mutex(State())

    /// Removes the protocol's variables from this process and from `environment`, and returns them.
    ///
    /// A child process that inherited them could report in the node's place. Call this before the node starts its threads.
    static func takeVariables(from environment: inout [String: String]) -> [String: String] {
        var taken: [String: String] = [:]
        for name in self.variables {
            taken[name] = environment.removeValue(forKey: name)
            unsetenv(name)
        }
        return taken
    }

    /// Nil if `variables` name no usable socket.
    init?(variables: [String: String], node: GossipNode, logger: Logger) {
        guard let address = variables["NOTIFY_SOCKET"], !address.isEmpty else { return nil }
        do {
            self.socket = try NotifySocket(address)
        } catch {
            logger.warning("cannot notify the service manager", metadata: ["NOTIFY_SOCKET": "\(address)", "error": "\(error.reason)"])
            return nil
        }
        self.watchdogInterval = Self.watchdogInterval(variables, logger: logger)
        self.node = node
        self.logger = logger
        self.state.withLock { $0.awaitsMembers = node.nodeConfiguration.minimumMembers > 1 }
        // With no time for hooks, this one would be reported as too slow. Such a node stops at once anyway.
        if node.nodeConfiguration.leaveTimeout > .zero {
            node.runtime?.beforeLeaving { [weak self] in self?.reportStopping() }
        }
    }

    private static func watchdogInterval(_ variables: [String: String], logger: Logger) -> Duration? {
        guard let text = variables["WATCHDOG_USEC"] else { return nil }
        if let owner = variables["WATCHDOG_PID"], pid_t(owner) != getpid() { return nil }
        guard let timeout = UInt64(text), timeout > 0 else {
            logger.warning("watchdog is off; WATCHDOG_USEC must be a positive number of microseconds", metadata: ["value": "\(text)"])
            return nil
        }
        return .microseconds(max(timeout / 4, 1_000))
    }

    /// Reports readiness and status, and feeds the watchdog, until the task is cancelled.
    func run() async {
        await self.waitForMinimumMembers()
        while true {
            let isJoined = self.node.isJoined
            let isDelivered = self.reportReady(isJoined: isJoined)
            if self.watchdogInterval != nil, self.node.isResponsive {
                self.state.withLock { _ = self.send("WATCHDOG=1", &$0) }
            }
            let pause: Duration = isJoined && isDelivered ? .seconds(10) : .milliseconds(250)
            guard (try? await Task.sleep(for: min(pause, self.watchdogInterval ?? pause))) != nil else { return }
        }
    }

    /// A node with `MinimumMembers` is not ready before it is synced. The other hosts may start much later, so its start must not time out.
    private func waitForMinimumMembers() async {
        while self.state.withLock({ $0.awaitsMembers }) {
            do {
                try await self.node.waitForSync(timeout: min(self.watchdogInterval ?? .seconds(1), .seconds(1)))
                self.state.withLock { $0.awaitsMembers = false }
            } catch  where error.code == .timedOut {
                let message = "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=Not ready: \(error.reason)"
                self.state.withLock { if $0.phase != .stopping { _ = self.send(message, &$0) } }
            } catch {
                guard (try? await Task.sleep(for: .milliseconds(250))) != nil else { return }
            }
        }
    }

    /// Reports a reload that lasts until ``endReload()``.
    func beginReload() {
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        let microseconds = Int64(now.tv_sec) * 1_000_000 + Int64(now.tv_nsec) / 1_000
        self.state.withLock { state in
            guard state.phase == .running, !state.awaitsMembers else { return }
            (state.phase, state.status) = (.reloading, nil)
            _ = self.send("RELOADING=1\nMONOTONIC_USEC=\(microseconds)", &state)
        }
    }

    /// Reports that the node is ready again, which it also is after a reload that failed.
    func endReload() {
        self.state.withLock { if $0.phase == .reloading { $0.phase = .running } }
        _ = self.reportReady(isJoined: self.node.isJoined)
    }

    /// Only the first call counts.
    func reportStopping() {
        self.state.withLock { state in
            guard state.phase != .stopping else { return }
            state.phase = .stopping
            _ = self.send("STOPPING=1\nSTATUS=Stopping", &state)
        }
    }

    /// A node is ready before it has joined, because seeds that are down must not fail its start. Returns false if it must be sent again.
    private func reportReady(isJoined: Bool) -> Bool {
        let status = isJoined ? "Joined the cluster \(self.node.cluster) as \(self.node.name)" : "Not joined yet; waiting for a seed"
        return self.state.withLock { state in
            guard state.phase == .running, !state.awaitsMembers, state.status != status else { return true }
            guard self.send("READY=1\nSTATUS=\(status)", &state) else { return false }
            state.status = status
            return true
        }
    }

    /// Runs under the lock, which keeps the messages in order. Only the first failure is logged.
    private func send(_ message: String, _ state: inout State) -> Bool {
        do {
            try self.socket.send(message)
            return true
        } catch {
            if !state.hasWarned { self.logger.warning("cannot notify the service manager", metadata: ["error": "\(error.reason)"]) }
            state.hasWarned = true
            return false
        }
    }
}

/// A datagram socket that sends to the address in `NOTIFY_SOCKET`. It stays open, so it also works when descriptors run out.
private final class NotifySocket: Sendable {
    struct Failure: Error {
        var reason = String(cString: strerror(errno))
    }

    private let descriptor: Int32
    /// The bytes of `sun_path`. An abstract name begins with a NUL and has none at its end.
    private let path: [UInt8]

    init(_ address: String) throws(Failure) {
        let bytes = Array(address.utf8)
        let sizeMax = MemoryLayout.size(ofValue: sockaddr_un().sun_path) - 1
        let isAbstract = bytes.first == UInt8(ascii: "@")
        guard isAbstract || bytes.first == UInt8(ascii: "/"), bytes.count <= sizeMax else {
            throw Failure(reason: "expected an absolute path or @NAME of at most \(sizeMax) bytes")
        }
        #if canImport(Glibc)
            let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        #else
            let descriptor = socket(AF_UNIX, SOCK_DGRAM, 0)
        #endif
        guard descriptor >= 0 else { throw Failure() }
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        self.descriptor = descriptor
        self.path = isAbstract ? [0] + bytes.dropFirst() : bytes + [0]
    }

    deinit {
        close(self.descriptor)
    }

    func send(_ message: String) throws(Failure) {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: self.path) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size - MemoryLayout.size(ofValue: address.sun_path) + self.path.count)
        let failure = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(self.descriptor, message, message.utf8.count, Int32(MSG_DONTWAIT), $0, size) < 0 ? Failure() : nil
            }
        }
        if let failure { throw failure }
    }
}
