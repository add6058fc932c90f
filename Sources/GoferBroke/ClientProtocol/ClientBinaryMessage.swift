// SPDX-License-Identifier: Apache-2.0
// Client frames that carry raw bytes after their JSON. See "Binary messages" in docs/reference/CLIENT.md.

/// The payload of a frame: a marker, the size of the JSON (u16, big-endian), the JSON, and raw bytes up to the end.
package struct ClientBinaryMessage: Sendable {
    /// Serves a binary request of a client that may write, and returns the payload of the answer.
    package typealias Handler = @Sendable (ClientBinaryMessage) async throws(ClientFailure) -> [UInt8]

    /// A bare closure in a ``Mutex`` would be wrapped in two more thunks at every access, and grow without limit.
    struct Server: Sendable {
        let handler: Handler
    }

    /// No JSON text begins with this byte, in any encoding.
    private static let marker: UInt8 = 1
    private static let prefixSize = 3

    /// One JSON object.
    package let json: [UInt8]
    /// What follows it. It shares the payload's memory.
    package let bytes: ArraySlice<UInt8>

    /// Whether the payload is a binary message instead of JSON.
    package static func isBinary(_ payload: [UInt8]) -> Bool { payload.first == Self.marker }

    /// Takes a payload apart. Any bytes are safe.
    package init(payload: [UInt8]) throws(ClientFailure) {
        guard Self.isBinary(payload), payload.count >= Self.prefixSize else {
            throw ClientFailure(.badRequest, "a binary message must begin with the byte 1 and two bytes for the size of its JSON")
        }
        let (size, rest) = (Int(payload[1]) << 8 | Int(payload[2]), payload[Self.prefixSize...])
        guard size <= rest.count else {
            throw ClientFailure(.badRequest, "the binary message announces \(size) bytes of JSON, but only \(rest.count) bytes follow")
        }
        (self.json, self.bytes) = (Array(rest.prefix(size)), rest.dropFirst(size))
    }

    /// The payload of a binary message.
    package static func payload(_ header: some Encodable, bytes: ArraySlice<UInt8> = []) throws(ClientFailure) -> [UInt8] {
        let json = try ClientJSON.encode(header)
        guard let size = UInt16(exactly: json.count) else {
            throw ClientFailure(.badRequest, "the JSON of a binary message has \(json.count) bytes, and the limit is \(UInt16.max)")
        }
        var payload = [Self.marker, UInt8(size >> 8), UInt8(size & 0xff)]
        payload.reserveCapacity(Self.prefixSize + json.count + bytes.count)
        payload += json
        payload += bytes
        return payload
    }
}
