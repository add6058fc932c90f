// SPDX-License-Identifier: Apache-2.0
// The rule for IPv4 addresses that users give. csrc/platform/ipv4.c has the same rule, and Tests/Vectors/ipv4.txt the cases for both.

/// How a host reads as an IPv4 address.
package enum IPv4Form: Sendable, Hashable {
    /// A host name or an IPv6 address.
    case other
    /// An address with only one possible meaning. That includes nonstandard spellings such as 10.9.001.005 and 127.1.
    case clear(standard: String)
    /// Resolvers read 10.9.0.010 as 10.9.0.8.
    case ambiguous
    /// Other numbers and dots, such as 10.9.7.
    case irregular

    package static let ambiguityHint = "a leading zero can mean an octal number; remove the leading zeros"

    package static func of(_ host: String) -> IPv4Form {
        let parts: [Substring] = host.lowercased().split(separator: ".", omittingEmptySubsequences: false)
        guard !host.isEmpty, parts.allSatisfy({ isNumber($0) }) else { return .other }
        guard !parts.contains(where: { isAmbiguous($0) }) else { return .ambiguous }
        var octets: [UInt8] = parts.compactMap { octet($0) }
        guard octets.count == parts.count, (2...4).contains(octets.count) else { return .irregular }
        guard octets.count == 4 || octets[0] == 127 else { return .irregular }
        while octets.count < 4 { octets.insert(0, at: octets.count - 1) }
        return .clear(standard: octets.map { String($0) }.joined(separator: "."))
    }

    /// The standard spelling of a clear address, which the catalog lists. Any other host is returned unchanged.
    package static func standardized(_ host: String) -> String {
        guard case .clear(let standard) = IPv4Form.of(host) else { return host }
        return standard
    }

    /// Accepts every host but an ambiguous address.
    static func check(_ host: String) throws(ValueProblem) {
        guard IPv4Form.of(host) == .ambiguous else { return }
        throw ValueProblem(code: .outOfRange, expected: "an unambiguous IPv4 address", found: host.quotedForError, hint: ambiguityHint)
    }

    private static func isNumber(_ part: Substring) -> Bool {
        // Longer text can be a name, such as the id of a container.
        guard part.count <= String(UInt32.max).count, part.allSatisfy(\.isASCII) else { return false }
        return part.hasPrefix("0x") ? part.dropFirst(2).allSatisfy(\.isHexDigit) : part.allSatisfy(\.isNumber)
    }

    private static func isAmbiguous(_ number: Substring) -> Bool {
        number.hasPrefix("0") && UInt64(number, radix: 8) != UInt64(number, radix: 10)
    }

    private static func octet(_ number: Substring) -> UInt8? {
        number.hasPrefix("0x") ? UInt8(number.dropFirst(2), radix: 16) : UInt8(number, radix: 10)
    }
}
