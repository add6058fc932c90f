// SPDX-License-Identifier: Apache-2.0
// Bytes to tokens. Counts lines and columns as it goes; every token is bounded.

/// A piece of the text.
struct Token {
    enum Kind: Equatable {
        case word(String)
        case string(String)
        case variable(String)
        case openBrace, closeBrace, openBracket, closeBracket
        case equals, colon, comma, semicolon
        case newline
        case end

        /// The token as errors show it.
        var shown: String {
            switch self {
            case .word(let text), .string(let text): return text.quotedForError
            case .variable(let name): return "$\(name)"
            case .openBrace: return "\"{\""
            case .closeBrace: return "\"}\""
            case .openBracket: return "\"[\""
            case .closeBracket: return "\"]\""
            case .equals: return "\"=\""
            case .colon: return "\":\""
            case .comma: return "\",\""
            case .semicolon: return "\";\""
            case .newline: return "the end of the line"
            case .end: return "the end of the file"
            }
        }
    }

    var kind: Kind
    var position: SourcePosition
}

/// Reads one file's scalars from front to back.
struct Lexer {
    /// In a key a colon ends the word, in a value it belongs to it (`localhost:8081`).
    enum Mode {
        case key
        case value
        /// A value in a list, where every comma is a separator.
        case element
    }

    private let scalars: [Unicode.Scalar]
    private let file: String
    private let limits: ConfigurationLimits
    private var index = 0
    private var line = 1
    private var column = 1

    /// Checks the size and the encoding of the whole text first.
    init(_ bytes: [UInt8], file: String, limits: ConfigurationLimits) throws(ConfigurationError) {
        self.file = file
        self.limits = limits
        guard bytes.count <= limits.documentSize else {
            let error = ConfigurationError(
                .limit,
                expected: "a file of at most \(limits.documentSize) bytes",
                found: "a larger one"
            )
            throw error.from(source: file)
        }
        self.scalars = try SourceText.scalars(of: bytes, file: file)
    }

    var position: SourcePosition { SourcePosition(file: file, line: line, column: column) }

    private var current: Unicode.Scalar? { index < scalars.count ? scalars[index] : nil }

    private var following: Unicode.Scalar? { index + 1 < scalars.count ? scalars[index + 1] : nil }

    private mutating func advance() {
        if scalars[index] == "\n" {
            line += 1
            column = 1
        } else {
            column += 1
        }
        index += 1
    }

    /// The next token; comments and blanks are skipped, line ends are tokens.
    mutating func next(_ mode: Mode) throws(ConfigurationError) -> Token {
        skipBlanks()
        let start = position
        guard let scalar = current else { return Token(kind: .end, position: start) }
        let punctuation: Token.Kind?
        switch scalar {
        case "\n": punctuation = .newline
        case "{": punctuation = .openBrace
        case "}": punctuation = .closeBrace
        case "[": punctuation = .openBracket
        case "]": punctuation = .closeBracket
        case "=": punctuation = .equals
        case ",": punctuation = .comma
        case ":" where mode == .key: punctuation = .colon
        case ";" where mode == .key || isAtFinalSemicolon:
            try checkSemicolonIsNoComment()
            punctuation = .semicolon
        default: punctuation = nil
        }
        if let punctuation {
            advance()
            return Token(kind: punctuation, position: start)
        }
        switch scalar {
        case "\"", "'": return Token(kind: .string(try readString(quote: scalar)), position: start)
        case "$": return Token(kind: .variable(try readVariable()), position: start)
        default: return Token(kind: .word(try readWord(mode)), position: start)
        }
    }

    /// A comment begins where a token may begin; `//` within a word belongs to the word (`/var//lib`).
    private mutating func skipBlanks() {
        while let scalar = current {
            if Lexer.isSpace(scalar) || (scalar == "\u{FEFF}" && column == 1) {
                // Concatenated files have a byte order mark at the start of a later line.
                advance()
            } else if scalar == "#" || (scalar == "/" && following == "/") {
                while let inner = current, inner != "\n" {
                    _ = inner
                    advance()
                }
            } else {
                return
            }
        }
    }

    /// A semicolon inside a word, as in `a;b`, is part of the word.
    private var isAtFinalSemicolon: Bool {
        current == ";" && following.map { Lexer.endsWord($0) || $0 == ";" } ?? true
    }

