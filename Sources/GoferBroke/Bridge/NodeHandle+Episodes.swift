// SPDX-License-Identifier: Apache-2.0
// Reads the core's history of a member.

internal import CGoferBroke

extension NodeHandle {
    /// Only the kinds that have occurred. Empty if the node has stopped.
    func episodes(of member: String) -> [MemberEpisodes] {
        let name = Array(member.utf8)
        let history = self.withCore { node in
            name.withUnsafeBufferPointer { gb_bridge_read_history(node, gb_slice(base: $0.baseAddress, len: $0.count)) }
        }
        guard let history else { return [] }
        let kinds: [(MemberEpisodes.Kind, gb_bridge_episodes)] = [(.crash, history.crashes), (.absence, history.absences)]
        return kinds.filter { $0.1.count > 0 }.map { kind, episodes in
            MemberEpisodes(member: member, kind: kind, count: episodes.count, spanMilliseconds: episodes.span_ms)
        }
    }
}
