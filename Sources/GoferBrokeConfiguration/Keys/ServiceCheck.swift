// SPDX-License-Identifier: Apache-2.0
// The value of the key Checks.

/// A health check of one service. Its text is `NAME=URL` or `NAME=exec:COMMAND`.
package struct ServiceCheck: Sendable, Hashable {
    package enum Target: Sendable, Hashable {
        /// `path` starts with a slash and includes the query. An IPv6 host has no brackets.
        case http(host: String, port: UInt16, path: String, usesTLS: Bool)
        case tcp(host: String, port: UInt16)
        /// The text for `/bin/sh -c`.
        case exec(String)
    }

    static let countMax = 64
    private static let forms = "http://HOST:PORT/PATH, https://HOST:PORT/PATH, tcp://HOST:PORT or exec:COMMAND"

    /// In lower case.
    package let service: String
    /// The check as it was written, with the name.
    package let text: String
    package let target: Target

    /// Reads the text of the key `Checks`: nothing, one check, or a list in square brackets.
    static func list(_ text: String) throws(ValueProblem) -> [ServiceCheck] {
        let texts = try ScriptHandler.texts(in: text, example: "[\"web=http://127.0.0.1:8000/health\", \"db=tcp://127.0.0.1:5432\"]")
        guard texts.count <= countMax else {
            throw ValueProblem(code: .outOfRange, expected: "at most \(countMax) checks", found: "\(texts.count)")
        }
        return try texts.map { text throws(ValueProblem) in
            let (name, value) = try ServiceName.entry(text, form: "NAME=CHECK, such as web=http://127.0.0.1:8000/health")
            return ServiceCheck(service: name, text: "\(name)=\(value)", target: try target(value))
        }
    }

    private static func target(_ text: String) throws(ValueProblem) -> Target {
        func refusal(_ expected: String, hint: String? = nil) -> ValueProblem {
            ValueProblem(code: .wrongType, expected: expected, found: text.quotedForError, hint: hint)
        }
        let scheme = String(text.unicodeScalars.prefix { $0 != ":" }).lowercased()
        var rest = text.unicodeScalars.drop { $0 != ":" }.dropFirst()
        if scheme == "exec" {
            guard !rest.allSatisfy(\.properties.isWhitespace) else { throw refusal("a command after exec:") }
            guard !rest.starts(with: "//".unicodeScalars) else { throw refusal("exec:COMMAND, without //") }
            guard !rest.contains(where: { $0.isForbidden || $0 == "\r" }) else { throw refusal("a command without control characters") }
            return .exec(String(rest))
        }
        guard ["http", "https", "tcp"].contains(scheme), rest.starts(with: "//".unicodeScalars) else { throw refusal(forms) }
        rest = rest.dropFirst(2).prefix { $0 != "#" }
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        guard !authority.contains("@") else {
            // The text is not shown, because it has a password.
            throw ValueProblem(code: .wrongType, expected: "a URL without user and password", found: "an @", hint: "use exec: with curl")
        }
        guard rest.allSatisfy({ (0x21...0x7E).contains($0.value) }) else {
            throw refusal("one URL of ASCII characters without spaces", hint: "write a space in a path as %20")
        }
        guard !String(rest).split(separator: ",").dropFirst().contains(where: { (try? list(String($0)))?.isEmpty == false }) else {
            throw refusal("one check", hint: "give several as a list in square brackets, or repeat --check")
        }
        let hasPort = authority.contains(":") && authority.last != "]"
        let defaultPort = ["http": ":80", "https": ":443"][scheme] ?? ":"
        guard let endpoint = Endpoint(String(authority) + (hasPort ? "" : defaultPort)) else {
            throw refusal("\(scheme)://HOST:PORT, with a port from 1 to 65535 and an IPv6 address in brackets")
        }
        let path = String(rest[authority.endIndex...])
        guard scheme != "tcp" else {
            guard path.isEmpty || path == "/" else { throw refusal("tcp://HOST:PORT without a path") }
            return .tcp(host: endpoint.host, port: endpoint.port)
        }
        return .http(host: endpoint.host, port: endpoint.port, path: path.hasPrefix("/") ? path : "/" + path, usesTLS: scheme == "https")
    }
}
