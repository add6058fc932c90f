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
        case begin, write, finish, abort, fetch, read, list, remove, wait, previous
    }

    var op: Operation
    var name: String?
    var size: Int?
    var pin: FileFacts.Pin?
    var upload: Int?
    var id: String?
    var offset: Int?
    var after: String?
    var wait: ClientWait?
    var timeoutMilliseconds: Int?

    private enum CodingKeys: String, CodingKey {
        case op, name, size, pin, upload, id, offset, after, wait
        case timeoutMilliseconds = "timeout_ms"
    }
}

/// The JSON of a binary request.
struct FileTransfer: Encodable {
    enum Verb: String, Encodable {
        case write = "file_write"
        case read = "file_read"

        /// All of them are required.
        var fields: [String] { self == .write ? ["upload", "offset"] : ["name", "id", "offset"] }
    }

    var verb: Verb
    var upload: Int?
    var name: String?
    var id: String?
    var offset: Int
}

extension FileTransfer: Decodable {
    private struct Field: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) {
            self.stringValue = stringValue
        }

        init?(intValue: Int) {
            return nil
        }
    }

    /// Unknown verbs and fields are refused by name, as in any other request.
    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Field.self)
        func field<Value: Decodable>(_ name: String) throws -> Value { try container.decode(Value.self, forKey: Field(stringValue: name)) }
        func shown(_ text: String) -> String { String(String.UnicodeScalarView(text.unicodeScalars.prefix(64))).quoted }
        let word: String = try field("verb")
        guard let verb = Verb(rawValue: word) else {
            throw ClientFailure(.unknownVerb, "unknown verb \(shown(word)); the verbs of a binary message are file_write, file_read")
        }
        if let name = container.allKeys.map(\.stringValue).filter({ $0 != "verb" && !verb.fields.contains($0) }).min() {
            throw ClientFailure(.badRequest, "unknown field \(shown(name)); \(word) takes \(verb.fields.joined(separator: ", "))")
        }
        self.init(verb: verb, offset: try field("offset"))
        switch verb {
        case .write: self.upload = try field("upload") as Int
        case .read: (self.name, self.id) = (try field("name") as String, try field("id") as String)
        }
    }
}

struct FileAnswer: Codable {
    var upload: Int?
    var file: FileFacts?
    var files: [FileFacts]?
    var done: Bool?
    var removed: String?
    /// Repeats the `wait` of a `begin`. Release 0.2 ignores that field, so a client can tell before it publishes anything.
    var wait: ClientWait?
    /// True in the answers that precede a transfer, if the node takes binary requests. Release 0.2 does not.
    var binary: Bool?
}

/// The members that hold a file, in the form of the receipt of `set`.
struct FileReceipt: Codable {
    var complete: Bool
    var confirmed: [String]
    var tooOld: [String]
    var missing: [String: String]

    private enum CodingKeys: String, CodingKey {
        case complete, confirmed, missing
        case tooOld = "too_old"
    }

    init(_ receipt: FileStore.HolderReceipt) {
        (self.complete, self.confirmed, self.tooOld) = (receipt.isComplete, receipt.confirmed, receipt.tooOld)
        self.missing = receipt.missing.mapValues { ClientFailure(GoferBrokeError(code: $0, operation: "", reason: "")).code.rawValue }
    }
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
    /// Only in the answer to `wait`.
    var receipt: FileReceipt?

    private enum CodingKeys: String, CodingKey {
        case name, id, size, pin, holders, receipt
        case partialHolders = "partial_holders"
        case localSize = "local_size"
    }

    init(_ file: FileStore.File) {
        (self.name, self.id, self.size, self.localSize) = (file.name, file.id, file.size, file.localSize)
        (self.holders, self.partialHolders) = (file.holders, file.partialHolders)
        self.pin = file.pin.map { Pin(tag: $0.tag, value: $0.value) }
    }
}
