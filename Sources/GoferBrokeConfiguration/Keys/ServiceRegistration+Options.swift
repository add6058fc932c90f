// SPDX-License-Identifier: Apache-2.0
// The options of an instance, which have the same rules in an entry, a block and the flags of `gofer services add`.

extension ServiceRegistration {
    /// An option with its value as it was typed.
    package enum Option {
        case id(String)
        case tag(String)
        case metadata(key: String, value: String)
        case weight(String)

        /// Reads `KEY=VALUE`, and keeps the spaces in it.
        package init?(metadata pair: String) {
            guard let (key, value) = Self.split(pair) else { return nil }
            self = .metadata(key: key, value: value)
        }

        /// Reads a word of an entry, such as `tag=canary`.
        init?(word: String) {
            guard let (key, value) = Self.split(word) else { return nil }
            switch key.lowercased() {
            case "id": self = .id(value)
            case "tag": self = .tag(value)
            case "weight": self = .weight(value)
            case let lower where lower.hasPrefix("meta."): self = .metadata(key: String(key.dropFirst("meta.".count)), value: value)
            default: return nil
            }
        }

        private static func split(_ text: String) -> (key: String, value: String)? {
            let scalars = text.unicodeScalars
            return scalars.firstIndex(of: "=").map { (String(scalars[..<$0]), String(scalars[$0...].dropFirst())) }
        }

        /// How an entry writes it.
        var parts: (key: String, value: String) {
            switch self {
            case .id(let id): ("id", id)
            case .tag(let tag): ("tag", tag)
            case .metadata(let key, let value): ("meta.\(key)", value)
            case .weight(let weight): ("weight", weight)
            }
        }
    }

    /// The options that differ from their defaults.
    var options: [Option] {
        var options: [Option] = id == service ? [] : [.id(id)]
        options += tags.map(Option.tag)
        options += metadata.sorted { $0.key < $1.key }.map { Option.metadata(key: $0.key, value: $0.value) }
        if weight != 1 { options.append(.weight("\(weight)")) }
        return options
    }

    /// Refuses an option that the instance already has, unless it is a tag.
    package mutating func add(_ more: [Option]) throws(ConfigurationError) {
        var seen = Set(options.map { $0.parts.key })
        do throws(ValueProblem) {
            for option in more { try set(option, seen: &seen) }
        } catch {
            throw error.error(at: nil, key: "Services")
        }
    }

    /// `seen` has the keys of the earlier options.
    mutating func set(_ option: Option, seen: inout Set<String>) throws(ValueProblem) {
        let (key, value) = option.parts
        func refusal(_ expected: String, code: ConfigurationError.Code = .wrongType) -> ValueProblem {
            ValueProblem(code: code, expected: expected, found: "\(key)=\(value)".quotedForError)
        }
        guard key == "tag" || seen.insert(key).inserted else { throw refusal("each option once") }
        guard !(key + value).hasControlCharacters else { throw refusal("text without control characters", code: .outOfRange) }
        switch option {
        case .id(""), .tag(""): throw refusal("a value for the \(key)")
        case .id: id = value
        case .tag: tags.append(value)
        case .metadata(let name, _):
            guard !name.unicodeScalars.contains("=") else { throw refusal("a metadata key without =") }
            metadata[name] = value
        case .weight:
            guard let number = ServiceName.port(value) else { throw refusal("a weight from 1 to 65535") }
            weight = number
        }
    }
}
