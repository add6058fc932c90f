// SPDX-License-Identifier: Apache-2.0

import Testing

@testable import GoferBroke

@Suite struct BackupFormatTests {
    private static let files: [String: [UInt8]] = ["generation": [1], "journal": Array(repeating: 7, count: 512), "files/index": []]

    private func write(_ files: [String: [UInt8]], limit: Int = 100) throws -> [UInt8] {
        var writer = BackupWriter(facts: [9], files: files.map { BackupFile(name: $0.key, bytes: $0.value) }, time: 5)
        var archive: [UInt8] = []
        while writer.writtenSize < writer.size { try writer.appendPart(to: &archive, limit: limit) }
        #expect(archive.count == writer.size)
        return archive
    }

    private func read(_ archive: ArraySlice<UInt8>) throws -> [String: [UInt8]] {
        var rest = archive
        var files: [String: [UInt8]] = [:]
        var current = ""
        let input = { (limit: Int) -> [UInt8] in
            let part = rest.prefix(min(limit, 300))
            rest = rest.dropFirst(part.count)
            return Array(part)
        }
        _ = try BackupReader.read(input: input) { event in
            switch event {
            case .bytes(let bytes): files[current]? += bytes
            case .file(let name):
                current = name
                files[name] = []
            }
        }
        return files
    }

    @Test(arguments: [1, 511, 512, 513]) func filesComeBack(limit: Int) throws {
        #expect(try self.read(self.write(Self.files, limit: limit)[...]) == Self.files)
    }

    @Test func cutsAndChangedBytesAreFound() throws {
        let archive = try self.write(Self.files)
        for place in stride(from: 0, to: archive.count, by: 7) {
            #expect(throws: BackupFault.truncated(size: place)) { try self.read(archive[..<place]) }
            var changed = archive
            changed[place] ^= 1 << (place % 8)
            #expect(throws: BackupFault.self) { try self.read(changed[...]) }
        }
    }

    @Test(arguments: ["../x", "/x", "files/..", "a/b/c", ".", "", "files/", "a\\b"]) func namesStayInside(name: String) throws {
        let archive = try self.write(Self.files.merging([name: [1]]) { first, _ in first })
        #expect(throws: BackupFault.self) { try self.read(archive[...]) }
    }

    @Test(arguments: [8_589_934_591, 8_589_934_592, 1_099_511_627_777]) func largeSizesFit(size: Int) {
        #expect(TarHeader(block: TarHeader(name: "a", size: size, time: 0).block)?.size == size)
    }
}
