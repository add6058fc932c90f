// SPDX-License-Identifier: Apache-2.0
// Finds out whether the limit of processes was in the way of a check's shell.

internal import GoferBroke

/// Create one before the shell starts.
struct ProcessLimit {
    /// A shell that cannot fork exits with one of these: dash and BusyBox with 2, and the releases of bash with the others.
    static let shellStatuses: Set<Int32> = [2, 126, 128, 254]

    /// The file in which the control group counts the processes that it refused.
    private static let eventsPath: String? = {
        let groups = KernelFile.rows("/proc/self/cgroup", separator: ":") ?? []
        if let group = groups.first(where: { $0.count == 3 && $0[1] == "pids" }) { return "/sys/fs/cgroup/pids\(group[2])/pids.events" }
        return groups.first { $0.count == 2 && $0[0] == "0" }.map { "/sys/fs/cgroup\($0[1])/pids.events" }
    }()

    private static var refusalCount: Int? {
        guard let path = self.eventsPath, let count = KernelFile.rows(path)?.first?.last else { return nil }
        return Int(count)
    }

    /// Whether no process can be started now. Ask before the shell is reaped, because it counts until then.
    static var isReached: Bool {
        do {
            let child = try ChildProcess(["/bin/sh", "-c", ":"], environment: [:], output: .null, errors: .null)
            child.killGroup()
            _ = child.reap(waits: true)
            return false
        } catch {
            return error.isShortage
        }
    }

    private let refusalsBefore = ProcessLimit.refusalCount

    /// The count also shows a shortage that is over. RLIMIT_NPROC has no such count.
    var wasHit: Bool {
        if let before = self.refusalsBefore, let now = Self.refusalCount, now > before { return true }
        return Self.isReached
    }
}
