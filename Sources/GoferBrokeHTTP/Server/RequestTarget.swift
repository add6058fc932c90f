// SPDX-License-Identifier: Apache-2.0
// The request target, by RFC 9112 section 3.2.

internal import NIOHTTP1

extension HTTPRequest {
    /// Turns an absolute target into a path. Its authority replaces the `Host` header, so that every later check sees it.
    mutating func resolveTarget() throws(HTTPResponse) {
        let target = self.head.uri.utf8
        guard target.first != UInt8(ascii: "/"), self.head.uri != "*" || self.head.method != .OPTIONS else { return }
        let scheme = ["http://", "https://"].first { self.head.uri.lowercased().utf8.starts(with: $0.utf8) }
        let rest = target.dropFirst(scheme?.utf8.count ?? target.count)
        let authority = String(decoding: rest.prefix { !"/?".utf8.contains($0) }, as: UTF8.self)
        guard !authority.isEmpty, !authority.hasPrefix(":"), Self.isAuthority(authority) else {
            throw HTTPResponse(.badRequest, code: "bad_request", "the request target must be a path, or an HTTP URL without a user name")
        }
        let path = rest.dropFirst(authority.utf8.count)
        self.head.uri = (path.first == UInt8(ascii: "/") ? "" : "/") + String(decoding: path, as: UTF8.self)
        self.head.headers.replaceOrAdd(name: "Host", value: authority)
    }

    /// Whether the text is `HOST` or `HOST:PORT`, in the characters of RFC 3986.
    private static func isAuthority(_ text: String) -> Bool {
        let isBracketed = text.hasPrefix("[")
        let host = isBracketed ? text.dropFirst().prefix { $0 != "]" } : text.prefix { $0 != ":" }
        let port = text.dropFirst(host.count + (isBracketed ? 2 : 0))
        return text.allSatisfy(\.isASCII) && (!isBracketed || text.contains("]"))
            && host.allSatisfy { $0.isLetter || $0.isNumber || "-._~%!$&'()*+,;=:".contains($0) }
            && (port.isEmpty || (port.hasPrefix(":") && port.dropFirst().allSatisfy(\.isNumber)))
    }
}