    /// In INI files `;` begins a comment. Reading the text after it as a setting would turn on what was commented out.
    private func checkSemicolonIsNoComment() throws(ConfigurationError) {
        var rest = self
        rest.advance()
        rest.skipBlanks()
        let followsSpace = column > 1 && Lexer.isSpace(scalars[index - 1])
        guard column == 1 || followsSpace, let next = rest.current, next != "\n", next != "}" else { return }
        throw ConfigurationError(.syntax, at: position, expected: "# or // to begin a comment", found: "\";\"")
    }

    /// Extends a number by the words after it if together they are a duration or a size, such as `500 ms` or `1m 30s`.
    private mutating func readUnits(after word: String) -> String {
        guard let first = word.unicodeScalars.first, first.isDigit || first == ".", let next = current, Lexer.isSpace(next) else {
            return word
        }
        // No duration needs more characters than this.
        var rest = scalars[index...].prefix(80).prefix { Lexer.isSpace($0) || $0.isDigit || $0 == "." || $0.properties.isAlphabetic }
        while let last = rest.last, Lexer.isSpace(last) {
            rest.removeLast()
        }
        let joined = word + String(String.UnicodeScalarView(rest))
        guard Quantity.duration(joined, bareMilliseconds: false) != nil || Quantity.size(joined) != nil else { return word }
        for _ in rest {
            advance()
        }
        return joined
    }

    private mutating func readWord(_ mode: Mode) throws(ConfigurationError) -> String {
        let start = position
        let limit = mode == .key ? limits.keySize : limits.stringSize
        var word = String.UnicodeScalarView()
        var size = 0
        while let scalar = current, !isAtFinalSemicolon, !(mode == .key && scalar == ":") {
            // 9,5 and 1,000 stay whole, so that the error can name the comma.
            let isCommaInNumber = mode == .value && scalar == "," && word.last?.isDigit == true && following?.isDigit == true
            // The ideographic space is visible and occurs in Japanese and Chinese file names.
            let isSpaceInText = mode != .key && scalar == "\u{3000}" && following.map { !Lexer.endsWord($0) && $0 != ";" } == true
            guard !Lexer.endsWord(scalar) || isCommaInNumber || isSpaceInText else { break }
            size += UTF8.width(scalar)
            guard size <= limit else { throw tooLong(mode == .key ? "a key" : "a value", limit: limit, at: start) }
            word.append(scalar)
            advance()
        }
        try String(word).checkForPastedCharacters(at: start)
        guard mode != .key else { return String(word) }
        if word.contains("$") {
            throw ConfigurationError(
                .syntax,
                at: start,
                expected: "a value without $",
                found: String(word).quotedForError,
                hint: Lexer.variableHint
            )
        }
        // Were it a comment, node#1 and node#2 would silently be one name.
        if current == "#" {
            throw ConfigurationError(
                .syntax,
                at: position,
                expected: "a space before a comment",
                found: "# right after \(String(word).quotedForError)",
                hint: "put a value that contains # in quotes"
            )
        }
        return mode == .value ? readUnits(after: String(word)) : String(word)
    }

    private static let variableHint = "a variable must be the whole value; use quotes for a literal $"

    private static func isSpace(_ scalar: Unicode.Scalar) -> Bool {
        scalar == " " || scalar == "\t" || scalar.isUnusualSpace
    }

    private static func endsWord(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar {
        case "\n", "{", "}", "[", "]", ",", "=", "#", "\"", "'": return true
        default: return isSpace(scalar)
        }
    }

    private func tooLong(_ what: String, limit: Int, at start: SourcePosition) -> ConfigurationError {
        ConfigurationError(.limit, at: start, expected: "\(what) of at most \(limit) bytes", found: "a longer one")
    }

    private mutating func readString(quote: Unicode.Scalar) throws(ConfigurationError) -> String {
        let start = position
        advance()
        var text = String.UnicodeScalarView()
        var size = 0
        // Unusual spaces at the ends are dropped unless they are written as escapes.
        var padding = 0
        while current?.isUnusualSpace == true {
            advance()
        }
        while true {
            guard let scalar = current, scalar != "\n" else {
                throw ConfigurationError(
                    .syntax,
                    at: start,
                    expected: "a closing \(quote) on the same line",
                    found: current == nil ? "the end of the file" : "the end of the line",
                    hint: text.contains(where: \.isCurlyQuote) ? "a curly quote does not close a string" : nil
                )
            }
            let resolved: Unicode.Scalar
            if scalar == quote {
                advance()
                return String(text.dropLast(padding))
            } else if scalar == "\\" {
                resolved = try readEscape()
            } else if scalar.isStray(after: text.last) {
                throw ConfigurationError(invisible: scalar, at: position)
            } else {
                resolved = scalar
                advance()
            }
            padding = scalar.isUnusualSpace ? padding + 1 : 0
            size += UTF8.width(resolved)
            guard size <= limits.stringSize else { throw tooLong("a string", limit: limits.stringSize, at: start) }
            text.append(resolved)
        }
    }

