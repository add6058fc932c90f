/* SPDX-License-Identifier: Apache-2.0 */
/* tombstones.c: purging expired tombstones. */
#include "engine/replication/tombstones.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/replication/send_queue.h"
#include "platform/alloc.h"
#include "platform/hash.h"
#include "platform/list.h"
#include "state/map.h"

/* After the latest chunk, a receiver gets this time to reconnect, or to fetch what it has missed.
 */
#define HOLD_AFTER_CHUNK (30 * ENGINE_S)
/* A receiver that never finishes keeps the tombstones for this time, or for the grace period. */
#define HOLD_MAX (3600 * ENGINE_S)
#define PURGE_BATCH 10000u
#define PURGED_KEYS_MAX 4096u

typedef struct purged_key {
    uint64_t hash;
    uint64_t version;
} purged_key;

/* A ring of own deletions that may have to beat the values of another timeline. */
typedef struct gb_purged_keys {
    uint64_t added_count;
    purged_key keys[PURGED_KEYS_MAX];
} gb_purged_keys;

/* The generation is the seed, so the keys of an earlier one match nothing. */
static uint64_t purged_key_hash(const gb_engine *e, gb_slice group, gb_slice key)
{
    return gb_hash_bytes(gb_hash_bytes(e->self->generation, group), key);
}

static void remember_purged(void *user, const gb_record *tombstone)
{
    gb_engine *e = user;
    const gb_continuity *c = &e->continuity;
    /* After a break, a member that the node has yet to meet can still show a revert. */
    const uint64_t *settled =
        c->before_break[GB_LANE_MEMBERSHIP] > 0 ? c->before_break : c->confirmed;
    if (tombstone->is_expiry || tombstone->version <= settled[GB_LANE_USER]) {
        return;
    }
    gb_purged_keys *purged = e->tombstones.purged;
    if (purged == NULL) {
        purged = gb_alloc(e->allocator, sizeof *purged);
        if (purged == NULL) {
            return; /* the purge frees memory, so it must go on */
        }
        purged->added_count = 0;
        e->tombstones.purged = purged;
    }
    purged->keys[purged->added_count++ % PURGED_KEYS_MAX] =
        (purged_key){purged_key_hash(e, gb_record_group(tombstone), gb_record_key(tombstone)),
                     tombstone->version};
}

bool gb_tombstones_was_purged(const gb_engine *e, gb_slice group, gb_slice key)
{
    const gb_purged_keys *purged = e->tombstones.purged;
    uint64_t hash = purged_key_hash(e, group, key);
    for (size_t i = 0; purged != NULL && i < purged->added_count && i < PURGED_KEYS_MAX; i++) {
        if (purged->keys[i].hash == hash &&
            purged->keys[i].version > e->continuity.before_break[GB_LANE_USER]) {
            return true;
        }
    }
    return false;
}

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
    gb_map_watch_purges(e->map, remember_purged, e);
    gb_time_us next = gb_map_purge(e->map, e->now, count_max);
    e->tombstones.purge_at =
        next <= e->now ? e->now + ENGINE_MS : GB_NO_TIME; /* the next round looks again */
}
