// SPDX-License-Identifier: Apache-2.0
// Addresses as people type them. The public initializer stays strict, because programs rely on its nil.

extension Endpoint {
    /// The port of a node, and of a seed, for which none is given.
    package static let defaultPort: UInt16 = 8_081

    /// Reads `HOST:PORT`, `tcp://HOST:PORT` or, if there is a default port, `HOST`. Surrounding spaces and quotes are ignored.
    package init?(typed: String, defaultPort: UInt16?) {
        var scalars = typed.unwrapped.unicodeScalars[...]
        if String(scalars.prefix(6)).lowercased() == "tcp://" {
            scalars = scalars.dropFirst(6).dropLast(scalars.last == "/" ? 1 : 0)
        }
        let text = String(scalars)
        if let endpoint = Endpoint(text) {
            self = endpoint
        } else if let defaultPort, Endpoint.isPlainHost(text) {
            self.init(host: Endpoint.withoutBrackets(text), port: defaultPort)
        } else {
            return nil
        }
    }

    /// An IPv6 address without its brackets. Any other text is returned unchanged.
    static func withoutBrackets(_ host: String) -> String {
        let scalars = host.unicodeScalars
        guard scalars.first == "[", scalars.last == "]", scalars.count(where: { $0 == ":" }) > 1 else { return host }
        return String(scalars.dropFirst().dropLast())
    }

    static let ipv4Form = "an IPv4 address of four numbers from 0 to 255 that others can dial"

    /// Whether the catalog refuses this spelling of an instance's address. Resolvers read 10.9.7 as 10.9.0.7.
    package static func isMistypedIPv4(_ host: String) -> Bool {
        switch IPv4Form.of(host) {
        case .other: return false
        case .clear(let standard): return standard == "0.0.0.0" && host != standard
        case .ambiguous, .irregular: return true
        }
    }

    /// Whether the text is certainly a host alone, and not a port alone or a mistyped `HOST:PORT`.
    private static func isPlainHost(_ text: String) -> Bool {
        let host = withoutBrackets(text)
        guard isHost(host) else { return false }
        if host != text { return true }
        let groups = host.split(separator: ":", omittingEmptySubsequences: false)
        if groups.count > 2 {
            // In ::1:8081 the last group could be a port. Directly after "::" it cannot.
            return groups[groups.count - 2].isEmpty && groups.last?.isEmpty == false && groups.joined().allSatisfy(\.isHexDigit)
        }
        if isNumeric(host) { return true }
        guard let lastLabel = host.split(separator: ".").last, !lastLabel.allSatisfy(\.isNumber) else { return false }
        return host.first != "-" && host.allSatisfy { $0.isLetter || $0.isNumber || "-._".contains($0) }
    }

    /// Reads addresses that are separated by commas or spaces. The list may be in brackets.
    static func list(_ typed: String, defaultPort: UInt16?) throws(ValueProblem) -> [Endpoint] {
        func parts(_ scalars: Substring.UnicodeScalarView) -> [String] {
            scalars.split { $0 == "," || $0.properties.isWhitespace }.map { String($0) }
        }
        let scalars = typed.unicodeScalars[...]
        var texts = parts(scalars)
        // An IPv6 address also begins with a bracket, so the plain reading comes first.
        if texts.contains(where: { Endpoint(typed: $0, defaultPort: Endpoint.defaultPort) == nil }) {
            let inner = typed.unwrapped.unicodeScalars[...]
            texts = parts(inner.first == "[" && inner.last == "]" ? inner.dropFirst().dropLast() : inner)
        }
        var endpoints: [Endpoint] = []
        for text in texts {
            guard let endpoint = Endpoint(typed: text, defaultPort: defaultPort) else {
                let sourceHint = SeedSource.begins(text.unicodeScalars[...]) ? "file= and exec= work only in a node's Seeds (--seed)" : nil
                throw ValueProblem(
                    code: .wrongType,
                    expected: "HOST:PORT with a port from 1 to 65535 (an IPv6 address in brackets)",
                    found: text.quotedForError,
                    hint: text.split(separator: "/").first?.last == ":" ? "write the address without a scheme, or with tcp://" : sourceHint
                )
            }
            try IPv4Form.check(endpoint.host)
            endpoints.append(endpoint)
        }
        return endpoints
    }
}
