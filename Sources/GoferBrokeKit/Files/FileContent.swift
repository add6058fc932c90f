// SPDX-License-Identifier: Apache-2.0
// The pieces of one file that this node has.

internal import GoferBroke

/// One content id in the store. Several names can share it. Functions that throw block on the disk.
final class FileContent: Sendable {
    private struct State: Sendable {
        var manifest: FileManifest?
        var held = PieceSet(capacity: 0)
        var heldSize = 0
        var sendCounts: [UInt8] = []
        var isSynced = false
    }

    let id: FileDigest
    let size: Int
    private let folder: FileFolder
    private let path: String
    private let state = Mutex(State())
    private let isDeleted = Mutex(false)

    init(id: FileDigest, size: Int, folder: FileFolder) {
        self.id = id
        self.size = size
        self.folder = folder
        self.path = folder.data(id)
    }

    var manifest: FileManifest? { self.state.withLock { $0.manifest } }
    var held: PieceSet { self.state.withLock { $0.held } }
    var heldSize: Int { self.state.withLock { $0.heldSize } }
    /// Whether every piece is safely on disk.
    var isComplete: Bool { self.state.withLock { $0.isSynced } }

    /// Finds out what an earlier process left. The pieces of a complete file are verified only when they are used.
    /// A missing or damaged manifest is computed from the data, if that is whole and was published with one of `pieceSizes`.
    func load(wasComplete: Bool, pieceSizes: [Int] = []) throws {
        let stored = try FileFolder.contents(of: self.folder.manifest(self.id)).flatMap {
            try? FileManifest($0, id: self.id, size: self.size)
        }
        guard let manifest = try stored ?? self.rebuildManifest(pieceSizes: pieceSizes) else { return }
        let isTrusted = wasComplete && (try? FileFolder.size(of: self.path)) == self.size
        if !isTrusted { try FileFolder.resize(self.path, to: self.size) }
        self.begin(manifest, isComplete: isTrusted)
        for piece in 0..<manifest.pieceCount where !isTrusted {
            self.mark(piece, isHeld: try manifest.matches(FileFolder.read(self.path, manifest.range(of: piece)), piece: piece))
        }
    }

    private func rebuildManifest(pieceSizes: [Int]) throws -> FileManifest? {
        guard (try? FileFolder.size(of: self.path)) == self.size else { return nil }
        for pieceSize in pieceSizes where self.size <= pieceSize * FileManifest.pieceCountMax {
            let hashes = try stride(from: 0, to: self.size, by: pieceSize).flatMap { offset in
                try FileDigest(of: FileFolder.read(self.path, offset..<min(self.size, offset + pieceSize))).bytes
            }
            let manifest = FileManifest(size: self.size, pieceSize: pieceSize, hashes: hashes)
            guard try FileDigest(of: manifest.encoded) == self.id else { continue }
            // On a full disk, the next start computes it again.
            try? self.folder.replace(self.folder.manifest(self.id), with: manifest.encoded)
            return manifest
        }
        return nil
    }

    /// Stores the manifest. With `upload`, that file becomes the data.
    func create(_ manifest: FileManifest, upload: String? = nil) throws {
        if let upload { try FileFolder.move(upload, to: self.path) }
        try FileFolder.resize(self.path, to: self.size)
        try self.folder.replace(self.folder.manifest(self.id), with: manifest.encoded)
        if upload != nil || self.manifest == nil { self.begin(manifest, isComplete: upload != nil) }
    }

    private func begin(_ manifest: FileManifest, isComplete: Bool) {
        var held = PieceSet(capacity: manifest.pieceCount)
        for piece in 0..<manifest.pieceCount where isComplete {
            held[piece] = true
        }
        let counts = [UInt8](repeating: 0, count: manifest.pieceCount)
        let new = State(manifest: manifest, held: held, heldSize: isComplete ? self.size : 0, sendCounts: counts, isSynced: isComplete)
        self.state.withLock { $0 = new }
    }

    private func mark(_ piece: Int, isHeld: Bool) {
        self.state.withLock { state in
            guard let manifest = state.manifest, state.held[piece] != isHeld else { return }
            state.held[piece] = isHeld
            state.heldSize += manifest.range(of: piece).count * (isHeld ? 1 : -1)
            state.isSynced = false
        }
    }

    /// Returns false, and stores nothing, if the bytes are not that piece.
    func store(_ bytes: [UInt8], piece: Int) throws -> Bool {
        guard let manifest = self.manifest, try manifest.matches(bytes, piece: piece) else { return false }
        do {
            try FileFolder.write(bytes, to: self.path, at: manifest.range(of: piece).lowerBound)
        } catch let error as GoferBrokeError where FileFolder.isLoss(error) {
            self.recover(manifest)
            throw error
        }
        self.mark(piece, isHeld: true)
        return true
    }

    func sync() throws {
        try FileFolder.sync(self.path)
        self.state.withLock { $0.isSynced = $0.manifest != nil && $0.heldSize == self.size }
    }

    /// Returns nil if the piece is damaged or missing on disk. It then no longer counts as held.
    func read(piece: Int, verifying: Bool) throws -> [UInt8]? {
        guard let manifest = self.manifest else { return nil }
        let range = manifest.range(of: piece)
        do {
            let bytes = try FileFolder.read(self.path, range)
            if try verifying ? manifest.matches(bytes, piece: piece) : bytes.count == range.count { return bytes }
            self.mark(piece, isHeld: false)
        } catch let error as GoferBrokeError where FileFolder.isLoss(error) {
            self.recover(manifest)
        }
        return nil
    }

    /// A deleted or unreadable file has usually lost more than one piece, so this verifies all of them.
    private func recover(_ manifest: FileManifest) {
        guard !self.isDeleted.withLock({ $0 }) else { return }
        self.begin(manifest, isComplete: false)
        try? self.folder.prepare()
        try? self.create(manifest)
        try? self.load(wasComplete: false)
    }

    /// Chooses the held piece that was sent least often, so that the first holder sends each piece about once.
    func chooseToSend(among pieces: [Int]) -> Int? {
        self.state.withLock { state in
            let (held, counts) = (state.held, state.sendCounts)
            guard let piece = pieces.filter({ $0 < counts.count && held[$0] }).min(by: { counts[$0] < counts[$1] }) else { return nil }
            state.sendCounts[piece] = min(counts[piece], 254) + 1
            return piece
        }
    }

    func delete() {
        self.isDeleted.withLock { $0 = true }
        FileFolder.delete(self.folder.manifest(self.id))
        FileFolder.delete(self.path)
    }
}
