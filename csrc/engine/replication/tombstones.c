/* SPDX-License-Identifier: Apache-2.0 */
/* tombstones.c: purging expired tombstones. */
#include "engine/replication/tombstones.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/replication/floor_holds.h"
#include "platform/alloc.h"
#include "platform/hash.h"
#include "state/map.h"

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
    const gb_timeline *t = &e->timeline;
    /* After a break, a member that the node has yet to meet can still show a revert. */
    const uint64_t *settled =
        gb_timeline_has_had_break(t) ? t->before_break.version : t->confirmed.version;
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
            purged->keys[i].version > e->timeline.before_break.version[GB_LANE_USER]) {
            return true;
        }
    }
    return false;
}

void engine_purge(gb_engine *e)
{
    gb_floor_holds_review(e);
    gb_map_watch_purges(e->map, remember_purged, e);
    gb_time_us next = gb_map_purge(e->map, e->now, PURGE_BATCH);
    engine_unplan(e, JOB_PURGE); /* the next round looks again */
    if (next <= e->now) {
        engine_plan(e, JOB_PURGE, e->now + ENGINE_MS);
    }
}
