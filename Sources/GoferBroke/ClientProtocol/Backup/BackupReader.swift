// SPDX-License-Identifier: Apache-2.0
// Reads and checks a backup in one pass. Any bytes are safe.

/// What is wrong with an archive.
package enum BackupFault: Error, Equatable, CustomStringConvertible {
    case foreign
    /// A tar archive that another program wrote.
    case repacked
    case newer(version: Int)
    case truncated(size: Int)
    case damaged(String)

    package var description: String {
        switch self {
        case .foreign: "it is not an archive of gofer backup; if it was compressed or encrypted, undo that first"
        case .repacked:
            """
            another program packed this tar file, so it was repacked or is not an archive of gofer backup; to use it unverified, unpack it \
            with tar xf, and start the original node with the folder that has the file "journal" ("data" in a backup) as --data-directory; \
            that node rejoins the original cluster, so do not rehearse a restore this way
            """
        case .newer(let version): "it has format version \(version), and this release reads only version 1; use a newer release"
        case .truncated(let size): "it is truncated: it ends after \(size) bytes"
        case .damaged(let cause): "it is damaged: \(cause)"
        }
    }
}

package struct BackupReader {
    package enum Event {
        /// The next file of the data directory. Its name is unique, and cannot lead out of that directory.
        case file(String)
        /// The next part of that file.
        case bytes([UInt8])
    }

    private static let chunkSize = 256 << 10

    private let input: (Int) throws -> [UInt8]
    private var offset = 0
    /// Of the current entry.
    private var checksum = BackupChecksum()
    private var entries: [(name: String, checksumLine: [UInt8])] = []

    /// Returns the JSON of the facts. The events are unchecked until then, because the checksums come last.
    ///
    /// - Parameter input: Returns at most so many bytes, and none at the end.
    package static func read(input: @escaping (Int) throws -> [UInt8], handle: (Event) throws -> Void) throws -> [UInt8] {
        var reader = BackupReader(input: input)
        let facts = try reader.readFacts()
        var names = Set<String>()
        var header = try reader.readHeader()
        while header.name != BackupFormat.checksumsName {
            let name = String(header.name.dropFirst(BackupFormat.dataPrefix.count))
            guard header.name.hasPrefix(BackupFormat.dataPrefix), BackupFormat.isFileName(name) else {
                throw BackupFault.damaged("the name \(header.name.debugDescription) is not allowed")
            }
            guard names.insert(name).inserted else { throw BackupFault.damaged("it has \(header.name) twice") }
            guard names.count <= BackupFormat.fileCountMax else {
                throw BackupFault.damaged("it has more than \(BackupFormat.fileCountMax) files")
            }
            try handle(.file(name))
            try reader.readContents(of: header) { try handle(.bytes($0)) }
            header = try reader.readHeader()
        }
        try reader.compareChecksums(header)
        try reader.readEnd(after: header)
        if let missing = ["generation", "journal"].first(where: { !names.contains($0) }) {
            throw BackupFault.damaged("it lacks the file \(missing)")
        }
        return facts
    }

    /// Reads only the JSON of the facts and the file `cluster-id`, which stay unchecked.
    package static func head(input: @escaping (Int) throws -> [UInt8]) throws -> (facts: [UInt8], clusterIDs: [UInt8]?) {
        var reader = BackupReader(input: input)
        let facts = try reader.readFacts()
        // Return the backup's facts even if the rest of the archive is damaged.
        return (facts, try? reader.readClusterIDs())
    }

    private init(input: @escaping (Int) throws -> [UInt8]) {
        self.input = input
    }

    private mutating func readFacts() throws -> [UInt8] {
        let prefix = Array(BackupFormat.factsPrefix.utf8)
        let start = try self.take(upTo: BackupFormat.blockSize)
        guard prefix.starts(with: start.prefix(prefix.count)) else {
            throw TarHeader.isIntact(start) ? BackupFault.repacked : BackupFault.foreign
        }
        let header = try self.readHeader(after: start)
        if let version = Int(header.name.dropFirst(prefix.count).prefix { $0 != "." }), version > 1 {
            throw BackupFault.newer(version: version)
        }
        guard header.name == BackupFormat.factsName, header.size <= BackupFormat.factsSizeMax else { throw BackupFault.foreign }
        var facts: [UInt8] = []
        try self.readContents(of: header) { facts += $0 }
        return facts
    }

    /// That file directly follows `generation`.
    private mutating func readClusterIDs() throws -> [UInt8]? {
        var contents: [UInt8] = []
        for name in ["generation", "cluster-id"] {
            let header = try self.readHeader()
            guard header.name == BackupFormat.dataPrefix + name, header.size <= BackupFormat.factsSizeMax else { return nil }
            contents = []
            try self.readContents(of: header) { contents += $0 }
        }
        return contents
    }

    private mutating func readHeader(after start: [UInt8] = []) throws -> TarHeader {
        let block = try start + self.take(BackupFormat.blockSize - start.count)
        if let header = TarHeader(block: block) { return header }
        if TarHeader.isIntact(block) { throw BackupFault.repacked }
        throw BackupFault.damaged("the header at byte \(self.offset - BackupFormat.blockSize) is not one that gofer backup wrote")
    }

    private mutating func readContents(of header: TarHeader, _ body: ([UInt8]) throws -> Void) throws {
        for start in stride(from: 0, to: header.size, by: Self.chunkSize) {
            try body(self.take(min(Self.chunkSize, header.size - start)))
        }
        _ = try self.take(BackupFormat.paddingSize(after: header.size))
        self.entries.append((header.name, BackupFormat.checksumLine(self.checksum, name: header.name)))
        self.checksum = BackupChecksum()
    }

    private mutating func compareChecksums(_ header: TarHeader) throws {
        guard header.size == self.entries.reduce(0, { $0 + $1.checksumLine.count }) else {
            throw BackupFault.damaged("its checksums are for other files than it has")
        }
        let stated = try self.take(header.size)
        guard !stated.elementsEqual(self.entries.flatMap(\.checksumLine)) else { return }
        let lines = Set(stated.split(separator: UInt8(ascii: "\n")))
        if let wrong = self.entries.first(where: { !lines.contains($0.checksumLine.dropLast()) }) {
            throw BackupFault.damaged("the checksum of \(wrong.name) is wrong")
        }
        // Only the order of the entries has changed.
        throw BackupFault.repacked
    }

    /// Tools that copy in blocks may have added zeros.
    private mutating func readEnd(after header: TarHeader) throws {
        var bytes = try self.take(BackupFormat.paddingSize(after: header.size) + BackupFormat.endSize)
        while !bytes.isEmpty {
            guard bytes.allSatisfy({ $0 == 0 }) else { throw BackupFault.damaged("other data follows its end") }
            bytes = try self.take(upTo: Self.chunkSize)
        }
    }

    private mutating func take(_ count: Int) throws -> [UInt8] {
        let bytes = try self.take(upTo: count)
        guard bytes.count == count else { throw BackupFault.truncated(size: self.offset) }
        return bytes
    }

    private mutating func take(upTo count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count, case let more = try self.input(count - bytes.count), !more.isEmpty {
            bytes += more
        }
        self.offset += bytes.count
        self.checksum.add(bytes[...])
        return bytes
    }
}
