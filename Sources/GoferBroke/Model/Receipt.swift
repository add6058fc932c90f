// SPDX-License-Identifier: Apache-2.0
// Which members must confirm a write, and which did.

/// The members that must have a value. The writing node is never counted.
public struct Visibility: Sendable, Hashable {
    let filter: MemberFilter
    /// Nil: all members that the filter selects.
    let count: Int?

    package init(filter: MemberFilter, count: Int?) {
        self.filter = filter
        self.count = count
    }

    /// Every other member that is alive or suspect now, except those whose release is too old to confirm.
    public static let all = Visibility(filter: .live, count: nil)

    /// Any `count` other members. The count must not be negative.
    public static func atLeast(_ count: Int) -> Visibility {
        Visibility(filter: .live, count: count)
    }

    /// Every other member that the filter selects now, except those whose release is too old to confirm.
    public static func matching(_ filter: MemberFilter) -> Visibility {
        Visibility(filter: filter, count: nil)
    }
}

/// Which members confirmed a write or a user event.
///
/// ``Visibility/atLeast(_:)`` stops waiting once enough members have confirmed, so its receipt may not list the others.
public struct Receipt: Sendable, Hashable {
    /// The members that confirmed, sorted by name.
    public let confirmed: [String]
    /// The members whose release cannot confirm, sorted by name. They get values as usual, but no user events.
    public let tooOld: [String]
    /// The members that did not confirm, each with the cause, such as `timedOut` or `memberDied`. They may still have received it.
    public let missing: [String: GoferBrokeError.Code]
    /// Whether all required members confirmed.
    public let isComplete: Bool

    /// Says why the receipt is not complete, and names at most 20 members.
    func shortfall(of visibility: Visibility) -> String {
        let required = visibility.count ?? self.confirmed.count + self.missing.count
        var causes = self.missing.keys.sorted().map { "\($0) (\(self.missing[$0] ?? .timedOut))" }
        if visibility.count != nil { causes += self.tooOld.map { "\($0) (\(GoferBrokeError.Code.peerTooOld))" } }
        let summary = "the value was written, but only \(self.confirmed.count) of \(required) required members confirmed it"
        guard !causes.isEmpty else { return "\(summary); there are no other live members" }
        let rest = causes.count > 20 ? " and \(causes.count - 20) more" : ""
        return "\(summary); missing: \(causes.prefix(20).joined(separator: ", "))\(rest)"
    }
}
