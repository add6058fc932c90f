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
    /// When the first CA certificate of its chain expires; nil if it does not publish this.
    public var caNotAfter: Date?
    /// Its revocation lists; nil if it has no certificate or does not publish them.
    public var revocations: SecurityStatus.Revocations?
    /// Whether the lists of this node revoke its certificate or one of its CAs. False if it does not publish its serial numbers.
    public var isRevoked = false
    /// Fingerprints of the public keys of the CAs that it trusts; at most 16.
    var trustedKeys: [String]?
    /// Whether it trusts more CAs than ``trustedKeys`` lists.
    var trustsMoreKeys = false
    /// Fingerprints of the public keys of the CAs in its own chain.
    var chainKeys: [String]?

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
        var lists = SecurityStatus.Revocations()
        var listCount: Int?
        for line in bytes.prefix(Self.sizeMax).split(separator: UInt8(ascii: "\n")) {
            let parts = line.split(separator: UInt8(ascii: "="), maxSplits: 1).map { String(decoding: $0, as: UTF8.self) }
            guard parts.count == 2 else { continue }
            let value = parts[1]
            switch parts[0] {
            case "mode": self.mode = .init(rawValue: Self.word(value))
            case "proof": self.proof = .init(rawValue: Self.word(value))
            case "trusted": self.trustedIDs = Self.ids(value)
            case "own": self.ownID = Self.isID(value) ? value : nil
            case "issuer": self.issuer = Self.printable(value)
            case "not_before": self.notBefore = Self.date(value)
            case "not_after": self.notAfter = Self.date(value)
            case "ca_not_after": self.caNotAfter = Self.date(value)
            case "trusted_keys": (self.trustedKeys, self.trustsMoreKeys) = (Self.ids(value), value.hasSuffix("..."))
            case "chain_keys": self.chainKeys = Self.ids(value)
            case "crl_count": listCount = UInt32(value).map { Int($0) }
            case "crl_next_update": lists.nextUpdate = Self.date(value)
            case "revoked_count": lists.revokedCount = Int(UInt32(value) ?? 0)
            case "revoked_id": lists.revokedID = Self.isID(value) ? value : nil
            default: break
            }
        }
        guard let listCount else { return }
        lists.listCount = listCount
        self.revocations = lists
    }

    private static func ids(_ text: String) -> [String] {
        Array(text.split(separator: ",").map(String.init).filter(Self.isID).prefix(16))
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
