// SPDX-License-Identifier: Apache-2.0
// A handler's error as it travels to the caller.

/// A `Codable` error as it travels after its description: `soldOut [error@7 OrderError {"soldOut":{}}]`.
///
/// The number is the description's size in bytes. It no longer fits once another handler has quoted the message in an error of its own,
/// so that error is not taken for this one.
struct EncodedError: Sendable, Hashable {
    /// The first line of a call's context if the caller reads this form. Other callers would show it to their users.
    static let acceptance = Array("typed=1\n".utf8)

    /// The lowest `Cluster.MaxValueSize`, so a message fits in every cluster.
    private static let messageSizeMax = 1_024
    /// For the name and the JSON together. It leaves about 100 bytes for the description.
    private static let sizeMax = 900
    private static let marker = " [error@"

    /// The name of the error's type, which contains no spaces.
    let typeName: String
    let json: String

    /// The message that the caller gets for a handler's error. `isTyped` says that the caller reads this form.
    static func message(for error: any Error, isTyped: Bool) -> String {
        // A description may quote the caller's input, which must not be read as an encoded error.
        let description = Self.cut("\(error)", to: Self.messageSizeMax).replacing(Self.marker.utf8, by: " [error ".utf8)
        guard isTyped, let error = error as? any Error & Codable else { return description }
        let name = Self.name(of: type(of: error))
        let json = Self.json(of: error)
        guard let json, name.utf8.count + json.utf8.count <= Self.sizeMax else {
            let cause = json == nil ? "it cannot be encoded as JSON" : "its type name and JSON exceed \(Self.sizeMax) bytes"
            let note = " (sent as text only, because \(cause))"
            return Self.cut(description, to: Self.messageSizeMax - note.utf8.count) + note
        }
        let tail = " \(name) \(json)]"
        let text = Self.cut(description, to: Self.messageSizeMax - "\(Self.marker)\(Self.messageSizeMax)\(tail)".utf8.count)
        return "\(text)\(Self.marker)\(text.utf8.count)\(tail)"
    }

    /// Separates a message into its description and its encoded error. A message of any other form is all description.
    static func split(_ message: String) -> (description: String, error: EncodedError?) {
        guard message.utf8.count <= Self.messageSizeMax, message.utf8.last == UInt8(ascii: "]") else { return (message, nil) }
        let bytes = Array(message.utf8.dropLast())
        guard let start = bytes.indices.first(where: { bytes[$0...].starts(with: Self.marker.utf8) }) else { return (message, nil) }
        let fields = bytes[(start + Self.marker.utf8.count)...].split(separator: UInt8(ascii: " "), maxSplits: 2)
            .map { String(decoding: $0, as: UTF8.self) }
        guard fields.count == 3, fields[0] == String(start) else { return (message, nil) }
        return (String(decoding: bytes[..<start], as: UTF8.self), EncodedError(typeName: fields[1], json: fields[2]))
    }

    /// The qualified name without modules, so that two programs can each declare the type, and without the context of a private type,
    /// which is an address.
    static func name(of type: Any.Type) -> String {
        var rest = String(reflecting: type)[...]
        var (name, word, isModule) = ("", "", true)
        while let character = rest.first {
            if rest.hasPrefix("(unknown context at ") || rest.hasPrefix("(extension in ") {
                rest = rest.drop { $0 != ")" }.dropFirst(2)
                continue
            }
            rest = rest.dropFirst()
            if character == ".", isModule {
                (word, isModule) = ("", false)
            } else if "<>,()".contains(character) {
                (name, word, isModule) = (name + word + String(character), "", true)
            } else if character != " " {
                word.append(character)
            }
        }
        return name + word
    }

    private static func json(of error: some Error & Codable) -> String? {
        (try? Coded(error).deltaBytes()).map { String(decoding: $0, as: UTF8.self) }
    }

    /// At most `size` bytes, without a partial character.
    private static func cut(_ text: String, to size: Int) -> String {
        var bytes = Array(text.utf8.prefix(size + 1))
        if bytes.count > size {
            while let last = bytes.popLast(), UTF8.isContinuation(last) {}
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

extension String {
    /// Compares bytes, as `EncodedError.split` does. Both texts have the same size.
    fileprivate func replacing(_ old: UTF8View, by new: UTF8View) -> String {
        var bytes = Array(self.utf8)
        for start in bytes.indices where bytes[start...].starts(with: old) {
            bytes.replaceSubrange(start..<start + old.count, with: new)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
