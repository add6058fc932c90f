/* SPDX-License-Identifier: Apache-2.0 */
/* completeness.h: keeps a node from showing a key as not set while its value is on the way.
 *
 * A node that has read a data directory sets the flag "restored" until every entry is in some lane.
 * A new member is not synced before that.
 *
 * A purge record does not say whether a value was deleted or replaced. So a node removes such a
 * value only when it can account for every write that the purging member knew, or when no member
 * can have the rest. */
#ifndef GB_ENGINE_SHARED_COMPLETENESS_H
#define GB_ENGINE_SHARED_COMPLETENESS_H

#include "engine/core/base.h"

typedef struct gb_completeness {
    bool is_restored;
    bool has_flag;           /* "restored" is in the lane */
    uint32_t obsolete_count; /* values that a purge names and that are still shown, at most */
    gb_time_us look_at;      /* for those */
    gb_time_us unsettled_at; /* the latest sign that writes may be on the way */
} gb_completeness;

/* Returns when to call it again if nothing changes before. */
gb_time_us gb_completeness_work(gb_engine *e, bool has_lanes);
/* Whether a member is suspect or dead, and may therefore have writes that this node lacks. */
bool gb_completeness_misses_member(const gb_engine *e);
/* Whether the first sync must wait for what live members have. */
bool gb_completeness_awaits_member(const gb_engine *e);

#endif
