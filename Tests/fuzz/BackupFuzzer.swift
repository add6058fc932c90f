// SPDX-License-Identifier: Apache-2.0
// The libFuzzer target for BackupReader. scripts/test compiles it with BackupFormat.swift and BackupReader.swift as one module.

/// Replaces the core's CRC-32C, because the reader only compares the value.
struct BackupChecksum {
    private(set) var value: UInt32 = 0

    mutating func add(_ bytes: ArraySlice<UInt8>) {
        for byte in bytes { self.value = self.value &* 31 &+ UInt32(byte) }
    }
}

private struct Entry: Equatable {
    var name: String
    var contents: [UInt8] = []

    var encoded: [UInt8] {
        let padding = [UInt8](repeating: 0, count: BackupFormat.paddingSize(after: self.contents.count))
        return TarHeader(name: self.name, size: self.contents.count, time: 0).block + self.contents + padding
    }
}

/// Its headers and checksums are valid, which random bytes would never achieve.
private func makeArchive(_ files: [Entry]) -> [UInt8] {
    var archive: [UInt8] = []
    var checksums = Entry(name: BackupFormat.checksumsName)
    for entry in [Entry(name: BackupFormat.factsName)] + files {
        let bytes = entry.encoded
        var checksum = BackupChecksum()
        checksum.add(bytes[...])
        checksums.contents += BackupFormat.checksumLine(checksum, name: entry.name)
        archive += bytes
    }
    return archive + checksums.encoded + [UInt8](repeating: 0, count: BackupFormat.endSize)
}

/// Also refuses a second spelling of a path, such as `./a`.
private func staysInDirectory(_ name: String) -> Bool {
    let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    return parts.allSatisfy { part in !part.contains(0) && !["", ".", ".."].contains { $0.utf8.elementsEqual(part) } }
}

/// Returns nil if the archive is refused. The names must be safe even then, because a restore writes before the verdict.
private func readFiles(_ archive: [UInt8], step: Int) -> [Entry]? {
    var rest = archive[...]
    var files: [Entry] = []
    func next(_ limit: Int) -> [UInt8] {
        let bytes = Array(rest.prefix(min(limit, step)))
        rest = rest.dropFirst(bytes.count)
        return bytes
    }
    do {
        _ = try BackupReader.read(input: next) { event in
            switch event {
            case .file(let name):
                let path = BackupFormat.dataPrefix + name
                guard staysInDirectory(name) else { fatalError("\(name.debugDescription) leaves the directory") }
                guard !files.contains(where: { $0.name == path }) else { fatalError("\(name.debugDescription) was reported twice") }
                files.append(Entry(name: path))
            case .bytes(let bytes): files[files.count - 1].contents += bytes
            }
        }
        return files
    } catch {
        guard error is BackupFault else { fatalError("unexpected error: \(error)") }
        return nil
    }
}

/// Each input is used as an archive, as a list of names, and as damage to the archive with those names.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let bytes = Array(UnsafeBufferPointer(start: start, count: count))
    let step = 100 + count
    _ = readFiles(bytes, step: step)

    let lines = bytes.split(separator: UInt8(ascii: "\n")).prefix(6)
    let files = lines.map { Entry(name: String(decoding: $0, as: UTF8.self), contents: Array($0)) }
    var archive = makeArchive(files)
    guard let read = readFiles(archive, step: step) else { return 0 }
    guard read == files else { fatalError("the reader changed the files") }

    var hash = BackupChecksum()
    hash.add(bytes[...])
    let offset = Int(hash.value) % archive.count
    guard readFiles(Array(archive[..<offset]), step: step) == nil else { fatalError("a cut at byte \(offset) was accepted") }
    archive[offset] ^= max(UInt8(hash.value >> 24), 1)
    guard readFiles(archive, step: step) == nil else { fatalError("damage at byte \(offset) was accepted") }
    return 0
}
