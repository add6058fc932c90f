// SPDX-License-Identifier: Apache-2.0
// Reads the TLS status that a member publishes.

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// The TLS status that a member has published. See ``GossipNode/memberSecurity``.
///
/// This is the member's own claim. Use it to follow a migration or a rotation, not to decide whom to trust. Texts are limited in
/// length and have no control characters, and malformed fields are left out.
public struct MemberSecurity: Sendable, Hashable {
    /// The member.
    public var member: Member
    /// Its mode. It is `off` if the member publishes nothing, as nodes without TLS do, and `unknown` if it is malformed.
    public var mode = SecurityOptions.Mode.off
    /// What the member requires of peers that use TLS.
    public var proof = SecurityStatus.Proof.unauthenticated
    /// Fingerprints of the shared keys or CAs that it trusts; at most 16.
    public var trustedIDs: [String] = []
    /// The fingerprint of the key that it dials with, or of the CA that issued its certificate.
    public var ownID: String?
    /// The issuer of its certificate; at most 255 characters.
    public var issuer: String?
    /// When its certificate becomes valid.
    public var notBefore: Date?
    /// When its certificate expires.
    public var notAfter: Date?

    /// Creates the status of a member that has published nothing.
    public init(member: Member) {
        self.member = member
    }

    /// Far more than a node publishes. A delta can have megabytes.
    private static let sizeMax = 4_096
    /// The end of the year 9999, which is the latest time that a certificate can hold.
    private static let secondsMax: Int64 = 253_402_300_799

    /// Reads the lines `NAME=VALUE` that security.h describes. Any bytes are safe.
    init(member: Member, published bytes: [UInt8]) {
        self.init(member: member)
        self.mode = .init(rawValue: "unknown")
        for line in bytes.prefix(Self.sizeMax).split(separator: UInt8(ascii: "\n")) {
            let parts = line.split(separator: UInt8(ascii: "="), maxSplits: 1).map { String(decoding: $0, as: UTF8.self) }
            guard parts.count == 2 else { continue }
            let value = parts[1]
            switch parts[0] {
            case "mode": self.mode = .init(rawValue: Self.word(value))
            case "proof": self.proof = .init(rawValue: Self.word(value))
            case "trusted": self.trustedIDs = Array(value.split(separator: ",").map(String.init).filter(Self.isID).prefix(16))
            case "own": self.ownID = Self.isID(value) ? value : nil
            case "issuer": self.issuer = Self.printable(value)
            case "not_before": self.notBefore = Self.date(value)
            case "not_after": self.notAfter = Self.date(value)
            default: break
            }
        }
    }

    private static func word(_ text: String) -> String {
        text.utf8.count <= 32 && text.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-_".utf8.contains) ? text : "unknown"
    }

    private static func isID(_ text: String) -> Bool {
        text.utf8.count == 8 && text.utf8.allSatisfy("0123456789abcdef".utf8.contains)
    }

    private static func printable(_ text: String) -> String {
        let hidden: [Unicode.GeneralCategory] = [.control, .format, .lineSeparator, .paragraphSeparator]
        let scalars = text.unicodeScalars.prefix(255).map { hidden.contains($0.properties.generalCategory) ? "\u{FFFD}" : $0 }
        return String(String.UnicodeScalarView(scalars))
    }

    private static func date(_ text: String) -> Date? {
        guard let seconds = Int64(text), (0...Self.secondsMax).contains(seconds) else { return nil }
        return Date(timeIntervalSince1970: Double(seconds))
    }
}
