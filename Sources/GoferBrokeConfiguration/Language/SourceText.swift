// SPDX-License-Identifier: Apache-2.0
// Decodes the bytes of a file: detects the encoding and normalizes line endings.

/// The decoder that runs before the lexer.
enum SourceText {
    /// The characters of a UTF-8 or UTF-16 file, without a byte order mark and with every line ending as LF.
    ///
    /// - Throws: For bytes that are invalid in the file's encoding, and for control characters other than tab.
    static func scalars(of bytes: [UInt8], file: String) throws(ConfigurationError) -> [Unicode.Scalar] {
        guard let isBigEndian = utf16IsBigEndian(bytes) else { return try decode(bytes, with: UTF8(), named: "UTF-8", file: file) }
        let units = stride(from: 0, to: bytes.count, by: 2).map { index -> UInt16 in
            // A final odd byte becomes an unpaired surrogate, so that the decoder reports its position.
            guard index + 1 < bytes.count else { return 0xD800 }
            let unit = UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
            return isBigEndian ? unit : unit.byteSwapped
        }
        return try decode(units, with: UTF16(), named: "UTF-16", file: file)
    }

    /// The byte order of UTF-16 text, or nil for other text. NUL is never valid, so a zero in the first two bytes also means UTF-16.
    static func utf16IsBigEndian(_ bytes: [UInt8]) -> Bool? {
        guard bytes.count >= 2 else { return nil }
        switch (bytes[0], bytes[1]) {
        case (0xFE, 0xFF), (0, 1..<0x80): return true
        case (0xFF, 0xFE), (1..<0x80, 0): return false
        default: return nil
        }
    }

    private static func decode<Codec: UnicodeCodec>(
        _ units: [Codec.CodeUnit],
        with codec: Codec,
        named encoding: String,
        file: String
    ) throws(ConfigurationError) -> [Unicode.Scalar] {
        var scalars: [Unicode.Scalar] = []
        scalars.reserveCapacity(units.count)
        var position = SourcePosition(file: file, line: 1, column: 1)
        var previous: Unicode.Scalar?
        var codec = codec
        var iterator = units.makeIterator()
        while true {
            switch codec.decode(&iterator) {
            case .emptyInput:
                return scalars
            case .error:
                throw ConfigurationError(
                    .encoding,
                    at: position,
                    expected: "\(encoding) text",
                    found: "bytes that are not \(encoding)",
                    hint: "save the file as UTF-8"
                )
            case .scalarValue(let scalar):
                guard !scalar.isForbidden else {
                    throw ConfigurationError(
                        .encoding,
                        at: position,
                        expected: "text without control characters",
                        found: scalar.codePoint,
                        hint: scalar == "\0" ? "save the file as UTF-8" : nil
                    )
                }
                defer { previous = scalar }
                if (scalar == "\n" && previous == "\r") || (scalar == "\u{FEFF}" && previous == nil) { continue }
                if scalar == "\n" || scalar == "\r" {
                    scalars.append("\n")
                    position.line += 1
                    position.column = 1
                } else {
                    scalars.append(scalar)
                    position.column += 1
                }
            }
        }
    }
}
