// SPDX-License-Identifier: Apache-2.0
// Produces a backup in parts, so that the whole is never in memory.

struct BackupWriter: Sendable {
    /// Of the archive.
    let size: Int
    private(set) var writtenSize = 0
    private let time: Int
    /// The entries that are not complete, with the current one last.
    private var entries: [BackupFile]
    /// Of the current entry's contents.
    private var offset = 0
    private var checksum = BackupChecksum()
    private var checksumLines: [UInt8] = []

    init(facts: [UInt8], files: [BackupFile], time: Int) {
        var entries = [BackupFile(name: BackupFormat.factsName, bytes: facts)]
        for var file in files {
            file.name = BackupFormat.dataPrefix + file.name
            entries.append(file)
        }
        let checksumsSize = entries.reduce(0) { $0 + BackupFormat.checksumLine(BackupChecksum(), name: $1.name).count }
        let sizes = entries.map(\.size) + [checksumsSize]
        self.size = sizes.reduce(BackupFormat.endSize) { $0 + BackupFormat.blockSize + $1 + BackupFormat.paddingSize(after: $1) }
        self.entries = entries.reversed()
        self.time = time
    }

    /// Appends the next part, which has at most `limit` bytes of a file. It copies `out`, and may block.
    mutating func appendPart(to out: inout [UInt8], limit: Int) throws(ClientFailure) {
        let start = out.count
        defer { self.writtenSize += out.count - start }
        guard let file = self.entries.last else { return self.appendEnd(to: &out) }
        let count = min(limit, file.size - self.offset)
        let isLast = self.offset + count == file.size
        if self.offset == 0 { out += TarHeader(name: file.name, size: file.size, time: self.time).block }
        let head = out
        let offset = self.offset
        do {
            out = try [UInt8](unsafeUninitializedCapacity: head.count + count + BackupFormat.blockSize) { buffer, size in
                let bytes = UnsafeMutableRawBufferPointer(buffer)
                bytes.copyBytes(from: head)
                try file.read(UnsafeMutableRawBufferPointer(rebasing: bytes[head.count..<head.count + count]), offset)
                size = head.count + count
            }
        } catch {
            throw ClientFailure(.dataDirectory, "the node cannot read \(file.name): \(error)")
        }
        if isLast { out += repeatElement(0, count: BackupFormat.paddingSize(after: file.size)) }
        self.checksum.add(out[start...])
        self.offset += count
        guard isLast else { return }
        self.checksumLines += BackupFormat.checksumLine(self.checksum, name: file.name)
        self.checksum = BackupChecksum()
        self.offset = 0
        self.entries.removeLast()
    }

    private func appendEnd(to out: inout [UInt8]) {
        out += TarHeader(name: BackupFormat.checksumsName, size: self.checksumLines.count, time: self.time).block
        out += self.checksumLines
        out += [UInt8](repeating: 0, count: BackupFormat.paddingSize(after: self.checksumLines.count) + BackupFormat.endSize)
    }
}
