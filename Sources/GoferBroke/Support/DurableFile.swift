// SPDX-License-Identifier: Apache-2.0
// Small files in the data directory. Every function blocks.

package import SystemPackage

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// The errors are of type `Errno`.
package enum DurableFile {
    /// True only if the file certainly does not exist. After another error, such as one of the disk, it may still hold data.
    package static func isMissing(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) != 0 && (errno == ENOENT || errno == ENOTDIR)
    }

    /// After a crash or a failure, the file has either its old or its new contents.
    package static func replace(_ name: String, in directory: String, with bytes: [UInt8]) throws {
        let path = directory + "/" + name
        let temporary = path + ".tmp"
        defer { unlink(temporary) }
        try self.write(bytes, to: temporary, options: [.create, .truncate], sync: true)
        try self.commit(temporary, to: path)
    }

    /// A power failure does not bring the file back. It need not exist.
    package static func remove(_ name: String, in directory: String) throws {
        let path = directory + "/" + name
        guard !self.isMissing(path) else { return }
        guard unlink(path) == 0 else { throw Errno(rawValue: errno) }
        let folder = try FileDescriptor.open(directory, .readOnly, options: .closeOnExec)
        try folder.closeAfter { try self.sync(folder.rawValue) }
    }

    /// Gives a file that is already synced its final name, so that a power failure does not undo it.
    ///
    /// With `isBestEffort`, only the rename can fail. A user's folder may be unreadable, or on a file system that cannot sync it.
    package static func commit(_ temporary: String, to path: String, isBestEffort: Bool = false) throws {
        guard rename(temporary, path) == 0 else { throw Errno(rawValue: errno) }
        let directory = path.utf8.lastIndex(of: UInt8(ascii: "/")).map { String(decoding: path.utf8[...$0], as: UTF8.self) } ?? "."
        do {
            let folder = try FileDescriptor.open(directory, .readOnly, options: .closeOnExec)
            try folder.closeAfter { try self.sync(folder.rawValue) }
        } catch {
            if !isBestEffort { throw error }
        }
    }

    /// Returns when the file is on the disk.
    package static func sync(_ descriptor: Int32) throws {
        #if canImport(Darwin)
            // There fsync leaves the data in the drive's cache. Only some file systems can do better.
            if fcntl(descriptor, F_FULLFSYNC) == 0 { return }
            guard errno != EIO, errno != ENOSPC else { throw Errno(rawValue: errno) }
        #endif
        guard fsync(descriptor) == 0 else { throw Errno(rawValue: errno) }
    }

    /// Returns the file's size.
    @discardableResult
    package static func write(_ bytes: [UInt8], to path: String, options: FileDescriptor.OpenOptions, sync: Bool) throws -> Int64 {
        let file = try FileDescriptor.open(path, .writeOnly, options: options.union(.closeOnExec), permissions: .ownerReadWrite)
        return try file.closeAfter { () throws -> Int64 in
            try file.writeAll(bytes)
            if sync { try self.sync(file.rawValue) }
            return try file.seek(offset: 0, from: .end)
        }
    }
}
