/* SPDX-License-Identifier: Apache-2.0 */
/* transient.c: see transient.h. */
#include "store/transient.h"

#include "platform/alloc.h"
#include "platform/assert.h"

/* A sweep visits every transient key that has a TTL. It only frees memory, so it can be late. */
#define TRANSIENT_SWEEP_PAUSE_US ((gb_time_us)1000000)

typedef struct transient_key {
    gb_list_node node; /* in `expiring`, or unlinked */
    gb_record *name;   /* the group, the key and their hash, without a value */
} transient_key;

/* ---- The table ------------------------------------------------------------------------------- */

static uint32_t transient_hash_of(const void *item)
{
    const transient_key *key = item;
    return key->name->hash;
}

/* No other thread reads the table, so its former slots are freed at once. */
static void transient_retire(void *user, void (*release)(const gb_allocator *, void *), void *slots)
{
    const gb_transients *set = user;
    release(set->allocator, slots);
}

static transient_key *transient_find(const gb_transients *set, const gb_record *record)
{
    if (set->keys.count == 0) {
        return NULL;
    }
    gb_slice group = gb_record_group(record);
    gb_slice key = gb_record_key(record);
    gb_table_probe probe = gb_table_probe_start(&set->keys, gb_map_key_hash(set->map, group, key));
    for (transient_key *listed; (listed = gb_table_probe_next(&probe)) != NULL;) {
        if (gb_record_has_key(listed->name, group, key)) {
            return listed;
        }
    }
    return NULL;
}

static gb_err transient_add(gb_transients *set, const gb_record *record)
{
    const gb_delta name = {.group = gb_record_group(record), .key = gb_record_key(record)};
    gb_err err = gb_table_reserve(&set->keys, set->allocator, 1, transient_hash_of,
                                  (gb_table_retire){transient_retire, set});
    if (err != GB_OK) {
        return err;
    }
    transient_key *key = gb_alloc(set->allocator, sizeof *key);
    if (key == NULL || gb_record_open(set->allocator, &name, &key->name) != GB_OK) {
        gb_free(set->allocator, key);
        return GB_ENOMEM;
    }
    gb_list_node_init(&key->node);
    key->name->hash = gb_map_key_hash(set->map, name.group, name.key);
    gb_table_insert(&set->keys, key->name->hash, key);
    return GB_OK;
}

static void transient_free(const gb_transients *set, transient_key *key)
{
    gb_record_release(set->allocator, key->name);
    gb_free(set->allocator, key);
}

static void transient_unlink(transient_key *key)
{
    if (gb_list_node_is_linked(&key->node)) {
        gb_list_remove(&key->node);
    }
}

static void transient_remove(gb_transients *set, transient_key *key)
{
    GB_ASSERT(key != NULL);
    transient_unlink(key);
    gb_table_remove(&set->keys, key->name->hash, key);
    transient_free(set, key);
    gb_table_shrink(&set->keys, set->allocator, transient_hash_of,
                    (gb_table_retire){transient_retire, set});
}

bool gb_transients_has(const gb_transients *set, const gb_record *record)
{
    return transient_find(set, record) != NULL;
}

/* ---- Expiry ---------------------------------------------------------------------------------- */

/* The map's latest value for the key of `record`, even if it has expired or waits for flow control.
 * NULL: there is none. */
static const gb_record *transient_value(const gb_transients *set, const gb_record *record)
{
    gb_slice group = gb_record_group(record);
    gb_slice key = gb_record_key(record);
    const gb_record *value = gb_map_waiting_get(set->map, GB_LANE_USER, group, key);
    if (value == NULL) {
        /* A new generation may not have taken over all values yet. */
        const gb_participant *self =
            gb_map_find_shown(set->map, gb_participant_name(gb_map_self(set->map)), GB_LANE_USER);
        GB_ASSERT(self != NULL);
        value = gb_map_get(self, GB_LANE_USER, group, key);
    }
    return value == NULL || gb_record_is_tombstone(value) ? NULL : value;
}

static void transient_plan_sweep(gb_transients *set, gb_time_us expires_us)
{
    if (expires_us != UINT64_MAX && expires_us + TRANSIENT_SWEEP_PAUSE_US < set->sweep_at) {
        gb_time_us now = gb_now();
        set->sweep_at = (expires_us > now ? expires_us : now) + TRANSIENT_SWEEP_PAUSE_US;
        gb_timer_set(&set->sweep_timer, set->sweep_at);
    }
}

