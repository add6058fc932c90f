// SPDX-License-Identifier: Apache-2.0
// The syntax of a typed tag, for every flag, argument, variable and file. csrc/api/lists.c reads the same lists.

/// Reads and writes `KEY=VALUE`. docs/reference/CONFIGURATION.md has the rules, and ``TagList`` checks the limits.
package enum TagText {
    typealias Tag = (key: String, value: String)
    private typealias Scalars = Substring.UnicodeScalarView

    // MARK: Reading

    /// Reads arguments that are one tag each, whatever commas they have.
    package static func tags(in arguments: [String]) throws(ConfigurationError) -> [String: String] {
        var tags: [String: String] = [:]
        for argument in arguments {
            let (key, value) = try read(argument) { rest throws(ValueProblem) in try takeTag(from: &rest, isList: false) }
            guard tags.updateValue(value, forKey: key) ?? value == value else {
                throw TagList.repeated(key).error(at: nil, key: "Tags")
            }
        }
        return tags
    }

    /// Reads an argument that is a key alone.
    package static func key(in argument: String) throws(ConfigurationError) -> String {
        try read(argument) { rest throws(ValueProblem) in
            var after = rest
            if let key = takeQuoted(from: &after), after.isEmpty { return key }
            return try unquotedKey(rest, in: argument)
        }
    }

    private static func read<Result>(_ argument: String, with take: (inout Scalars) throws(ValueProblem) -> Result)
        throws(ConfigurationError) -> Result
    {
        try argument.checkForPastedCharacters()
        var rest = argument.unicodeScalars.drop(while: isSpace)
        do {
            return try take(&rest)
        } catch {
            throw error.error(at: nil, key: "Tags")
        }
    }

    /// Reads tags that are separated by commas. The source of the text has checked it for invisible characters.
    static func list(_ text: String) throws(ValueProblem) -> [Tag] {
        var tags: [Tag] = []
        var rest = text.unicodeScalars[...]
        while true {
            rest = rest.drop { $0 == "," || isSpace($0) }
            guard !rest.isEmpty else { return tags }
            tags.append(try takeTag(from: &rest, isList: true))
        }
    }

    /// Reads a tag that was in quotes as a whole, such as an element of a list in a file. Quotes in it are ordinary characters.
    static func tag(wasQuoted text: String) throws(ValueProblem) -> Tag {
        let parts = text.unicodeScalars.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else { throw malformed(text) }
        return (trimmed(String(parts[0])), trimmed(String(parts[1])))
    }

    static func trimmed(_ text: String) -> String { text.trimmed(where: isSpace) }

    private static func isSpace(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.isWhitespace }

    private static func isStraightQuote(_ scalar: Unicode.Scalar) -> Bool { scalar == "\"" || scalar == "'" }

    private static func takeTag(from rest: inout Scalars, isList: Bool) throws(ValueProblem) -> Tag {
        func isEnd(_ scalar: Unicode.Scalar?) -> Bool { scalar == nil || (isList && scalar == ",") }
        let shown = String(rest.prefix { !isEnd($0) })
        let hint = isList ? "separate tags with commas, and put a value in double quotes if it contains , = or a quote" : nil

        let key: String
        if let quoted = takeQuoted(from: &rest) {
            if isEnd(rest.first) { return try tag(wasQuoted: quoted) }
            key = quoted
        } else {
            let text = rest.prefix { $0 != "=" && !isEnd($0) }
            guard !isList || !text.contains(where: isStraightQuote) else { throw malformed(shown, hint: hint) }
            rest = rest[text.endIndex...]
            key = try unquotedKey(text, in: shown)
        }
        guard rest.popFirst() == "=" else { throw malformed(shown, hint: hint) }
        guard !key.isEmpty else { throw TagList.wrongSize(ofKey: key) }

        rest = rest.drop(while: isSpace)
        var after = rest
        let quoted = takeQuoted(from: &after)
        if let quoted, isEnd(after.first) {
            rest = after
            return (key, quoted)
        }
        let text = rest.prefix { !isEnd($0) }
        rest = rest[text.endIndex...]
        let value = trimmed(String(text))
        // `role=api zone=a` would otherwise become one tag with a surprising value.
        guard !isList || !text.contains(where: { $0 == "=" || isStraightQuote($0) }) else {
            throw malformed(shown, hint: hint)
        }
        let scalars = value.unicodeScalars
        let isInOtherQuotes = scalars.count > 1 && [scalars.first, scalars.last].allSatisfy { $0 == "'" || $0?.isCurlyQuote == true }
        guard !isInOtherQuotes, scalars.first != "\"" || quoted != nil else { throw malformed(shown, hint: quoteHint) }
        return (key, value)
    }

    private static func unquotedKey(_ text: Scalars, in item: String) throws(ValueProblem) -> String {
        if let first = text.first, isStraightQuote(first) || first.isCurlyQuote { throw malformed(item, hint: quoteHint) }
        return trimmed(String(text))
    }

    /// Takes a text in double quotes and the spaces after it. Without both quotes it returns nil and takes nothing.
    private static func takeQuoted(from text: inout Scalars) -> String? {
        var rest = text
        guard rest.popFirst() == "\"" else { return nil }
        var content = ""
        while let scalar = rest.popFirst() {
            if scalar == "\"" {
                text = rest.drop(while: isSpace)
                return content
            }
            content.unicodeScalars.append(scalar == "\\" ? takeEscape(from: &rest) ?? scalar : scalar)
        }
        return nil
    }

    /// Takes what follows the backslash in `\"`, `\\` or `\u{…}`. Any other backslash is an ordinary character.
    private static func takeEscape(from rest: inout Scalars) -> Unicode.Scalar? {
        if rest.first == "\"" || rest.first == "\\" { return rest.removeFirst() }
        guard rest.starts(with: "u{".unicodeScalars) else { return nil }
        let digits = rest.dropFirst(2).prefix(6).prefix { $0.properties.isASCIIHexDigit }
        guard rest[digits.endIndex...].first == "}", let number = UInt32(String(digits), radix: 16), let scalar = Unicode.Scalar(number)
        else { return nil }
        rest = rest[digits.endIndex...].dropFirst()
        return scalar
    }

    private static let quoteHint = "use a pair of straight double quotes, or no quotes"

    private static func malformed(_ item: String, hint: String? = nil) -> ValueProblem {
        let found = item.isEmpty ? "an empty value" : item.quotedForError
        return ValueProblem(code: .wrongType, expected: "a tag as KEY=VALUE, such as role=api", found: found, hint: hint)
    }

    // MARK: Writing

    /// The argument that ``tags(in:)`` reads as this tag. It has quotes only if it needs them.
    package static func argument(key: String, value: String) -> String {
        let plain = "\(key)=\(value)"
        return (try? tags(in: [plain])) == [key: value] ? plain : exact(key: key, value: value)
    }

    /// The text that ``list(_:)`` reads as these tags, sorted by key.
    package static func list(of tags: [String: String]) -> String {
        tags.sorted { $0.key < $1.key }.map { key, value in
            let item = "\(key)=\(value)"
            guard argument(key: key, value: value) == item else { return exact(key: key, value: value) }
            let isPlain = !(key + value).unicodeScalars.contains { $0 == "," || $0 == "=" || isStraightQuote($0) || isSpace($0) }
            return isPlain ? item : quoted(item)
        }.joined(separator: ",")
    }

    /// The value of `Tags` in a file. The elements of a list cannot keep surrounding spaces, so such tags need the text form.
    static func document(of tags: [String: String]) -> String {
        guard tags.allSatisfy({ trimmed($0.key) == $0.key && trimmed($0.value) == $0.value }) else {
            return list(of: tags).quotedForDocument
        }
        let items = tags.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)".quotedForDocument }
        return items.isEmpty ? "[]" : "[ " + items.joined(separator: ", ") + " ]"
    }

    private static func exact(key: String, value: String) -> String { quoted(key) + "=" + quoted(value) }

    static func quoted(_ text: String) -> String {
        let escaped = text.unicodeScalars.map { scalar -> String in
            if scalar == "\"" || scalar == "\\" { return "\\\(scalar)" }
            return scalar.needsEscape ? "\\u{\(String(scalar.value, radix: 16))}" : String(scalar)
        }
        return "\"" + escaped.joined() + "\""
    }
}
