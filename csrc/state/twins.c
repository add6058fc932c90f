/* SPDX-License-Identifier: Apache-2.0 */
/* twins.c: finds a record from which a new one can borrow its bytes.
 *
 * Several members publish each shared value. The host knows the copies in served lanes. It has not
 * seen those in staged lanes, and a joiner may receive all holders' lanes that way at once. */
#include "state/map_state.h"

void gb_map_share_bytes(gb_map *map, gb_map_find_fn *find, void *user)
{
    map->twins.find = find;
    map->twins.user = user;
}

static const gb_lane_state *staged_at(const gb_map *map, uint32_t slot)
{
    const gb_participant *participant = gb_map_at(map, slot);
    return participant != NULL ? gb_lane_staged(gb_map_lane(participant, GB_LANE_SYSTEM)) : NULL;
}

void gb_twins_note_staged(gb_map *map, uint32_t slot)
{
    gb_twins *twins = &map->twins;
    uint32_t count = 0;
    for (uint32_t i = 0; i < twins->staged_count; i++) {
        uint32_t other = twins->staged_slots[i];
        if (other != slot && staged_at(map, other) != NULL) {
            twins->staged_slots[count++] = other;
        }
    }
    if (count < GB_TWINS_STAGED_MAX && staged_at(map, slot) != NULL) {
        twins->staged_slots[count++] = slot;
    }
    twins->staged_count = count;
}

static bool has_value(const gb_record *record, gb_slice value)
{
    return record != NULL && gb_slice_equal(gb_record_value(record), value);
}

const gb_record *gb_twins_find(const gb_map *map, uint32_t hash, const gb_delta *delta)
{
    const gb_twins *twins = &map->twins;
    if (delta->value.len == 0) {
        return NULL;
    }
    const gb_record *record =
        twins->find != NULL ? twins->find(twins->user, hash, delta->group, delta->key) : NULL;
    for (uint32_t i = 0; !has_value(record, delta->value); i++) {
        if (i == twins->staged_count) {
            return NULL;
        }
        const gb_lane_state *staged = staged_at(map, twins->staged_slots[i]);
        record = staged != NULL ? gb_lane_find(staged, hash, delta->group, delta->key) : NULL;
    }
    return record;
}
