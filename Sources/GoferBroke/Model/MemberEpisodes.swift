// SPDX-License-Identifier: Apache-2.0
// How often a member was gone and came back. The core counts it (csrc/monitor/inspect/episodes.h).

/// The episodes of one kind that a node has seen of a member in the last five minutes.
package struct MemberEpisodes: Codable, Sendable, Hashable {
    package struct Kind: RawRepresentable, Codable, Sendable, Hashable {
        package var rawValue: String

        package init(rawValue: String) {
            self.rawValue = rawValue
        }

        /// It ended without leaving, and a new process took its place.
        package static let crash = Self(rawValue: "crash")
        /// It was dead, or suspect for seconds, and the same process answered again.
        package static let absence = Self(rawValue: "absence")
    }

    package var member: String
    package var kind: Kind
    package var count: UInt32
    /// The time since the first of them ended.
    package var spanMilliseconds: UInt32

    package init(member: String, kind: Kind, count: UInt32, spanMilliseconds: UInt32) {
        self.member = member
        self.kind = kind
        self.count = count
        self.spanMilliseconds = spanMilliseconds
    }

    private enum CodingKeys: String, CodingKey {
        case member, kind, count
        case spanMilliseconds = "span_ms"
    }

    /// Such as "crashed and restarted 4 times in the last minute".
    var phrase: String {
        let event = self.kind == .crash ? "crashed and restarted" : "stopped answering and returned"
        let times = self.count == 1 ? "once" : "\(self.count) times"
        let minutes = self.spanMilliseconds / 60_000 + 1
        return "\(event) \(times) in the last \(minutes == 1 ? "minute" : "\(minutes) minutes")"
    }
}
