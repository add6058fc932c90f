// SPDX-License-Identifier: Apache-2.0
// The value of the key Services. An entry is `NAME=[HOST:]PORT`, and then options such as `id=web-2`.

extension ServiceRegistration {
    /// `GB_INSTANCES_MAX`
    private static let countMax = 1_000

    /// Reads entries as the key `Services` does.
    package static func parse(_ entries: [String]) throws(ConfigurationError) -> [ServiceRegistration] {
        try NodeConfiguration().setting(key: "Services", to: ScriptHandler.joined(entries), isRunning: false).services.instances
    }

    /// The entry, without its checks.
    package var text: String {
        var options = (id == service ? [] : ["id=\(id)"]) + tags.map { "tag=\($0)" }
        options += metadata.sorted { $0.key < $1.key }.map { "meta.\($0.key)=\($0.value)" } + (weight == 1 ? [] : ["weight=\(weight)"])
        let place = address.map { Endpoint(host: $0, port: port).description } ?? "\(port)"
        return "\(service)=\(place)" + Self.text(ofOptions: options)
    }

    /// What follows the port in an entry.
    package static func text(ofOptions options: [String]) -> String {
        options.map { option in
            let scalars = option.unicodeScalars
            guard scalars.contains(where: { $0.properties.isWhitespace || ",;\"'".unicodeScalars.contains($0) }) else {
                return " " + option
            }
            return " \"" + scalars.map { $0 == "\"" ? "\"'\"'\"" : String($0) }.joined() + "\""
        }.joined()
    }

    /// Reads entries that are separated by commas, semicolons or line breaks, or a list in square brackets. The result is ordered by id.
    static func list(_ text: String) throws(ValueProblem) -> [ServiceRegistration] {
        var found: [String: ServiceRegistration] = [:]
        for element in try ServiceName.texts(in: text, example: "[\"web=8000\", \"api=9000\"]") {
            let entries = try split(element, keepsQuotes: true) { $0 == "," || $0 == ";" || $0 == "\n" }
            let filled = entries.filter { !$0.allSatisfy(\.isWhitespace) }
            for entry in filled.isEmpty ? [element] : filled {
                let new = try ServiceRegistration(entry: entry)
                guard let old = found.updateValue(new, forKey: new.id), old != new else { continue }
                throw ValueProblem(
                    code: .outOfRange,
                    expected: "one \(old.port == new.port ? "definition" : "port") for \(new.id)",
                    found: "\(old.text.quotedForError) and \(new.text.quotedForError)",
                    hint: "give each instance its own id, as in \"\(new.service)=\(new.port) id=\(new.id)-2\""
                )
            }
        }
        guard found.count <= countMax else {
            throw ValueProblem(code: .outOfRange, expected: "at most \(countMax) instances", found: "\(found.count)")
        }
        return found.values.sorted { $0.id < $1.id }
    }

    /// Quotes protect separators, as in a shell.
    private static func split(_ text: String, keepsQuotes: Bool, at isSeparator: (Unicode.Scalar) -> Bool) throws(ValueProblem) -> [String]
    {
        var parts = [""]
        var quote: Unicode.Scalar?
        for scalar in text.unicodeScalars {
            let isQuote = quote == nil ? scalar == "\"" || scalar == "'" : scalar == quote
            if isQuote { quote = quote == nil ? scalar : nil }
            if quote == nil, isSeparator(scalar) {
                parts.append("")
            } else if keepsQuotes || !isQuote {
                parts[parts.count - 1].unicodeScalars.append(scalar)
            }
        }
        guard quote == nil else { throw ValueProblem(code: .wrongType, expected: "a closing quote", found: text.quotedForError) }
        return parts.filter { !$0.isEmpty }
    }

    private init(entry: String) throws(ValueProblem) {
        let (name, value) = try ServiceName.entry(entry, form: "NAME=PORT, such as web=8000")
        if let problem = ServiceName.problem(with: name) { throw problem }
        let words = try Self.split(value, keepsQuotes: false) { $0.properties.isWhitespace }
        let place = words.first ?? ""
        let endpoint = place.contains(":") ? Endpoint(place) : nil
        guard let port = endpoint?.port ?? ServiceName.port(place) else {
            let hint = place.allSatisfy(\.isNumber) ? nil : "write PORT or HOST:PORT, with an IPv6 address in brackets"
            throw ValueProblem(code: .outOfRange, expected: "a port from 1 to 65535 for \(name)", found: place.quotedForError, hint: hint)
        }
        self.init(name, port: port, address: endpoint?.host)
        var seen: Set<String> = []
        for word in words.dropFirst() {
            func refusal(_ expected: String) -> ValueProblem {
                ValueProblem(code: .wrongType, expected: expected, found: word.quotedForError)
            }
            let key = String(word.unicodeScalars.prefix { $0 != "=" })
            let value = String(word.unicodeScalars.dropFirst(key.unicodeScalars.count + 1))
            guard key.lowercased() == "tag" || seen.insert(key).inserted else { throw refusal("each option once") }
            switch key.lowercased() {
            case "id" where !value.isEmpty: id = value
            case "tag" where !value.isEmpty: tags.append(value)
            case "weight":
                guard let number = ServiceName.port(value) else { throw refusal("a weight from 1 to 65535") }
                weight = number
            case let lower where lower.hasPrefix("meta.") && key != word: metadata[String(key.dropFirst("meta.".count))] = value
            default: throw refusal("id=ID, tag=TAG, meta.KEY=VALUE or weight=N after the port, or a comma before the next service")
            }
        }
    }

    /// The entry for a file's `ID { Service = …, Port = … }`.
    static func entry(_ id: String?, block: ConfigurationBlock) throws(ValueProblem) -> String {
        var (fields, options) = ([String: String](), [String]())
        for statement in block.statements {
            switch (statement.key.foldedName, statement.value.content) {
            case (let key, .scalar(let value)) where ["service", "id", "address", "port", "weight"].contains(key) && fields[key] == nil:
                fields[key] = TagText.trimmed(value.text)
            case ("tags", .array(let tags)) where tags.allSatisfy({ $0.text != nil }):
                options += tags.compactMap(\.text).map { "tag=\(TagText.trimmed($0))" }
            case ("metadata", .block(let pairs)) where pairs.statements.allSatisfy({ $0.value.text != nil && !$0.key.contains("=") }):
                options += pairs.statements.map { "meta.\($0.key)=\($0.value.text ?? "")" }
            default:
                let expected = "Service, Id, Address, Port, Weight, Tags = [ … ] or Metadata { \"KEY\" = VALUE }, each once"
                throw ValueProblem(
                    code: .wrongType,
                    expected: expected,
                    found: "\(statement.key.quotedForError) with \(statement.value.shown)"
                )
            }
        }
        guard let service = fields["service"] ?? id, let port = fields["port"].flatMap(ServiceName.port) else {
            throw ValueProblem(code: .wrongType, expected: "a name and a Port from 1 to 65535", found: "a block without them")
        }
        if let id = fields["id"] ?? id, id.lowercased() != service.lowercased() { options.append("id=\(id)") }
        if let weight = fields["weight"] { options.append("weight=\(weight)") }
        return Self(service, port: port, address: fields["address"].map { Endpoint.withoutBrackets($0) }).text + text(ofOptions: options)
    }
}
