// SPDX-License-Identifier: Apache-2.0
// The kinds of addresses, reachability and links.

/// From where a member can be dialled. Later releases may add values, so a `switch` needs a `default`.
public struct Reachability: RawRepresentable, Sendable, Hashable, CustomStringConvertible {
    /// The stable name, as it appears in JSON.
    public let rawValue: String

    /// Creates a value from its name, which this release need not know.
    public init(rawValue: String) {
        self.rawValue = rawValue
    }

    /// The stable name.
    public var description: String { self.rawValue }

    /// It advertises a global address.
    public static let `public` = Self(rawValue: "public")
    /// It advertises no global address.
    public static let `private` = Self(rawValue: "private")
    /// It has learned that other members cannot dial it, because of NAT or a firewall.
    public static let behindNAT = Self(rawValue: "nat")
}

/// How a link to a member was made. Later releases may add values, so a `switch` needs a `default`.
public struct LinkKind: RawRepresentable, Sendable, Hashable, CustomStringConvertible {
    /// The stable name, as it appears in JSON.
    public let rawValue: String

    /// Creates a value from its name, which this release need not know.
    public init(rawValue: String) {
        self.rawValue = rawValue
    }

    /// The stable name.
    public var description: String { self.rawValue }

    /// One side dialled the other.
    public static let direct = Self(rawValue: "direct")
    /// Both sides dialled at the same time to get through NAT.
    public static let punched = Self(rawValue: "punched")
    /// Another member forwards the link's data.
    public static let relayed = Self(rawValue: "relayed")
}

/// The range that an IP address is in. Later releases may add values, so a `switch` needs a `default`.
public struct AddressClass: RawRepresentable, Sendable, Hashable, CustomStringConvertible {
    /// The stable name, as it appears in JSON.
    public let rawValue: String

    /// Creates a value from its name, which this release need not know.
    public init(rawValue: String) {
        self.rawValue = rawValue
    }

    /// The stable name.
    public var description: String { self.rawValue }

    /// A name that did not resolve.
    public static let unknown = Self(rawValue: "unknown")
    /// 127.0.0.0/8 or ::1.
    public static let loopback = Self(rawValue: "loopback")
    /// 169.254.0.0/16 or fe80::/10.
    public static let linkLocal = Self(rawValue: "link_local")
    /// The ranges of RFC 1918 and RFC 4193.
    public static let `private` = Self(rawValue: "private")
    /// The range for carrier-grade NAT, 100.64.0.0/10.
    public static let shared = Self(rawValue: "shared")
    /// Any other address, including the ranges reserved for documentation.
    public static let global = Self(rawValue: "global")
    /// 0.0.0.0 or ::, which stand for all interfaces.
    public static let wildcard = Self(rawValue: "wildcard")
}
