// SPDX-License-Identifier: Apache-2.0
// Characters that get into a setting by accident when it is copied from a web page, a word processor or a Windows file.

extension Unicode.Scalar {
    /// The standard notation, such as `U+200B`.
    var codePoint: String {
        let digits = String(value, radix: 16, uppercase: true)
        return "U+" + String(repeating: "0", count: Swift.max(0, 4 - digits.count)) + digits
    }

    /// Whether this is a space other than the ASCII one, such as a no-break space.
    var isUnusualSpace: Bool { !isASCII && properties.generalCategory == .spaceSeparator }

    /// Whether this character has no width: zero-width spaces and joiners, direction marks and the soft hyphen.
    var isInvisible: Bool {
        switch value {
        case 0xAD, 0x180E, 0x200B...0x200F, 0x202A...0x202E, 0x2060...0x2064, 0x2066...0x2069, 0xFEFF: return true
        default: return false
        }
    }

    /// Whether this is an invisible character that nobody types on purpose. Joiners are part of emoji and of some scripts.
    func isStray(after previous: Unicode.Scalar?) -> Bool {
        isInvisible && !((0x200C...0x200D).contains(value) && previous?.isASCII == false)
    }

    var isCurlyQuote: Bool { (0x2018...0x201F).contains(value) }

    var isDigit: Bool { (0x30...0x39).contains(value) }
}

extension String {
    func trimmed(where isPadding: (Unicode.Scalar) -> Bool) -> String {
        let rest = unicodeScalars.drop(while: isPadding)
        guard let last = rest.lastIndex(where: { !isPadding($0) }) else { return "" }
        return String(rest[...last])
    }

    /// The text without surrounding white space and without one pair of straight quotes. Use it for values that are not strings.
    var unwrapped: String {
        let text = trimmed { $0.properties.isWhitespace }
        guard text.isInQuotes else { return text }
        return String(text.unicodeScalars.dropFirst().dropLast()).trimmed { $0.properties.isWhitespace }
    }

    var isInQuotes: Bool {
        utf8.count >= 2 && utf8.first == utf8.last && (utf8.first == UInt8(ascii: "\"") || utf8.first == UInt8(ascii: "'"))
    }

    /// The value of a flag or variable without line endings and unusual spaces at its ends. ASCII spaces stay, as they do in quotes.
    var withoutStrayPadding: String {
        trimmed { $0.isUnusualSpace || $0 == "\r" || $0 == "\n" }
    }

    /// Refuses unquoted text that contains an invisible character or is in curly quotes. An apostrophe is allowed.
    package func checkForPastedCharacters(at position: SourcePosition? = nil) throws(ConfigurationError) {
        var previous: Unicode.Scalar?
        for scalar in unicodeScalars {
            if scalar.isStray(after: previous) { throw ConfigurationError(invisible: scalar, at: position) }
            previous = scalar
        }
        guard unicodeScalars.first?.isCurlyQuote == true else { return }
        throw ConfigurationError(
            .syntax,
            at: position,
            expected: "straight quotes (\") or no quotes",
            found: "a curly quote in \(ServiceCheck.quoted(upToTarget: self))"
        )
    }
}

extension ConfigurationError {
    init(invisible scalar: Unicode.Scalar, at position: SourcePosition?) {
        self.init(
            .encoding,
            at: position,
            expected: "visible text",
            found: "the invisible character \(scalar.codePoint)",
            hint: "delete it, or type the text again"
        )
    }
}
