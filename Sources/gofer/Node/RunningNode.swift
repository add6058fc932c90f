// SPDX-License-Identifier: Apache-2.0
// Finds the ports and the client socket of a node's process.

internal import GoferBrokeAgent

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

enum RunningNode {
    case notFound
    /// The system does not show this user its ports.
    case opaque
    case holding(Set<UInt16>)

    /// Looks at the process that listens on the client socket. It sends nothing, so the node's release and credentials do not matter.
    static func find(socketPath: String?) -> RunningNode {
        guard let socketPath else { return .notFound }
        #if canImport(Glibc)
            let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        #else
            let descriptor = socket(AF_UNIX, SOCK_STREAM, 0)
        #endif
        guard descriptor >= 0 else { return .notFound }
        defer { close(descriptor) }
        guard fcntl(descriptor, F_SETFL, O_NONBLOCK) == 0 else { return .notFound }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: socketPath.utf8.prefix($0.count - 1)) }
        let status = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) }
        }
        guard status == 0 else { return .notFound }
        #if os(Linux)
            // The process id is the first field of `ucred`, which Swift does not import.
            var process: pid_t = 0
            var size = socklen_t(MemoryLayout<pid_t>.size)
            if getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &process, &size) == 0 { return self.inspect(process) }
        #endif
        return .opaque
    }

    /// Nil if the process has no client socket, or the system does not show it.
    static func socketPath(of process: pid_t) -> String? {
        let files = self.openFiles(of: process)
        let column = (flags: 3, inode: 6, path: 7)
        let listeningFlag = "00010000"
        let rows = KernelFile.rows("/proc/\(process)/net/unix") ?? []
        let listeners = rows.filter { $0.count > column.path && $0[column.flags] == listeningFlag }
        guard let row = listeners.first(where: { files.contains("socket:[\($0[column.inode])]") }) else { return nil }
        let path = row[column.path...].joined(separator: " ")
        return path.hasPrefix("/") ? path : "/proc/\(process)/cwd/\(path)"
    }

    private static func inspect(_ process: pid_t) -> RunningNode {
        let files = self.openFiles(of: process)
        let column = (address: 1, inode: 9)
        var ports: Set<UInt16> = []
        // The DNS server has each of its UDP ports for TCP too.
        for table in ["/proc/\(process)/net/tcp", "/proc/\(process)/net/tcp6"] where access(table, F_OK) == 0 {
            guard let rows = KernelFile.rows(table) else { return .opaque }
            for row in rows where row.count > column.inode && files.contains("socket:[\(row[column.inode])]") {
                if let port = UInt16(row[column.address].suffix(4), radix: 16) { ports.insert(port) }
            }
        }
        return ports.isEmpty ? .opaque : .holding(ports)
    }

    private static func openFiles(of process: pid_t) -> Set<String> {
        guard let folder = opendir("/proc/\(process)/fd") else { return [] }
        defer { closedir(folder) }
        var files: Set<String> = []
        var target = [CChar](repeating: 0, count: 64)
        while let entry = readdir(folder), let name = entry.pointer(to: \.d_name) {
            let count = readlinkat(dirfd(folder), UnsafeRawPointer(name).assumingMemoryBound(to: CChar.self), &target, 64)
            files.insert(String(decoding: target.prefix(max(count, 0)).map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self))
        }
        return files
    }
}
