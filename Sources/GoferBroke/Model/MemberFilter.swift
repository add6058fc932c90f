// SPDX-License-Identifier: Apache-2.0
// Selects members by status, name, tags and service.

/// Selects the members that meet all conditions: status, name, tags and service.
///
/// ```swift
/// let servers = node.members(matching: .tag("role", "api"))
/// ```
public struct MemberFilter: Sendable, Hashable {
    /// The statuses to select. Nil selects the members that are alive or suspect.
    public var statuses: Set<Member.Status>?
    /// The names to select. Nil selects every name, and an empty set selects no member.
    public var names: Set<String>?
    /// The tags that a member must have, each with exactly this value.
    public var tags: [String: String]
    /// The service of which a member must have a healthy instance. Nil selects members with or without services.
    public var service: String?

    /// Makes a filter. Without arguments it is ``live``.
    public init(statuses: Set<Member.Status>? = nil, names: Set<String>? = nil, tags: [String: String] = [:]) {
        self.statuses = statuses
        self.names = names
        self.tags = tags
    }

    /// The members that are alive or suspect.
    public static let live = MemberFilter()
    /// All known members, including those that died or left.
    public static let all = MemberFilter(statuses: Set(Member.Status.allCases))

    /// The live members that have this tag with this value.
    public static func tag(_ key: String, _ value: String) -> MemberFilter {
        MemberFilter(tags: [key: value])
    }

    /// The live members that have a healthy instance of this service. The name is compared in lower case.
    public static func service(_ name: String) -> MemberFilter {
        var filter = MemberFilter()
        filter.service = name
        return filter
    }

    /// Whether the filter selects this member. It knows only the instances in ``Member/services``;
    /// ``ClusterNode/members(matching:)`` asks the catalog.
    public func matches(_ member: Member) -> Bool {
        (self.statuses?.contains(member.status) ?? (member.status <= .suspect))
            && (self.names?.contains(member.name) ?? true)
            && self.tags.allSatisfy { member.tags[$0.key] == $0.value }
            && self.service.map { name in member.services.contains { $0.health == .healthy && $0.service == name.lowercased() } } ?? true
    }
}
