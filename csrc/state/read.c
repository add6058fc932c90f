/* SPDX-License-Identifier: Apache-2.0 */
/* read.c: looking at the map, from its owner's thread and from any other inside a read section.
 *
 * Readers load published pointers (acquire) and write nothing but the reference count of a record
 * that they hand out. The map's own reference of what they can see is given up through reclaim, so
 * the count they raise is above zero as long as their section lasts. */
#include "state/map_state.h"
#include "state/own_size.h"

gb_record *gb_map_get(const gb_participant *participant, gb_lane lane, gb_slice group, gb_slice key)
{
    const gb_lane_state *state = gb_map_lane(participant, lane);
    uint64_t seed = gb_participant_rest_of(participant)->hash_seed;
    return gb_lane_find(state, gb_lane_key_hash(seed, group, key), group, key);
}

gb_err gb_map_read_value(const gb_map *map, gb_slice name, gb_lane lane, gb_slice group,
                         gb_slice key, gb_time_us now, gb_record **out, uint64_t *generation)
{
    const gb_participant *participant = gb_map_find_shown(map, name, lane);
    if (participant == NULL) {
        return GB_EUNKNOWN_NODE;
    }
    if (generation != NULL) {
        *generation = participant->generation;
    }
    const gb_lane_state *state = gb_map_lane(participant, lane);
    uint32_t hash = gb_lane_key_hash(map->options.hash_seed, group, key);
    gb_record *record = gb_lane_find(state, hash, group, key);
    if (record == NULL || !gb_record_is_visible(record, now)) {
        return GB_ENOTFOUND;
    }
    *out = gb_record_ref(record);
    return GB_OK;
}

gb_key_place gb_map_read_place(const gb_map *map, gb_slice name, gb_lane lane, gb_slice group,
                               gb_slice key, int32_t *size)
{
    const gb_participant *participant = gb_map_find_shown(map, name, lane);
    uint32_t hash = gb_lane_key_hash(map->options.hash_seed, group, key);
    const gb_record *record =
        participant == NULL ? NULL : gb_lane_find(gb_map_lane(participant, lane), hash, group, key);
    *size = gb_own_size_of(record);
    return record == NULL                   ? GB_KEY_ABSENT
           : gb_record_is_tombstone(record) ? GB_KEY_DELETED
                                            : GB_KEY_SET;
}

const gb_table *gb_map_read_table(const gb_map *map, gb_slice name, gb_lane lane,
                                  uint64_t *generation)
{
    const gb_participant *participant = gb_map_find_shown(map, name, lane);
    if (participant == NULL) {
        return NULL;
    }
    if (generation != NULL) {
        *generation = participant->generation;
    }
    return &gb_map_lane(participant, lane)->table;
}
