// SPDX-License-Identifier: Apache-2.0
// The rules for a node's tags, and their text form `role=api,zone=a`.

/// A node's tags while they are read. The limits are those of include/goferbroke/messaging.h.
package struct TagList {
    package static let countMax = 32
    static let keySizeMax = 64
    static let valueSizeMax = 255
    /// The longest text form: every byte escaped, with quotes and separators.
    static let textSizeMax = countMax * (2 * (keySizeMax + valueSizeMax) + 6)

    private(set) var tags: [String: String] = [:]

    /// Why this is not a valid tag; nil if it is one.
    package static func reasonToRefuse(key: String, value: String) -> String? {
        problem(key: key, value: value).map { "expected \($0.expected), found \($0.found)" }
    }

    /// The text form of `KEY=VALUE` arguments. Each argument is one tag, whatever commas or quotes it has.
    package static func joined(_ items: [String]) -> String {
        items.map { quoted($0.withoutStrayPadding) }.joined(separator: ",")
    }

    /// The canonical text form, which ``init(parsing:)`` reads back.
    static func text(of tags: [String: String]) -> String {
        items(of: tags).map { item in
            let isPlain = !item.unicodeScalars.contains { $0 == "," || $0 == "\"" || $0 == "'" || $0.properties.isWhitespace }
            return isPlain && item.utf8.count(where: { $0 == UInt8(ascii: "=") }) == 1 ? item : quoted(item)
        }.joined(separator: ",")
    }

    /// The tags as `KEY=VALUE`, sorted by key.
    static func items(of tags: [String: String]) -> [String] {
        tags.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
    }

    private static func quoted(_ item: String) -> String {
        "\"" + item.unicodeScalars.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : "\($0)" }.joined() + "\""
    }

    private static func problem(key: String, value: String) -> ValueProblem? {
        func refusal(_ expected: String, _ found: String) -> ValueProblem {
            ValueProblem(code: .outOfRange, expected: expected, found: found)
        }
        guard (1...keySizeMax).contains(key.utf8.count) else {
            return refusal("a tag key of 1 to \(keySizeMax) bytes", key.isEmpty ? "an empty key" : "\(key.utf8.count) bytes")
        }
        guard !key.unicodeScalars.contains(where: { $0 == "=" || $0.properties.generalCategory == .control }) else {
            return refusal("a tag key without = and without control characters", key.quotedForError)
        }
        guard value.utf8.count <= valueSizeMax else {
            return refusal("at most \(valueSizeMax) bytes as the value of the tag \(key.quotedForError)", "\(value.utf8.count) bytes")
        }
        guard !value.unicodeScalars.contains(where: { $0.properties.generalCategory == .control }) else {
            return refusal("no control characters in the value of the tag \(key.quotedForError)", value.quotedForError)
        }
        return nil
    }

    mutating func add(key: String, value: String) throws(ValueProblem) {
        if let problem = Self.problem(key: key, value: value) { throw problem }
        guard tags.updateValue(value, forKey: key) == nil else {
            throw ValueProblem(code: .outOfRange, expected: "each tag key once", found: "\(key.quotedForError) twice")
        }
        guard tags.count <= Self.countMax else {
            throw ValueProblem(code: .outOfRange, expected: "at most \(Self.countMax) tags", found: "more")
        }
    }

    /// Adds `KEY=VALUE`. Spaces around the key and the value are dropped.
    mutating func add(_ item: String) throws(ValueProblem) {
        let parts = item.unicodeScalars.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else { throw Self.malformed(item) }
        try add(key: Self.trimmed(parts[0]), value: Self.trimmed(parts[1]))
    }

    private static func trimmed(_ text: Substring.UnicodeScalarView) -> String {
        var text = text.drop { $0.properties.isWhitespace }
        while text.last?.properties.isWhitespace == true { text.removeLast() }
        return String(text)
    }

    private static func malformed(_ item: String, hint: String? = nil) -> ValueProblem {
        let found = item.isEmpty ? "an empty value" : item.quotedForError
        return ValueProblem(code: .wrongType, expected: "a tag as KEY=VALUE, such as role=api", found: found, hint: hint)
    }
}

extension TagList {
    private static let quotingHint = "separate tags with commas, and put a whole tag in double quotes if it contains , = or a quote"

    /// Reads tags separated by commas. A tag in double quotes may contain commas, and `\"` and `\\` are escapes there.
    init(parsing text: String) throws(ValueProblem) {
        var rest = text.unicodeScalars[...]
        while true {
            rest = rest.drop { $0 == "," || $0.properties.isWhitespace }
            guard let first = rest.first else { return }
            if first == "\"" {
                guard let item = Self.takeQuoted(from: &rest) else { throw Self.malformed(text, hint: Self.quotingHint) }
                try add(item)
                continue
            }
            let item = rest.prefix { $0 != "," }
            rest = rest[item.endIndex...]
            // `role=api zone=a` and `role="api"` would otherwise become one tag with a surprising value.
            guard item.count(where: { $0 == "=" }) == 1, !item.contains(where: { $0 == "\"" || $0 == "'" }) else {
                throw Self.malformed(String(item), hint: Self.quotingHint)
            }
            try add(String(item))
        }
    }

    /// Nil if the closing quote is missing, or if more than spaces follow it before the next comma.
    private static func takeQuoted(from rest: inout Substring.UnicodeScalarView) -> String? {
        var item = ""
        rest.removeFirst()
        while let scalar = rest.popFirst() {
            if scalar == "\"" {
                rest = rest.drop { $0.properties.isWhitespace }
                return rest.isEmpty || rest.first == "," ? item : nil
            }
            let isEscape = scalar == "\\" && (rest.first == "\"" || rest.first == "\\")
            item.unicodeScalars.append(isEscape ? rest.removeFirst() : scalar)
        }
        return nil
    }

    /// Reads the value of `Tags` in a file: a block, a list of `"KEY=VALUE"`, or the text form.
    init(reading value: ConfigurationValue) throws(ValueProblem) {
        switch value.content {
        case .scalar(let scalar): try self.init(parsing: scalar.text)
        case .block(let block):
            self.init()
            try add(block, prefix: "")
        case .array(let elements):
            self.init()
            for element in elements {
                do throws(ValueProblem) {
                    guard let text = element.text else {
                        throw ValueProblem(code: .wrongType, expected: "a tag such as \"role=api\"", found: element.shown)
                    }
                    try add(text)
                } catch {
                    throw ValueProblem(placed: error.error(at: element.position, key: "Tags"))
                }
            }
        }
    }

    /// The parser turns a key with dots into nested blocks, so those are joined again.
    private mutating func add(_ block: ConfigurationBlock, prefix: String) throws(ValueProblem) {
        for statement in block.statements {
            if case .block(let inner) = statement.value.content {
                try add(inner, prefix: prefix + statement.key + ".")
                continue
            }
            do throws(ValueProblem) {
                guard let text = statement.value.text else {
                    throw ValueProblem(code: .wrongType, expected: "a string as the value of a tag", found: statement.value.shown)
                }
                try add(key: prefix + statement.key, value: Self.trimmed(text.unicodeScalars[...]))
            } catch {
                throw ValueProblem(placed: error.error(at: statement.position, key: "Tags"))
            }
        }
    }
}

extension ConfigurationKey {
    var isTags: Bool { document == .node && path == "Tags" }
}
