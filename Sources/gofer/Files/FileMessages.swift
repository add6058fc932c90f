// SPDX-License-Identifier: Apache-2.0
// What `gofer file` and the file store of `gofer node` send each other. See "Files" in docs/CLIENT.md.

internal import GoferBroke
internal import GoferBrokeKit

/// A payload is one line of JSON, a separator, and then the bytes of the file, if there are any.
enum FilePayload {
    static let requestName = "gofer.file"
    /// It is never part of UTF-8, so the payload travels as base64. As a JSON string, zeros would take six times their size.
    private static let binarySeparator: UInt8 = 0xff

    static func join(_ header: some Encodable, _ bytes: [UInt8] = []) throws(ClientFailure) -> [UInt8] {
        try ClientJSON.encode(header) + [bytes.isEmpty ? UInt8(ascii: "\n") : Self.binarySeparator] + bytes
    }

    static func split(_ payload: [UInt8]) -> (header: [UInt8], bytes: [UInt8]) {
        guard let end = payload.firstIndex(where: { $0 == UInt8(ascii: "\n") || $0 == Self.binarySeparator }) else { return (payload, []) }
        return (Array(payload[..<end]), Array(payload[(end + 1)...]))
    }
}

struct FileRequest: Codable {
    enum Operation: String, Codable {
        case begin, write, finish, abort, fetch, read, list, remove
    }

    var op: Operation
    var name: String?
    var size: Int?
    var pin: FileFacts.Pin?
    var upload: Int?
    var id: String?
    var offset: Int?
    var after: String?
}

struct FileAnswer: Codable {
    var upload: Int?
    var file: FileFacts?
    var files: [FileFacts]?
    var done: Bool?
    var removed: String?
}

/// A published file, as `--json` prints it.
struct FileFacts: Codable {
    struct Pin: Codable {
        var tag: String
        var value: String
    }

    var name: String
    var id: String
    var size: Int
    var pin: Pin?
    var holders: [String]
    var partialHolders: [String]
    var localSize: Int

    private enum CodingKeys: String, CodingKey {
        case name, id, size, pin, holders
        case partialHolders = "partial_holders"
        case localSize = "local_size"
    }

    init(_ file: FileStore.File) {
        (self.name, self.id, self.size, self.localSize) = (file.name, file.id, file.size, file.localSize)
        (self.holders, self.partialHolders) = (file.holders, file.partialHolders)
        self.pin = file.pin.map { Pin(tag: $0.tag, value: $0.value) }
    }
}
