/* SPDX-License-Identifier: Apache-2.0 */
/* tombstones.c: purging expired tombstones. */
#include "engine/replication/tombstones.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/replication/send_queue.h"
#include "platform/list.h"
#include "state/map.h"

/* Is somebody still being sent a reset? One who reads slowly, or not at all, may keep deletions for
 * twice their time, and no longer. */
static bool floors_are_held(const gb_engine *e)
{
    if (e->tombstones.floors_held_since == GB_NO_TIME ||
        e->now - e->tombstones.floors_held_since >= e->settings.tombstone_grace_us) {
        return false;
    }
    GB_LIST_EACH(node, &e->table.links)
    {
        if (feed_is_resetting(link_of(node))) {
            return true;
        }
    }
    return false;
}

void engine_purge(gb_engine *e)
{
    if (floors_are_held(e)) {
        e->tombstones.purge_at = GB_NO_TIME; /* the next round looks again */
        return;
    }
    e->tombstones.floors_held_since = GB_NO_TIME;
    gb_map_hold_floors(e->map, false);
    gb_time_us next = gb_map_purge(e->map, e->now, 10000);
    e->tombstones.purge_at =
        next <= e->now ? e->now + ENGINE_MS : GB_NO_TIME; /* the next round looks again */
}
