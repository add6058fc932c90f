/* SPDX-License-Identifier: Apache-2.0 */
/* completeness.h: keeps a node from showing a key as not set while its value is on the way.
 *
 * A node that has read a data directory sets the flag "restored" until every entry is in some lane.
 * A new member is not synced before that, unless it can ask that node for an inventory. */
#ifndef GB_ENGINE_SHARED_COMPLETENESS_H
#define GB_ENGINE_SHARED_COMPLETENESS_H

#include "engine/core/peer.h"

typedef struct gb_completeness {
    bool is_restored;
    bool has_flag; /* "restored" is in the lane */
} gb_completeness;

/* Returns when to call it again if nothing changes before. */
gb_time_us gb_completeness_work(gb_engine *e, bool has_lanes);
/* Whether the member has that flag, and sends this node no inventory. */
bool gb_completeness_is_restoring(const gb_engine *e, const gb_peer *peer);
/* Whether the first sync must wait for what live members have. */
bool gb_completeness_awaits_member(const gb_engine *e);

#endif
