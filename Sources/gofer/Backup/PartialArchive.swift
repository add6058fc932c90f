// SPDX-License-Identifier: Apache-2.0
// Writes an archive under another name until it is complete.

internal import GoferBroke
internal import GoferBrokeAgent
internal import SystemPackage

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The name is fixed, so that each backup removes what a killed one has left. Only the holder of the file's lock moves or removes it.
struct PartialArchive {
    private let file: FileDescriptor
    private let target: String

    /// After any failure, `path` is as it was.
    static func replace<Value>(_ path: String, with fill: (PartialArchive) throws -> Value) throws -> Value {
        var status = stat()
        guard lstat(path, &status) != 0 || status.st_mode & S_IFMT == S_IFREG, !path.hasSuffix("/"),
            let name = FilePath(path).lastComponent
        else { throw CommandFailure(.failed, .failed, "cannot replace \(path.quoted): it is not a regular file; give a file's path, or -") }
        let partial = FilePath(path).removingLastComponent().appending(".\(name.string).partial").string
        if lstat(partial, &status) == 0 {
            let leftover = try CommandFailure.trying("remove", partial) { try self.lock(partial, options: []) }
            try leftover.closeAfter { _ = unlink(partial) }
        }
        let file = try CommandFailure.trying("write", path) { try self.lock(partial, options: [.create, .exclusiveCreate]) }
        return try file.closeAfter { () throws -> Value in
            do {
                let value = try fill(PartialArchive(file: file, target: path))
                try CommandFailure.trying("write", path) {
                    try DurableFile.sync(file.rawValue)
                    try Interruption.check()
                    try DurableFile.commit(partial, to: path, isBestEffort: true)
                }
                return value
            } catch {
                unlink(partial)
                throw error
            }
        }
    }

    private static func lock(_ path: String, options: FileDescriptor.OpenOptions) throws -> FileDescriptor {
        let file = try FileDescriptor.open(
            path,
            .writeOnly,
            options: options.union([.noFollow, .nonBlocking]),
            permissions: .ownerReadWrite
        )
        // A file system without locks gives another error.
        let isTaken = flock(file.rawValue, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
        var opened = stat()
        var named = stat()
        if !isTaken, fstat(file.rawValue, &opened) == 0, lstat(path, &named) == 0, opened.st_ino == named.st_ino { return file }
        try file.close()
        throw CommandFailure(.failed, .busy, "another gofer backup is writing it")
    }

    func write(_ bytes: ArraySlice<UInt8>) throws(CommandFailure) {
        try CommandFailure.trying("write", self.target) { _ = try self.file.writeAll(bytes) }
        #if os(Linux)
            // This starts the disk's work, so that little is left for the sync.
            _ = posix_fadvise(self.file.rawValue, 0, 0, POSIX_FADV_DONTNEED)
        #endif
    }
}
