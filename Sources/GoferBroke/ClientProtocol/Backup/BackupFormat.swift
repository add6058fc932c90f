// SPDX-License-Identifier: Apache-2.0
// The format of a backup: a ustar archive with only these regular files, in this order.
//
//     goferbroke-backup-1.json  BackupFacts. The number is the version of the format.
//     data/NAME                 each file of the data directory
//     checksums                 a line for each earlier entry: the CRC-32C of its header, contents and padding, and its name

enum BackupFormat {
    static let blockSize = 512
    /// The zeros that end an archive.
    static let endSize = 2 * blockSize
    static let factsPrefix = "goferbroke-backup-"
    static let factsName = factsPrefix + "1.json"
    static let dataPrefix = "data/"
    static let checksumsName = "checksums"
    /// Twice what a full file store has.
    static let fileCountMax = 8_192
    static let factsSizeMax = 64 << 10

    static func paddingSize(after size: Int) -> Int { (self.blockSize - size % self.blockSize) % self.blockSize }

    static func checksumLine(_ checksum: BackupChecksum, name: String) -> [UInt8] {
        self.digits(Int(checksum.value), radix: 16, width: 8) + Array(" \(name)\n".utf8)
    }

    static func digits(_ number: Int, radix: Int, width: Int) -> [UInt8] {
        let text = Array(String(number, radix: radix).utf8)
        return [UInt8](repeating: UInt8(ascii: "0"), count: max(width - text.count, 0)) + text
    }

    /// A file in the directory or in one of its folders. No such name leads out of it.
    static func isFileName(_ name: String) -> Bool {
        let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        let alphabet = "abcdefghijklmnopqrstuvwxyz0123456789-.".utf8
        return parts.count <= 2 && parts.allSatisfy { !$0.isEmpty && $0.first != UInt8(ascii: ".") && $0.allSatisfy(alphabet.contains) }
    }
}

/// The header of a regular file that only its owner may read.
struct TarHeader {
    private enum Field {
        static let name = 0..<100
        static let modeAndOwner = 100..<124
        static let size = 124..<136
        static let time = 136..<148
        static let checksum = 148..<156
        static let type = 156..<157
        static let magic = 257..<265
    }

    private static let space = UInt8(ascii: " ")
    private static let linkTypes = [UInt8(ascii: "1"), UInt8(ascii: "2")]
    private static let octalLimit = 1 << 33
    /// Marks a larger number, which is big-endian as in GNU tar.
    private static let binaryMark: [UInt8] = [0x80, 0, 0, 0, 0]

    var name: String
    var size: Int
    /// Seconds since 1970.
    var time: Int

    var block: [UInt8] {
        var block = [UInt8](repeating: 0, count: BackupFormat.blockSize)
        func put(_ bytes: some Sequence<UInt8>, into field: Range<Int>) {
            for (index, byte) in zip(field, bytes) { block[index] = byte }
        }
        put(self.name.utf8, into: Field.name)
        put("0000600\u{0}0000000\u{0}0000000".utf8, into: Field.modeAndOwner)
        put(Self.encode(self.size), into: Field.size)
        put(Self.encode(self.time), into: Field.time)
        put("0".utf8, into: Field.type)
        put("ustar\u{0}00".utf8, into: Field.magic)
        put(BackupFormat.digits(Self.sum(of: block), radix: 8, width: 6) + [0, Self.space], into: Field.checksum)
        return block
    }

    /// Whether any tar program could have written this header for a backup's files, among which are no links.
    static func isIntact(_ block: [UInt8]) -> Bool {
        guard block.count == BackupFormat.blockSize, !block[Field.type].contains(where: self.linkTypes.contains) else { return false }
        let digits = block[Field.checksum].filter { $0 != 0 && $0 != self.space }
        return Int(String(decoding: digits, as: UTF8.self), radix: 8) == self.sum(of: block)
    }

    /// The checksum's own field counts as spaces.
    private static func sum(of block: [UInt8]) -> Int {
        var summed = block
        for index in Field.checksum { summed[index] = self.space }
        return summed.reduce(0) { $0 + Int($1) }
    }

    private static func encode(_ number: Int) -> [UInt8] {
        guard number >= self.octalLimit else { return BackupFormat.digits(max(number, 0), radix: 8, width: 11) }
        return self.binaryMark + (0..<7).reversed().map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
    }

    private static func decode(_ field: ArraySlice<UInt8>) -> Int? {
        guard field.starts(with: self.binaryMark) else { return Int(String(decoding: field.dropLast(), as: UTF8.self), radix: 8) }
        return field.dropFirst(self.binaryMark.count).reduce(0) { $0 << 8 | Int($1) }
    }
}

extension TarHeader {
    /// Accepts only what ``block`` writes. So there are no links, devices, permissions or extensions to check.
    init?(block: [UInt8]) {
        guard let size = Self.decode(block[Field.size]), let time = Self.decode(block[Field.time]) else { return nil }
        self.init(name: String(decoding: block[Field.name].prefix { $0 != 0 }, as: UTF8.self), size: size, time: time)
        guard self.block == block else { return nil }
    }
}
