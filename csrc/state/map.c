/* SPDX-License-Identifier: Apache-2.0 */
/* map.c: the limits of a cluster map, what it gives up, whom it tells, and its lanes' numbers. */
#include "state/map_state.h"

#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/limits.h"

void gb_map_set_limits(gb_map *map, uint32_t key_count_max, uint32_t value_size_max,
                       uint64_t tombstone_grace_us)
{
    GB_ASSERT(value_size_max <= GB_VALUE_SIZE_MAX);
    map->own_key_count_max = key_count_max;
    map->own_value_size_max = value_size_max;
    if (map->options.tombstone_grace_us != tombstone_grace_us) {
        map->options.tombstone_grace_us = tombstone_grace_us;
        map->purge_after_us = 0;
    }
}

/* ---- Giving up ------------------------------------------------------------------------------- */

void gb_map_exempt_system_lane(gb_map *map)
{
    map->is_system_lane_exempt = true;
}

uint32_t gb_map_key_hash(const gb_map *map, gb_slice group, gb_slice key)
{
    return gb_lane_key_hash(map->options.hash_seed, group, key);
}

void gb_map_retire(const gb_map *map, void (*release)(const gb_allocator *, void *), void *object)
{
    if (map->options.reclaim != NULL) {
        map->options.reclaim(map->options.reclaim_user, release, object);
    } else {
        release(map->options.allocator, object);
    }
}

static void record_release(const gb_allocator *allocator, void *record)
{
    gb_record_release(allocator, record);
}

void gb_map_retire_record(const gb_map *map, gb_record *record)
{
    if (record != NULL) {
        gb_map_retire(map, record_release, record);
    }
}

static void table_retire(void *user, void (*release)(const gb_allocator *, void *), void *object)
{
    gb_map_retire(user, release, object);
}

gb_table_retire gb_map_table_retire(const gb_map *map)
{
    return (gb_table_retire){table_retire, (void *)(uintptr_t)map};
}

static const gb_record *if_present(const gb_participant *participant, const gb_record *record)
{
    bool is_gone = record == NULL || gb_record_is_tombstone(record) ||
                   (record->has_ttl && !participant->is_self && gb_copy_has_expired(record));
    return is_gone ? NULL : record;
}

void gb_map_tell(const gb_map *map, const gb_participant *participant, gb_lane lane,
                 const gb_record *before, const gb_record *after)
{
    if (lane != GB_LANE_MEMBERSHIP && gb_map_is_held(participant, lane)) {
        return;
    }
    before = if_present(participant, before);
    after = if_present(participant, after);
    if (map->options.on_change != NULL && (before != NULL || after != NULL)) {
        map->options.on_change(map->options.on_change_user, participant, lane, before, after);
    }
}

void gb_map_tell_gone(const gb_map *map, const gb_participant *gone, gb_lane lane,
                      const gb_participant *told)
{
    for (gb_record *record = gb_map_first(gone, lane); lane != GB_LANE_MEMBERSHIP && record != NULL;
         record = record->newer) {
        gb_map_tell(map, told, lane, record, NULL);
    }
}

gb_err gb_map_reserve(gb_map *map, gb_lane_state *lane, uint32_t key_count, bool with_tombstones)
{
    gb_err err = gb_table_reserve(&lane->table, map->options.allocator, key_count, gb_lane_hash_of,
                                  gb_map_table_retire(map));
    if (err == GB_OK && with_tombstones) {
        err = gb_lane_extend(lane, map->options.allocator);
    }
    if (err == GB_OK && with_tombstones) {
        err = gb_heap_reserve(&map->purge, map->purge.count + 1);
    }
    return err;
}

/* ---- Lanes ----------------------------------------------------------------------------------- */

const gb_lane_state *gb_map_lane(const gb_participant *participant, gb_lane lane)
{
    static const gb_lane_state nothing; /* never written */
    const gb_lane_state *there = gb_map_lane_there(participant, lane);
    return there != NULL ? there : &nothing;
}

gb_err gb_map_lane_open(gb_map *map, gb_participant *participant, gb_lane lane, gb_lane_state **out)
{
    *out = gb_map_lane_there(participant, lane);
    if (*out != NULL) {
        return GB_OK;
    }
    gb_lane_state *state = gb_alloc(map->options.allocator, sizeof *state);
    if (state == NULL) {
        return GB_ENOMEM;
    }
    gb_lane_init(state, participant, lane);
    atomic_store_explicit(&participant->data_lanes[lane - 1], state, memory_order_release);
    *out = state;
    return GB_OK;
}

void gb_map_totals(gb_map *map, uint64_t *byte_count, uint64_t *key_count)
{
    *byte_count = map->byte_total;
    *key_count = map->key_total;
}

uint64_t gb_map_version(const gb_participant *participant, gb_lane lane)
{
    const gb_lane_state *there = gb_map_lane_there(participant, lane);
    return there != NULL ? there->version : 0;
}

uint64_t gb_map_floor(const gb_participant *participant, gb_lane lane)
{
    return gb_map_lane(participant, lane)->floor;
}

bool gb_map_staged(const gb_participant *participant, gb_lane lane, uint64_t *version,
                   uint64_t *floor)
{
    const gb_lane_state *staged = gb_lane_staged(gb_map_lane(participant, lane));
    if (staged == NULL) {
        return false;
    }
    *version = staged->version;
    *floor = staged->extra->floor_least;
    return true;
}

gb_record *gb_map_first(const gb_participant *participant, gb_lane lane)
{
    return gb_map_lane(participant, lane)->oldest;
}
