// SPDX-License-Identifier: Apache-2.0
// The values, services and topics that a limited client may use. docs/operate/CLIENT-ACCESS.md describes the rules.

/// A list of rules. What no rule allows is denied.
package struct ClientScope: Sendable, Hashable {
    /// What a rule allows.
    package enum Right: String, Sendable, CaseIterable {
        case readValue = "read:value:"
        case writeValue = "write:value:"
        case readService = "read:service:"
        case writeService = "write:service:"
        case callTopic = "call:topic:"
        case serveTopic = "serve:topic:"

        fileprivate var isAboutValues: Bool { self == .readValue || self == .writeValue }
        fileprivate var isAboutServices: Bool { self == .readService || self == .writeService }

        /// The right to write includes the right to read, because the answer to a write reveals the previous state.
        fileprivate func includes(_ other: Right) -> Bool {
            self == other || (self, other) == (.writeValue, .readValue) || (self, other) == (.writeService, .readService)
        }
    }

    /// One name, or all names that begin with the same bytes.
    package struct Names: Sendable, Hashable {
        /// Every name.
        package static let all = Names([], isPrefix: true)

        let bytes: [UInt8]
        let isPrefix: Bool

        /// Takes the bytes literally, also a `*`.
        package init(_ bytes: [UInt8], isPrefix: Bool = false) {
            (self.bytes, self.isPrefix) = (bytes, isPrefix)
        }

        fileprivate init(pattern: Substring) {
            let isPrefix = pattern.hasSuffix("*")
            self.init(Array(pattern.utf8.dropLast(isPrefix ? 1 : 0)), isPrefix: isPrefix)
        }

        var pattern: String { String(decoding: self.bytes, as: UTF8.self) + (self.isPrefix ? "*" : "") }

        fileprivate func contains(_ other: Names) -> Bool { self.isPrefix ? other.bytes.starts(with: self.bytes) : self == other }
        fileprivate func overlaps(_ other: Names) -> Bool { self.contains(other) || other.contains(self) }
    }

    /// A right to some groups, services or topics. It describes both what a token has and what a request needs.
    package struct Rule: Sendable, Hashable {
        let right: Right
        let names: Names
        let keys: Names

        /// `keys` applies only to values.
        package init(_ right: Right, _ names: Names, keys: Names = .all) {
            (self.right, self.keys) = (right, keys)
            let folded = { (byte: UInt8) in byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte }
            self.names = right.isAboutServices ? Names(names.bytes.map(folded), isPrefix: names.isPrefix) : names
        }

        /// As in the token file.
        var text: String { self.right.rawValue + self.names.pattern + (self.keys == .all ? "" : "/" + self.keys.pattern) }
        var isReserved: Bool { self.reserved.contains { $0.contains(self.names) } }
        fileprivate var reserved: [Names] { self.right.isAboutServices ? [] : ClientScope.reserved }
    }

    /// Every value, service and topic of applications.
    static let everything = ClientScope(Right.allCases.map { $0.rawValue + "*" }.joined(separator: " "))

    /// The node's own groups and topics, which lead to drains, files, inspection, and the stored form of instances and shared values.
    /// A handler of the topic `*` would get the calls to those as well.
    private static let reserved =
        ["gofer.*", "gofer/*", "shared/*", "kit.files*"].map { Names(pattern: $0) } + [Names([UInt8(ascii: "*")])]

    private let rules: [Rule]

    /// Reads rules that the core has checked.
    package init(_ text: String) {
        self.rules = text.split(separator: " ").compactMap { word -> Rule? in
            guard let right = Right.allCases.first(where: { word.hasPrefix($0.rawValue) }) else { return nil }
            let name = word.dropFirst(right.rawValue.count)
            // The Consul API stores the service `Cart.API` as `cart-api`. No service has a dot in its name.
            if right.isAboutServices { return Rule(right, Names(pattern: Substring(name.map { $0 == "." ? "-" : $0 }))) }
            guard right.isAboutValues, let slash = name.firstIndex(of: "/") else { return Rule(right, Names(pattern: name)) }
            return Rule(right, Names(pattern: name[..<slash]), keys: Names(pattern: name[slash...].dropFirst()))
        }
    }

    /// Whether any rule allows more than reading.
    var mayWrite: Bool { self.rules.contains { $0.right != .readValue && $0.right != .readService } }

    func allows(allOf need: Rule) -> Bool {
        !need.reserved.contains { $0.overlaps(need.names) }
            && self.rules.contains { $0.right.includes(need.right) && $0.names.contains(need.names) && $0.keys.contains(need.keys) }
    }

    func allows(someOf need: Rule) -> Bool {
        !need.isReserved
            && self.rules.contains { $0.right.includes(need.right) && $0.names.overlaps(need.names) && $0.keys.overlaps(need.keys) }
    }
}