/* An expired value that is still in the map stays listed, or a rewrite would store it. */
static void transient_sweep(gb_timer *timer, gb_time_us now)
{
    (void)now;
    gb_transients *set = GB_CONTAINER_OF(timer, gb_transients, sweep_timer);
    gb_time_us earliest_us = UINT64_MAX;
    GB_LIST_EACH_SAFE(node, following, &set->expiring)
    {
        transient_key *key = GB_CONTAINER_OF(node, transient_key, node);
        const gb_record *value = transient_value(set, key->name);
        if (value == NULL) {
            transient_remove(set, key);
        } else if (gb_record_expires_us(value) < earliest_us) {
            earliest_us = gb_record_expires_us(value);
        }
    }
    set->sweep_at = UINT64_MAX;
    transient_plan_sweep(set, earliest_us);
}

/* ---- Changes --------------------------------------------------------------------------------- */

static bool transient_stays(const gb_transients *set, const gb_pending_change *change,
                            gb_time_us now)
{
    if (change->persistence != GB_PERSISTENCE_UNCHANGED) {
        return change->persistence == GB_PERSISTENCE_TRANSIENT;
    }
    const gb_record *value = transient_value(set, change->record);
    return value != NULL && gb_record_is_visible(value, now);
}

gb_err gb_transients_prepare(gb_transients *set, const gb_pending_change *change, gb_time_us now,
                             gb_transient_step *step)
{
    const gb_record *record = change->record;
    GB_ASSERT(change->lane == GB_LANE_USER);
    GB_ASSERT(!gb_record_is_tombstone(record) || change->persistence == GB_PERSISTENCE_STORED);
    *step = GB_TRANSIENT_NONE;
    if (gb_transients_has(set, record)) {
        *step = transient_stays(set, change, now) ? GB_TRANSIENT_STAYS : GB_TRANSIENT_ENDS;
        return GB_OK;
    }
    if (change->persistence != GB_PERSISTENCE_TRANSIENT) {
        return GB_OK;
    }
    gb_err err = transient_add(set, record);
    if (err == GB_OK) {
        *step = transient_value(set, record) == NULL ? GB_TRANSIENT_BEGINS : GB_TRANSIENT_REPLACES;
    }
    return err;
}

void gb_transients_commit(gb_transients *set, const gb_record *record, gb_transient_step step)
{
    if (step == GB_TRANSIENT_NONE) {
        return;
    }
    transient_key *key = transient_find(set, record);
    GB_ASSERT(key != NULL);
    if (step == GB_TRANSIENT_ENDS) {
        transient_remove(set, key);
        return;
    }
    transient_unlink(key);
    if (gb_record_ttl_ms(record) != 0) {
        gb_list_push_back(&set->expiring, &key->node);
        transient_plan_sweep(set, gb_now() + (gb_time_us)gb_record_ttl_ms(record) * 1000);
    }
}

void gb_transients_cancel(gb_transients *set, const gb_record *record, gb_transient_step step)
{
    if (step == GB_TRANSIENT_BEGINS || step == GB_TRANSIENT_REPLACES) {
        transient_remove(set, transient_find(set, record));
    }
}

/* ---- Lifetime -------------------------------------------------------------------------------- */

void gb_transients_init(gb_transients *set, const gb_allocator *allocator)
{
    *set = (gb_transients){.allocator = allocator, .sweep_at = UINT64_MAX};
    gb_table_init(&set->keys);
    gb_list_init(&set->expiring);
}

void gb_transients_deinit(gb_transients *set)
{
    gb_table_walk walk = gb_table_walk_start(&set->keys);
    for (transient_key *key; (key = gb_table_walk_next(&walk)) != NULL;) {
        transient_free(set, key);
    }
    gb_table_deinit(&set->keys, set->allocator);
}

gb_err gb_transients_start(gb_transients *set, gb_loop *loop, const gb_map *map)
{
    set->map = map;
    return gb_timer_open(&set->sweep_timer, loop, transient_sweep);
}

void gb_transients_stop(gb_transients *set)
{
    gb_timer_close(&set->sweep_timer);
}
