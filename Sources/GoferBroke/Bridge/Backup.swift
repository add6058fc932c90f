// SPDX-License-Identifier: Apache-2.0
// The core's part of a backup and of a restore.

internal import CGoferBroke

struct BackupChecksum {
    private(set) var value: UInt32 = 0

    mutating func add(_ bytes: ArraySlice<UInt8>) {
        self.value = bytes.withUnsafeBytes { [value] in gb_backup_checksum(value, $0.baseAddress, $0.count) }
    }
}

/// Its files are read by one thread at a time.
private final class CoreBackup: @unchecked Sendable {
    let core: OpaquePointer

    init(_ core: OpaquePointer) {
        self.core = core
    }

    deinit { gb_backup_close(self.core) }
}

extension NodeHandle {
    /// The values and the identity of this moment. It waits for the loop.
    func backupFiles() throws(GoferBrokeError) -> [BackupFile] {
        let operation = "begin a backup"
        var core: OpaquePointer?
        let err = self.withCore { gb_bridge_backup_open($0, &core) }
        try GoferBrokeError.check(err ?? GB_ECLOSED, operation)
        guard let core else { throw .closed(operation) }
        let backup = CoreBackup(core)
        var files: [BackupFile] = []
        var size: UInt64 = 0
        while let name = gb_backup_file(backup.core, files.count, &size) {
            let index = files.count
            let file = BackupFile(name: String(cString: name), size: Int(size)) { buffer, _ in
                let out = buffer.baseAddress?.assumingMemoryBound(to: UInt8.self)
                try GoferBrokeError.check(gb_backup_read(backup.core, index, out, buffer.count), "")
            }
            files.append(file)
        }
        return files
    }
}

/// Works on the core's files without a node.
package enum StoredFiles {
    private struct Listing {
        let write: ([UInt8]) throws -> Void
        var error: (any Error)?
    }

    /// A node does not open a data directory that has this folder.
    package static var restoreFolder: String { GB_RESTORE_FOLDER }

    /// Throws what would keep a node with these names from opening the directory.
    package static func check(directory: String, cluster: String, node: String, operation: String) throws(GoferBrokeError) {
        var info = gb_err_info()
        let err = gb_bridge_check_store(directory, cluster, node, &info)
        try GoferBrokeError.check(err, info, operation)
    }

    /// Makes the directory open only with the new names.
    package static func rename(directory: String, from old: (cluster: String, node: String), to new: (cluster: String, node: String))
        throws(GoferBrokeError)
    {
        var info = gb_err_info()
        let err = gb_backup_rename(directory, old.cluster, old.node, new.cluster, new.node, &info)
        try GoferBrokeError.check(err, info, "store the new names")
    }

    /// Each `HOST:PORT` that a node in the directory would dial beside its seeds.
    package static func addresses(directory: String) throws(GoferBrokeError) -> [String] {
        let visit: @convention(c) (UnsafeMutableRawPointer?, gb_slice) -> Bool = { user, text in
            let address = String(decoding: UnsafeBufferPointer(start: text.base, count: text.len), as: UTF8.self)
            user?.assumingMemoryBound(to: [String].self).pointee.append(address)
            return true
        }
        var addresses: [String] = []
        var info = gb_err_info()
        let err = withUnsafeMutablePointer(to: &addresses) { gb_backup_list_addresses(directory, visit, $0, &info) }
        try GoferBrokeError.check(err, info, "read the stored addresses")
        return addresses
    }

    /// Whether two files `cluster-id` belong to the same unnamed cluster.
    package static func idsMatch(_ file: [UInt8], _ other: [UInt8]) -> Bool {
        file.withUnsafeBufferPointer { file in other.withUnsafeBufferPointer { gb_backup_ids_match(gb_slice(file), gb_slice($0)) } }
    }

    /// Writes the values of a backup's file `shared` as lines for `gofer shared set --batch`.
    package static func listShared(_ file: [UInt8], group: DeltaLabel?, write: @escaping ([UInt8]) throws -> Void) throws {
        let visit: @convention(c) (UnsafeMutableRawPointer?, gb_slice) -> Bool = { user, lines in
            guard let listing = user?.assumingMemoryBound(to: Listing.self) else { return false }
            do {
                try listing.pointee.write(Array(UnsafeBufferPointer(start: lines.base, count: lines.len)))
                return true
            } catch {
                listing.pointee.error = error
                return false
            }
        }
        var listing = Listing(write: write)
        var info = gb_err_info()
        let err = withUnsafeMutablePointer(to: &listing) { listing in
            file.withUnsafeBufferPointer { file in
                (group?.bytes ?? []).withUnsafeBufferPointer { gb_backup_list_shared(gb_slice(file), gb_slice($0), visit, listing, &info) }
            }
        }
        if let error = listing.error { throw error }
        try GoferBrokeError.check(err, info, "list the shared values")
    }
}
