// SPDX-License-Identifier: Apache-2.0
// Finds where a text stops being JSON, because JSONDecoder has no API for that.

/// Each function consumes one element of RFC 8259's grammar, or returns false and stops at the error.
struct JSONSyntax {
    /// Deeper than any message, and shallow enough for a small stack.
    private static let depthMax = 64
    private static let digits = "0123456789"

    private var rest: ArraySlice<UInt8>

    /// Counts from 1, and columns in code points. Nil if the syntax is right.
    static func firstError(in bytes: [UInt8]) -> (line: Int, column: Int)? {
        var syntax = JSONSyntax(rest: bytes[...])
        if syntax.value(depth: 0), syntax.rest.isEmpty { return nil }
        let before = bytes.dropLast(syntax.rest.count)
        let lastLine = before.reversed().prefix { $0 != UInt8(ascii: "\n") }
        return (before.count { $0 == UInt8(ascii: "\n") } + 1, lastLine.count { !UTF8.isContinuation($0) } + 1)
    }

    /// With the spaces around it.
    private mutating func value(depth: Int) -> Bool {
        self.skipSpaces()
        guard depth <= Self.depthMax, self.bareValue(depth: depth) else { return false }
        self.skipSpaces()
        return true
    }

    private mutating func bareValue(depth: Int) -> Bool {
        if self.take("{") { return self.elements(until: "}") { $0.key() && $0.value(depth: depth + 1) } }
        if self.take("[") { return self.elements(until: "]") { $0.value(depth: depth + 1) } }
        if self.take("\"") { return self.restOfString() }
        return self.take("true") || self.take("false") || self.take("null") || self.number()
    }

    private mutating func elements(until end: String, _ element: (inout JSONSyntax) -> Bool) -> Bool {
        self.skipSpaces()
        if self.take(end) { return true }
        repeat {
            guard element(&self) else { return false }
        } while self.take(",")
        return self.take(end)
    }

    private mutating func key() -> Bool {
        self.skipSpaces()
        guard self.take("\""), self.restOfString() else { return false }
        self.skipSpaces()
        return self.take(":")
    }

    private mutating func restOfString() -> Bool {
        while true {
            self.rest = self.rest.drop { $0 >= 0x20 && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }
            guard self.take("\\") else { return self.take("\"") }
            let isEscape =
                self.take("u") ? self.skip(Self.digits + "abcdefABCDEF", atMost: 4) == 4 : self.skip("\"\\/bfnrt", atMost: 1) == 1
            guard isEscape else { return false }
        }
    }

    private mutating func number() -> Bool {
        self.skip("-", atMost: 1)
        guard self.take("0") || self.skip(Self.digits) > 0 else { return false }
        if self.take("."), self.skip(Self.digits) == 0 { return false }
        guard self.take("e") || self.take("E") else { return true }
        self.skip("+-", atMost: 1)
        return self.skip(Self.digits) > 0
    }

    private mutating func take(_ text: String) -> Bool {
        guard self.rest.starts(with: text.utf8) else { return false }
        self.rest = self.rest.dropFirst(text.utf8.count)
        return true
    }

    private mutating func skipSpaces() {
        self.skip(" \t\r\n")
    }

    /// Returns the number of skipped bytes.
    @discardableResult
    private mutating func skip(_ characters: String, atMost limit: Int? = nil) -> Int {
        let count = self.rest.prefix(limit ?? self.rest.count).prefix { characters.utf8.contains($0) }.count
        self.rest = self.rest.dropFirst(count)
        return count
    }
}
