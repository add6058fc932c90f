/* SPDX-License-Identifier: Apache-2.0 */
/* trace.c: tells the host when and from which neighbour a trace mark arrived. */
#include "engine/replication/trace.h"

#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"

void trace_note(gb_engine *e, const gb_participant *p, uint64_t before, const gb_link *source,
                bool is_pulled)
{
    const gb_record *mark = gb_map_get(p, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TRACE),
                                       gb_slice_from_str(GB_KEY_TRACE_MARK));
    if (mark == NULL || mark->version <= before || gb_record_is_tombstone(mark) ||
        gb_record_value(mark).len > GB_TRACE_MARK_SIZE_MAX) {
        return;
    }
    gb_event event = event_make(e, GB_EVENT_TRACE);
    event.name = gb_participant_name(p);
    event.generation = p->generation;
    event.text = gb_record_value(mark);
    event.flags = is_pulled ? GB_TRACE_IS_PULLED : 0;
    if (source != NULL && source->peer != NULL) {
        event.accuser = peer_name(e, source->peer);
    }
    effect_notify(e, &event);
}
