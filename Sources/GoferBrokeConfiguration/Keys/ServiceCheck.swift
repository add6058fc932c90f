// SPDX-License-Identifier: Apache-2.0
// The value of the key Checks.

/// A health check of one instance. Its text is `ID=`, options such as `interval=5s`, and a URL, `exec:COMMAND` or `ttl:TIME`.
package struct ServiceCheck: Sendable, Hashable {
    package enum Target: Codable, Sendable, Hashable {
        /// `path` starts with a slash and includes the query. An IPv6 host has no brackets.
        case http(host: String, port: UInt16, path: String, usesTLS: Bool)
        case tcp(host: String, port: UInt16)
        /// The text for `/bin/sh -c`.
        case exec(String)
        /// The application reports the results.
        case ttl(milliseconds: UInt32)

        package var kind: String {
            switch self {
            case .http(_, _, _, let usesTLS): usesTLS ? "https" : "http"
            case .tcp: "tcp"
            case .exec: "exec"
            case .ttl: "ttl"
            }
        }

        /// The port that it connects to.
        package var port: UInt16? {
            get {
                switch self {
                case .http(_, let port, _, _), .tcp(_, let port): port
                case .exec, .ttl: nil
                }
            }
            set {
                guard let port = newValue else { return }
                if case .http(let host, _, let path, let tls) = self { self = .http(host: host, port: port, path: path, usesTLS: tls) }
                if case .tcp(let host, _) = self { self = .tcp(host: host, port: port) }
            }
        }
    }

    package static let listHint = "give several as a list in square brackets, or repeat --check"
    static let countMax = 20_000
    private static let forms = "http://HOST:PORT/PATH, https://HOST:PORT/PATH, tcp://HOST:PORT, exec:COMMAND or ttl:TIME"

    /// The id of its instance, in lower case.
    package let service: String
    /// The check as it was written, with the name.
    package let text: String
    package let check: ServiceRegistration.Check

    package var target: Target { check.target }

    /// Reads a target alone, without options.
    package static func parse(target text: String) throws(ConfigurationError) -> Target {
        do { return try target(text) } catch { throw ConfigurationError(error.code, expected: error.expected, found: error.found) }
    }

    /// Reads the text of the key `Checks`: nothing, one check, or a list in square brackets.
    static func list(_ text: String) throws(ValueProblem) -> [ServiceCheck] {
        let texts = try ServiceName.texts(in: text, example: "[\"web=http://127.0.0.1:8000/health\", \"db=tcp://127.0.0.1:5432\"]")
        guard texts.count <= countMax else {
            throw ValueProblem(code: .outOfRange, expected: "at most \(countMax) checks", found: "\(texts.count)")
        }
        return try texts.enumerated().map { index, text throws(ValueProblem) in
            do throws(ValueProblem) {
                return try entry(text)
            } catch {
                var problem = error
                if let id = ServiceName.entry(text).flatMap({ quoted(word: $0.name) }) {
                    problem.expected += " in the check of \(id)"
                } else if texts.count > 1 {
                    problem.expected += " in check number \(index + 1)"
                }
                throw problem
            }
        }
    }

    private static func entry(_ text: String) throws(ValueProblem) -> ServiceCheck {
        // An id may have a colon, but an equals sign within a URL or a command does not end an id.
        guard let (id, value) = ServiceName.entry(text), !id.isEmpty, targetMark(in: id) == nil else {
            throw ValueProblem(
                code: .wrongType,
                expected: "NAME=CHECK, such as web=http://127.0.0.1:8000/health",
                found: "no NAME= at the start"
            )
        }
        return ServiceCheck(service: id.lowercased(), text: "\(id.lowercased())=\(value)", check: try .init(text: value))
    }

    /// The words after the first that look like the start of a check.
    private static func laterChecks(in text: String) -> [(name: String, isStatement: Bool)] {
        let separators = ",;\n\t ".unicodeScalars
        let scalars = text.unicodeScalars
        return scalars.indices.filter { scalars[$0] == "=" }.compactMap { index in
            let value = TagText.trimmed(String(scalars[index...].dropFirst().prefix(16))).lowercased()
            let starts = ["http://", "https://", "tcp://", "exec:", "ttl:"] + ServiceRegistration.Check.options.map { $0 + "=" }
            guard starts.contains(where: { value.hasPrefix($0) }) else { return nil }
            let before = scalars[..<index].suffix(256).reversed().drop { $0 == " " }
            let name = before.prefix { !separators.contains($0) }
            guard let previous = before.dropFirst(name.count).first(where: { $0 != " " && $0 != "\t" }) else { return nil }
            return (String(String.UnicodeScalarView(name.reversed())), previous == ";" || previous == "\n")
        }
    }

    /// Another instance's check that has become part of this command. It is certain if the shell would assign an unused variable.
    package func checkInCommand(ofOneOf ids: Set<String>) -> (id: String, isCertain: Bool)? {
        guard case .exec(let command) = target else { return nil }
        let uses = command.split(separator: "$").dropFirst().map { $0.drop { $0 == "{" } }
        let found = Self.laterChecks(in: command).first { name, _ in
            ids.contains(name.lowercased()) && !uses.contains { $0.hasPrefix(name) }
        }
        return found.map { ($0.name, $0.isStatement && ids.contains($0.name)) }
    }

    /// The start of the command's last word, such as `interval=`, if it looks like an option of the check.
    package var optionAfterCommand: String? {
        guard case .exec(let command) = target, let word = command.split(separator: " ").last else { return nil }
        return ServiceRegistration.Check.options.map { $0 + "=" }.first { word.hasPrefix($0) }
    }

    static func target(_ text: String) throws(ValueProblem) -> Target {
        func refusal(_ expected: String, hint: String? = nil) -> ValueProblem {
            ValueProblem(code: .wrongType, expected: expected, found: text.isEmpty ? "nothing" : hiddenText, hint: hint)
        }
        let scheme = String(text.unicodeScalars.prefix { $0 != ":" }).lowercased()
        var rest = text.unicodeScalars.drop { $0 != ":" }.dropFirst()
        if scheme == "exec" {
            guard !rest.allSatisfy(\.properties.isWhitespace) else { throw refusal("a command after exec:") }
            guard !rest.starts(with: "//".unicodeScalars) else { throw refusal("exec:COMMAND, without //") }
            guard !rest.contains(where: { $0.isForbidden || $0 == "\r" }) else { throw refusal("a command without control characters") }
            return .exec(String(rest))
        }
        // A semicolon can also separate the parameters of a query, as in ?a=1;next=http://x/.
        let head = text.prefix { $0 != "?" }
        let scanned = String(head) + String(text[head.endIndex...].map { $0 == ";" ? "&" : $0 })
        guard !laterChecks(in: scanned).contains(where: { ServiceName.problem(with: $0.name) == nil }) else {
            throw ValueProblem(code: .wrongType, expected: "one check", found: "several", hint: listHint)
        }
        if scheme == "ttl" {
            return .ttl(milliseconds: try ServiceRegistration.Check.milliseconds(String(rest), ServiceRegistration.Check.timesToLive))
        }
        guard ["http", "https", "tcp"].contains(scheme), rest.starts(with: "//".unicodeScalars) else { throw refusal(forms) }
        rest = rest.dropFirst(2).prefix { $0 != "#" }
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        guard !authority.contains("@") else {
            throw ValueProblem(code: .wrongType, expected: "a URL without user and password", found: "an @", hint: "use exec: with curl")
        }
        guard rest.allSatisfy({ (0x21...0x7E).contains($0.value) }) else {
            throw refusal("one URL of ASCII characters without spaces", hint: "write a space in a path as %20")
        }
        let hasPort = authority.contains(":") && authority.last != "]"
        let defaultPort = ["http": ":80", "https": ":443"][scheme] ?? ":"
        guard let endpoint = Endpoint(String(authority) + (hasPort ? "" : defaultPort)) else {
            throw refusal("\(scheme)://HOST:PORT, with a port from 1 to 65535 and an IPv6 address in brackets")
        }
        guard IPv4Form.of(endpoint.host) != .ambiguous else {
            throw refusal("an IPv4 address without leading zeros, which can mean an octal number")
        }
        // People write 0 and 127.1 on purpose, and these stay on the machine.
        if Endpoint.isMistypedIPv4(endpoint.host), endpoint.host != "0", !endpoint.host.hasPrefix("127.") {
            throw refusal(Endpoint.ipv4Form)
        }
        let path = String(rest[authority.endIndex...])
        guard scheme != "tcp" else {
            guard path.isEmpty || path == "/" else { throw refusal("tcp://HOST:PORT without a path") }
            return .tcp(host: endpoint.host, port: endpoint.port)
        }
        return .http(host: endpoint.host, port: endpoint.port, path: path.hasPrefix("/") ? path : "/" + path, usesTLS: scheme == "https")
    }
}
