// SPDX-License-Identifier: Apache-2.0
// The seeds `file=PATH` and `exec=COMMAND`, and how they are written in a list.

/// A file or a command that lists the addresses of seeds. docs/reference/CONFIGURATION.md describes the format and the timing.
public struct SeedSource: Sendable, Hashable, CustomStringConvertible {
    /// The most sources that a node can have.
    public static let countMax = 8

    package let isCommand: Bool
    /// The path or the command line.
    package let text: String

    /// A file that is read again every second. A relative path starts at the working directory.
    public static func file(_ path: String) -> Self { Self(isCommand: false, text: path) }

    /// A command that prints addresses. It is split into words at spaces outside quotes, and runs without a shell.
    public static func exec(_ command: String) -> Self { Self(isCommand: true, text: command) }

    /// `file=PATH` or `exec=COMMAND`.
    public var description: String { (isCommand ? "exec=" : "file=") + text }

    /// The program and its arguments; nil if a quote is not closed. Outside single quotes, a backslash escapes `"`, `'`, `\` or a space.
    package var words: [String]? {
        var words: [String] = []
        var word: String?
        var quote: Unicode.Scalar?
        var rest = text.unicodeScalars[...]
        while let scalar = rest.popFirst() {
            if scalar == "\\", quote != "'", let next = rest.first, (quote == nil ? "\"'\\ " : "\"\\").unicodeScalars.contains(next) {
                word = (word ?? "") + String(rest.removeFirst())
            } else if scalar == quote {
                quote = nil
            } else if quote == nil, scalar == "\"" || scalar == "'" {
                (quote, word) = (scalar, word ?? "")
            } else if quote == nil, scalar.properties.isWhitespace {
                if let word { words.append(word) }
                word = nil
            } else {
                word = (word ?? "") + String(scalar)
            }
        }
        if let word { words.append(word) }
        return quote == nil ? words : nil
    }
}

extension SeedSource {
    /// Joins texts that are each a list of seeds, so that a command does not swallow the texts after it.
    package static func joined(_ lists: [String]) -> String {
        lists.map { list in
            guard let (addresses, sources) = try? split(list), !sources.isEmpty else { return list }
            return (addresses + sources.map(\.listText)).joined(separator: ",")
        }.joined(separator: ",")
    }

    /// Whether the text begins like a source.
    static func begins(_ text: Substring.UnicodeScalarView) -> Bool {
        ["file=", "exec="].contains(String(text.prefix(5)).lowercased())
    }

    /// The source in quotes, which ``split(_:)`` reads back at any place in a list.
    var listText: String {
        "\"" + description.unicodeScalars.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : String($0) }.joined() + "\""
    }

    /// Separates the sources in a list from its other words. Without quotes, a path ends at a comma and a command at the end of the text.
    static func split(_ list: String) throws(ValueProblem) -> (addresses: [String], sources: [SeedSource]) {
        func isSeparator(_ scalar: Unicode.Scalar) -> Bool { scalar == "," || scalar.properties.isWhitespace }
        var addresses: [String] = []
        var sources: [SeedSource] = []
        var rest = list.unicodeScalars[...].drop(while: isSeparator)
        while let first = rest.first {
            if first == "\"" || first == "'", begins(rest.dropFirst()) {
                sources.append(try SeedSource(item: try takeQuoted(from: &rest)))
            } else if begins(rest) {
                let item = first == "e" || first == "E" ? rest : rest.prefix { $0 != "," }
                sources.append(try SeedSource(item: String(item)))
                rest = rest[item.endIndex...]
            } else {
                let word = rest.prefix { !isSeparator($0) }
                addresses.append(String(word))
                rest = rest[word.endIndex...]
            }
            rest = rest.drop(while: isSeparator)
        }
        return (addresses, sources)
    }

    private static func takeQuoted(from rest: inout Substring.UnicodeScalarView) throws(ValueProblem) -> String {
        let quote = rest.popFirst()
        var item = ""
        while let scalar = rest.popFirst() {
            if scalar == quote { return item }
            let isEscape = scalar == "\\" && (rest.first == quote || rest.first == "\\")
            item.unicodeScalars.append(isEscape ? rest.removeFirst() : scalar)
        }
        throw ValueProblem(code: .wrongType, expected: "a closing quote", found: item.quotedForError)
    }

    private init(item: String) throws(ValueProblem) {
        let isCommand = item.lowercased().hasPrefix("e")
        let scalars = item.unicodeScalars.dropFirst(5).drop { $0.properties.isWhitespace }
        let text = String(scalars.dropLast(scalars.reversed().prefix { $0.properties.isWhitespace }.count))
        self.init(isCommand: isCommand, text: isCommand ? text : text.unwrapped)
        let expected = isCommand ? "a command after exec=" : "a path after file="
        guard !self.text.isEmpty, !text.hasControlCharacters else {
            throw ValueProblem(code: .wrongType, expected: expected + ", on one line", found: item.quotedForError)
        }
        guard !isCommand || words?.first?.isEmpty == false else {
            throw ValueProblem(code: .wrongType, expected: expected + ", with every quote closed", found: item.quotedForError)
        }
    }
}

extension SettingValue {
    /// The value of the key `Seeds`, which has one form for each content.
    init(seeds: [Endpoint], sources: [SeedSource]) {
        self = sources.isEmpty ? .endpoints(seeds) : .seeds(seeds, sources)
    }
}

extension ConfigurationKey {
    /// Only the node's own document may name files and commands.
    var takesSeedSources: Bool { document == .node && path == "Seeds" }

    /// Reads a list that may contain sources, without checking its length.
    func seeds(in text: String) throws(ValueProblem) -> (addresses: [Endpoint], sources: [SeedSource]) {
        guard takesSeedSources else { return (try Endpoint.list(text, defaultPort: defaultPort), []) }
        let (addresses, sources) = try SeedSource.split(text)
        return (try Endpoint.list(sources.isEmpty ? text : addresses.joined(separator: ","), defaultPort: defaultPort), sources)
    }

    /// Checks the lengths of a list.
    func checked(_ addresses: [Endpoint], _ sources: [SeedSource]) throws(ValueProblem) -> SettingValue {
        _ = try type.checked(addresses)
        guard sources.count <= SeedSource.countMax else {
            throw ValueProblem(code: .outOfRange, expected: "at most \(SeedSource.countMax) files and commands", found: "\(sources.count)")
        }
        return SettingValue(seeds: addresses, sources: sources)
    }
}
