// SPDX-License-Identifier: Apache-2.0
// Reads an engine as an application does: without expired values, and with a restarted member's former state until the new one is there.

internal import CGoferBroke

extension EngineHandle {
    /// All members, self included.
    package var shownMembers: [Member] {
        var members: [Member] = []
        var member = gb_member()
        while gb_engine_member_at(self.engine, UInt32(members.count), &member) {
            gb_engine_show_member(self.engine, &member)
            members.append(self.memberWithTags(member))
        }
        return members
    }

    package func shownMember(_ name: String) -> Member? {
        var member = gb_member()
        var name = name
        guard name.withUTF8({ gb_engine_member(self.engine, gb_slice($0), &member) }) else { return nil }
        gb_engine_show_member(self.engine, &member)
        return self.memberWithTags(member)
    }

    /// The values of a lane in version order; nil if the participant is unknown. `now` is the node's clock.
    package func shownDeltas(of participant: String, lane: DeltaLane, now: UInt64) -> [Delta]? {
        var views: [gb_delta] = []
        var generation: UInt64 = 0
        var name = participant
        let err = name.withUTF8 { name in
            withUnsafeMutablePointer(to: &views) { views in
                gb_engine_read_lane(
                    self.engine,
                    now,
                    gb_slice(name),
                    lane.rawValue,
                    { user, delta in
                        guard let delta else { return false }
                        user?.assumingMemoryBound(to: [gb_delta].self).pointee.append(delta.pointee)
                        return true
                    },
                    views,
                    &generation
                )
            }
        }
        return err == GB_OK ? views.map { Delta($0, participant: participant, generation: generation, lane: lane) } : nil
    }

    /// One value; nil if there is none. `now` is the node's clock.
    package func shownDelta(lane: DeltaLane, group: DeltaLabel, key: DeltaLabel, from participant: String, now: UInt64) -> Delta? {
        var view = gb_delta()
        var generation: UInt64 = 0
        let err = try? withSlice(participant.slice) { name throws(GoferBrokeError) in
            try withSlice(group.bytes) { group throws(GoferBrokeError) in
                try withSlice(key.bytes) { key throws(GoferBrokeError) in
                    gb_engine_read_value(self.engine, now, name, lane.rawValue, group, key, &view, &generation)
                }
            }
        }
        return err == GB_OK ? Delta(view, participant: participant, generation: generation, lane: lane) : nil
    }
}
