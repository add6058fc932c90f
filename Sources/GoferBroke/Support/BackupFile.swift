// SPDX-License-Identifier: Apache-2.0
// One file of a data directory, on its way into a backup.

internal import SystemPackage

/// Its contents are fixed when it is made.
package struct BackupFile: Sendable {
    /// Fills the buffer from an offset, and may block. A file is read once, in order.
    typealias Read = @Sendable (UnsafeMutableRawBufferPointer, Int) throws -> Void

    private final class OpenFile: Sendable {
        let descriptor: Int32

        init(_ path: String) throws {
            self.descriptor = try FileDescriptor.open(path, .readOnly, options: .closeOnExec).rawValue
        }

        deinit { try? FileDescriptor(rawValue: self.descriptor).close() }
    }

    /// Relative to the data directory.
    var name: String
    let size: Int
    let read: Read
}

extension BackupFile {
    package init(name: String, bytes: [UInt8]) {
        self.init(name: name, size: bytes.count) { buffer, offset in buffer.copyBytes(from: bytes[offset..<offset + buffer.count]) }
    }

    /// Keeps the file open, so it may be deleted or replaced meanwhile. It blocks.
    package init(name: String, path: String) throws {
        let file = try OpenFile(path)
        let size = try FileDescriptor(rawValue: file.descriptor).seek(offset: 0, from: .end)
        self.init(name: name, size: Int(size)) { buffer, offset in
            var count = 0
            while count < buffer.count {
                let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[count...])
                let added = try FileDescriptor(rawValue: file.descriptor).read(fromAbsoluteOffset: Int64(offset + count), into: rest)
                guard added > 0 else { throw Errno.ioError }
                count += added
            }
        }
    }
}
