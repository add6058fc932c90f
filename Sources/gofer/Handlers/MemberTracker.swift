// SPDX-License-Identifier: Apache-2.0
// Turns a node's events into Serf's five member events.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// Compares each member with its last known state, so that a snapshot after lost events also gives the right member events.
struct MemberTracker {
    typealias Change = (event: ScriptHandler.MemberEvent, member: Member)

    /// By the bytes of the name, because Swift considers some different names equal.
    private var known: [[UInt8]: Member] = [:]

    mutating func changes(for event: GossipEvent) -> [Change] {
        switch event {
        case .snapshot(let members):
            let names = Set(members.map { Array($0.name.utf8) })
            let gone = self.known.filter { !names.contains($0.key) }.values.sorted { $0.name < $1.name }
            return gone.flatMap { self.forget($0) } + members.compactMap { self.observe($0) }
        case .memberJoined(let member), .memberRestarted(let member), .memberUpdated(let member), .memberSuspected(let member),
            .memberAlive(let member), .memberDied(let member), .memberLeft(let member):
            return self.observe(member).map { [$0] } ?? []
        case .memberForgotten(let member):
            return self.forget(member)
        default:
            return []
        }
    }

    private mutating func observe(_ member: Member) -> Change? {
        let old = self.known.updateValue(member, forKey: Array(member.name.utf8))
        switch member.status {
        case .alive, .suspect:
            // This node's own generation can change without a restart.
            guard let old, old.status < .dead, old.generation == member.generation || member.isSelf else { return (.join, member) }
            return old.tags != member.tags || old.address != member.address ? (.update, member) : nil
        case .dead, .left:
            guard let old, old.status < member.status else { return nil }
            return (member.status == .dead ? .failed : .leave, member)
        }
    }

    private mutating func forget(_ member: Member) -> [Change] {
        guard let old = self.known.removeValue(forKey: Array(member.name.utf8)) else { return [] }
        let missedEnd: [Change] = old.status < .dead ? [(member.status == .left ? .leave : .failed, old)] : []
        return missedEnd + [(.reap, old)]
    }
}