    private mutating func readEscape() throws(ConfigurationError) -> Unicode.Scalar {
        let start = position
        advance()
        let escape = current
        if escape != nil, escape != "\n" {
            advance()
        }
        switch escape {
        case "n": return "\n"
        case "t": return "\t"
        case "r": return "\r"
        case "\"": return "\""
        case "'": return "'"
        case "\\": return "\\"
        case "/": return "/"
        case "u": return try readUnicodeEscape(start)
        default:
            let found = escape.map { $0 == "\n" ? "the end of the line" : "\\\($0)".quotedForError } ?? "the end of the file"
            throw ConfigurationError(
                .syntax,
                at: start,
                expected: "one of the escapes \\n \\t \\r \\\" \\' \\\\ \\u{…}",
                found: found,
                hint: "write a backslash as \\\\"
            )
        }
    }

    private mutating func readUnicodeEscape(_ start: SourcePosition) throws(ConfigurationError) -> Unicode.Scalar {
        var digits = ""
        if current == "{" {
            advance()
            while let digit = current, digit.properties.isASCIIHexDigit, digits.utf8.count < 7 {
                digits.unicodeScalars.append(digit)
                advance()
            }
            if current == "}", let value = UInt32(digits, radix: 16), let scalar = Unicode.Scalar(value) {
                advance()
                return scalar
            }
        } else if let scalar = readJSONEscape() {
            return scalar
        }
        throw ConfigurationError(
            .syntax,
            at: start,
            expected: "a Unicode character such as \\u{e9}",
            found: "\\u{\(digits)".quotedForError
        )
    }

    /// The rest of JSON's `\u00e9`, or of a surrogate pair such as `\ud83d\ude00`.
    private mutating func readJSONEscape() -> Unicode.Scalar? {
        guard let first = readCodeUnit() else { return nil }
        guard UTF16.isLeadSurrogate(first) else { return Unicode.Scalar(first) }
        guard current == "\\", following == "u" else { return nil }
        advance()
        advance()
        guard let second = readCodeUnit() else { return nil }
        return String(validating: [first, second], as: UTF16.self)?.unicodeScalars.first
    }

    private mutating func readCodeUnit() -> UInt16? {
        var digits = ""
        while let digit = current, digit.properties.isASCIIHexDigit, digits.utf8.count < 4 {
            digits.unicodeScalars.append(digit)
            advance()
        }
        return digits.utf8.count == 4 ? UInt16(digits, radix: 16) : nil
    }

    /// `$NAME` or `${NAME}`.
    private mutating func readVariable() throws(ConfigurationError) -> String {
        let start = position
        advance()
        let isBraced = current == "{"
        if isBraced {
            advance()
        }
        var name = String.UnicodeScalarView()
        while let scalar = current, Lexer.isNamePart(scalar, first: name.isEmpty) {
            guard name.count < limits.keySize else { throw tooLong("a variable name", limit: limits.keySize, at: start) }
            name.append(scalar)
            advance()
        }
        let isClosed = isBraced ? current == "}" : current.map { Lexer.endsWord($0) || isAtFinalSemicolon } ?? true
        guard !name.isEmpty, isClosed else {
            throw ConfigurationError(
                .syntax,
                at: start,
                expected: "the name of an environment variable such as $PORT",
                found: "$\(String(name))\(current.map { $0 == "\n" ? "" : String($0) } ?? "")".quotedForError,
                hint: Lexer.variableHint
            )
        }
        if isBraced {
            advance()
        }
        return String(name)
    }

    private static func isNamePart(_ scalar: Unicode.Scalar, first: Bool) -> Bool {
        switch scalar {
        case "A"..."Z", "a"..."z", "_": return true
        case "0"..."9": return !first
        default: return false
        }
    }
}
