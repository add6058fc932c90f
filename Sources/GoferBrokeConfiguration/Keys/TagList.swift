// SPDX-License-Identifier: Apache-2.0
// The limits of a node's tags, and the forms of the setting Tags.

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

    static func wrongSize(ofKey key: String) -> ValueProblem {
        let found = key.isEmpty ? "an empty key" : "\(key.utf8.count) bytes"
        return ValueProblem(code: .outOfRange, expected: "a tag key of 1 to \(keySizeMax) bytes", found: found)
    }

    static func repeated(_ key: String) -> ValueProblem {
        ValueProblem(code: .outOfRange, expected: "one value for each tag key", found: "\(key.quotedForError) twice")
    }

    /// The characters that `gb_name_validate` refuses.
    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.generalCategory == .control || scalar == "\u{2028}" || scalar == "\u{2029}"
    }

    private static func problem(key: String, value: String) -> ValueProblem? {
        func refusal(_ expected: String, _ found: String) -> ValueProblem {
            ValueProblem(code: .outOfRange, expected: expected, found: found)
        }
        guard (1...keySizeMax).contains(key.utf8.count) else { return wrongSize(ofKey: key) }
        guard !key.unicodeScalars.contains(where: { $0 == "=" || isControl($0) }) else {
            return refusal("a tag key without = and without control characters", key.quotedForError)
        }
        guard value.utf8.count <= valueSizeMax else {
            return refusal("at most \(valueSizeMax) bytes as the value of the tag \(key.quotedForError)", "\(value.utf8.count) bytes")
        }
        guard !value.unicodeScalars.contains(where: isControl) else {
            return refusal("no control characters in the value of the tag \(key.quotedForError)", value.quotedForError)
        }
        return nil
    }

    mutating func add(key: String, value: String) throws(ValueProblem) {
        if let problem = Self.problem(key: key, value: value) { throw problem }
        guard tags.updateValue(value, forKey: key) ?? value == value else { throw Self.repeated(key) }
        guard tags.count <= Self.countMax else {
            throw ValueProblem(code: .outOfRange, expected: "at most \(Self.countMax) tags", found: "more")
        }
    }
}

extension TagList {
    /// Reads tags that are separated by commas.
    init(parsing text: String) throws(ValueProblem) {
        for (key, value) in try TagText.list(text) {
            try add(key: key, value: value)
        }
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
                    let tag = try TagText.tag(wasQuoted: text)
                    try add(key: tag.key, value: tag.value)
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
                try add(key: TagText.trimmed(prefix + statement.key), value: TagText.trimmed(text))
            } catch {
                throw ValueProblem(placed: error.error(at: statement.position, key: "Tags"))
            }
        }
    }
}

extension ConfigurationKey {
    var isTags: Bool { document == .node && path == "Tags" }
}
