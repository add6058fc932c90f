// SPDX-License-Identifier: Apache-2.0
// Small files in the data directory. Every function blocks.

internal import SystemPackage

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

enum DurableFile {
    /// After a crash or a failure, the file has either its old or its new contents.
    static func replace(_ name: String, in directory: String, with bytes: [UInt8]) throws {
        let path = directory + "/" + name
        let temporary = path + ".tmp"
        defer { unlink(temporary) }
        try self.write(bytes, to: temporary, options: [.create, .truncate], sync: true)
        guard rename(temporary, path) == 0 else { throw Errno(rawValue: errno) }
        let folder = try FileDescriptor.open(directory, .readOnly, options: .closeOnExec)
        try folder.closeAfter { if fsync(folder.rawValue) != 0 { throw Errno(rawValue: errno) } }
    }

    /// Returns the file's size.
    @discardableResult
    static func write(_ bytes: [UInt8], to path: String, options: FileDescriptor.OpenOptions, sync: Bool) throws -> Int64 {
        let file = try FileDescriptor.open(path, .writeOnly, options: options.union(.closeOnExec), permissions: .ownerReadWrite)
        return try file.closeAfter { () throws -> Int64 in
            try file.writeAll(bytes)
            if sync, fsync(file.rawValue) != 0 { throw Errno(rawValue: errno) }
            return try file.seek(offset: 0, from: .end)
        }
    }
}
