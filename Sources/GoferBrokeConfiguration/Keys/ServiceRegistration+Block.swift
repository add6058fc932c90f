// SPDX-License-Identifier: Apache-2.0
// An instance as a block in a file: `ID { Service = …, Port = … }`.

extension ServiceRegistration {
    static let blockKeys = ["service", "id", "address", "port", "weight", "tags", "metadata"]

    /// `name` is the key of the block, which an element of a list lacks.
    init(name: String?, block: ConfigurationBlock) throws(ValueProblem) {
        self.init("", port: 0)
        var seen: Set<String> = []
        for statement in block.statements {
            do {
                try read(statement, seen: &seen)
            } catch {
                throw statement.placing(error, key: "Services")
            }
        }
        if !seen.contains("service") {
            guard let name else { throw ValueProblem(code: .wrongType, expected: "a Service", found: "a block without one") }
            service = try Self.serviceName(name)
        }
        guard seen.contains("port") else { throw ValueProblem(code: .wrongType, expected: "a Port", found: "a block without one") }
        if !seen.contains("id") { id = name ?? service }
        if id.lowercased() == service { id = service }
    }

    private static func serviceName(_ text: String) throws(ValueProblem) -> String {
        let name = TagText.trimmed(text)
        if let problem = ServiceName.problem(with: name) { throw problem }
        return name.lowercased()
    }

    private mutating func read(_ statement: ConfigurationBlock.Statement, seen: inout Set<String>) throws(ValueProblem) {
        let key = statement.key.foldedName
        guard Self.blockKeys.contains(key), !seen.contains(key) else {
            throw ValueProblem(
                code: .wrongType,
                expected: "Service, Id, Address, Port, Weight, Tags or Metadata, each once",
                found: statement.key.quotedForError,
                hint: key.hasPrefix("check") ? "put checks into a block Checks { … } beside Services" : nil
            )
        }
        switch key {
        case "tags": try readTags(statement.value, seen: &seen)
        case "metadata": try readMetadata(statement.value, seen: &seen)
        default:
            try readField(key, TagText.trimmed(try statement.scalarText()), seen: &seen)
            seen.insert(key)
        }
    }

    private mutating func readField(_ key: String, _ text: String, seen: inout Set<String>) throws(ValueProblem) {
        switch key {
        case "service": service = try Self.serviceName(text)
        case "address": address = try Self.address(text)
        case "id": try set(.id(text), seen: &seen)
        case "weight": try set(.weight(text), seen: &seen)
        default:
            guard let number = ServiceName.port(text) else {
                throw ValueProblem(code: .wrongType, expected: "a Port from 1 to 65535", found: text.quotedForError)
            }
            port = number
        }
    }

    private mutating func readTags(_ value: ConfigurationValue, seen: inout Set<String>) throws(ValueProblem) {
        guard case .array(let elements) = value.content, elements.allSatisfy({ $0.text != nil }) else {
            throw ValueProblem(code: .wrongType, expected: "Tags = [TAG, TAG]", found: value.shown)
        }
        for tag in elements.compactMap(\.text) { try set(.tag(TagText.trimmed(tag)), seen: &seen) }
    }

    private mutating func readMetadata(_ value: ConfigurationValue, seen: inout Set<String>) throws(ValueProblem) {
        guard case .block(let pairs) = value.content else {
            throw ValueProblem(code: .wrongType, expected: "Metadata { KEY = VALUE }", found: value.shown)
        }
        for pair in pairs.statements {
            try pair.refuseDots(unlessBefore: [], key: "Services")
            try set(.metadata(key: pair.key, value: try pair.scalarText()), seen: &seen)
        }
    }
}

extension ConfigurationBlock.Statement {
    /// Points the problem at this statement, unless it has a more exact place.
    func placing(_ problem: ValueProblem, key: String) -> ValueProblem {
        ValueProblem(placed: problem.placed ?? problem.error(at: position, key: key))
    }

    /// The language reads `a.b = 1` as `a { b = 1 }`. That is a mistake unless `b` is one of `innerKeys`.
    func refuseDots(unlessBefore innerKeys: [String], key setting: String) throws(ValueProblem) {
        let name = sequence(first: self) { $0.afterDot }.dropFirst().map(\.key).prefix { !innerKeys.contains($0.foldedName) }
        guard !name.isEmpty else { return }
        let dotted = ([key] + name).joined(separator: ".")
        let problem = ValueProblem(
            code: .wrongType,
            expected: "quotes around a name with dots",
            found: "\(dotted.quotedForError) without them"
        )
        throw placing(problem, key: setting)
    }

    /// The parser gives all parts of a dotted key one position.
    private var afterDot: Self? {
        guard case .block(let inner) = value.content, let first = inner.statements.first, first.position == position else { return nil }
        return first
    }

    fileprivate func scalarText() throws(ValueProblem) -> String {
        guard let text = value.text else {
            throw ValueProblem(code: .wrongType, expected: "one value for \(key.quotedForError)", found: value.shown)
        }
        return text
    }
}
