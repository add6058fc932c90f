// SPDX-License-Identifier: Apache-2.0
// A range of IP addresses, written as in 10.0.0.0/8.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// An IPv4-mapped IPv6 address counts as its IPv4 address, because a connection to it goes there.
package struct IPNetwork: Sendable, Hashable {
    private let isIPv4: Bool
    /// The bits that its addresses begin with.
    private let prefix: [Bool]

    /// An address without a prefix length is a network of one address.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        var bytes = [UInt8](repeating: 0, count: text.contains(":") ? 16 : 4)
        let family = bytes.count == 4 ? AF_INET : AF_INET6
        // In a network, 127.1/16 would not mean 127.0.0.1/16.
        let address = parts[0].split(separator: ".").count == 4 ? IPv4Form.standardized(parts[0]) : parts[0]
        guard IPv4Form.of(parts[0]) != .ambiguous, inet_pton(family, address, &bytes) == 1,
            let length = parts.count == 1 ? bytes.count * 8 : Endpoint.port(parts[1]).map({ Int($0) }), length <= bytes.count * 8
        else { return nil }
        let isMapped = length >= 96 && bytes.starts(with: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF])
        isIPv4 = family == AF_INET || isMapped
        prefix = ((isMapped ? 96 : 0)..<length).map { (bit: Int) in bytes[bit / 8] << (bit % 8) >= 0x80 }
    }

    /// A network that is typed as the host of a listener, without its quotes and brackets. Nil if the text has no prefix length.
    static func listenHost(_ typed: String) throws(ValueProblem) -> String? {
        let text = Endpoint.withoutBrackets(typed.unwrapped)
        let address = String(text.prefix { $0 != "/" })
        guard address != text, IPv4Form.of(address) != .other || address.count(where: { $0 == ":" }) > 1 else { return nil }
        try IPv4Form.check(address)
        guard IPNetwork(text) != nil else {
            throw ValueProblem(code: .wrongType, expected: "a network such as 10.0.0.0/8 or fd00::/8", found: typed.quotedForError)
        }
        return text
    }

    package func contains(_ other: IPNetwork) -> Bool { isIPv4 == other.isIPv4 && other.prefix.starts(with: prefix) }
}
