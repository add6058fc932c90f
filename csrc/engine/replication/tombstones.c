/* SPDX-License-Identifier: Apache-2.0 */
/* tombstones.c: purging expired tombstones. */
#include "engine/replication/tombstones.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/replication/send_queue.h"
#include "platform/list.h"
#include "state/map.h"

/* After the latest chunk, a receiver gets this time to reconnect, or to fetch what it has missed.
 */
#define HOLD_AFTER_CHUNK (30 * ENGINE_S)
/* A receiver that never finishes keeps the tombstones for this time, or for the grace period. */
#define HOLD_MAX (3600 * ENGINE_S)
#define PURGE_BATCH 10000u

void gb_tombstones_note_reset(gb_engine *e)
{
    e->tombstones.reset_sent_at = e->now;
    if (e->tombstones.floors_held_since == GB_NO_TIME) {
        e->tombstones.floors_held_since = e->now;
        gb_map_hold_floors(e->map, true);
    }
}

static bool is_reset_making_progress(const gb_engine *e)
{
    uint64_t pause = e->now - e->tombstones.reset_sent_at;
    if (pause < HOLD_AFTER_CHUNK) {
        return true;
    }
    if (pause >= e->settings.tombstone_grace_us) {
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
    uint32_t count_max = PURGE_BATCH;
    if (e->tombstones.floors_held_since != GB_NO_TIME && is_reset_making_progress(e)) {
        uint64_t held = e->now - e->tombstones.floors_held_since;
        if (held < HOLD_MAX || held < e->settings.tombstone_grace_us) {
            e->tombstones.purge_at = GB_NO_TIME; /* the next round looks again */
            return;
        }
        count_max = UINT32_MAX; /* the reset starts again, and would hold the rest once more */
    }
    e->tombstones.floors_held_since = GB_NO_TIME;
    gb_map_hold_floors(e->map, false);
    gb_time_us next = gb_map_purge(e->map, e->now, count_max);
    e->tombstones.purge_at =
        next <= e->now ? e->now + ENGINE_MS : GB_NO_TIME; /* the next round looks again */
}
