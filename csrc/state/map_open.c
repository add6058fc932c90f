/* SPDX-License-Identifier: Apache-2.0 */
/* map_open.c: creates and frees a cluster map. */
#include "state/map_state.h"

#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/limits.h"

gb_err gb_map_open(const gb_map_options *options, gb_map **out)
{
    GB_ASSERT(options->participant_count_max >= 1 &&
              options->participant_count_max <= GB_PARTICIPANTS_MAX);
    GB_ASSERT(options->value_size_max <= GB_VALUE_SIZE_MAX);
    GB_ASSERT(options->key_size_max <= GB_KEY_SIZE_MAX);
    const gb_allocator *allocator =
        options->allocator == NULL ? gb_allocator_default() : options->allocator;
    gb_map *map = gb_alloc_zeroed(allocator, sizeof *map);
    if (map == NULL) {
        return GB_ENOMEM;
    }
    map->options = *options;
    map->options.allocator = allocator;
    map->own_key_count_max = options->key_count_max;
    map->own_value_size_max = options->value_size_max;
    gb_table_init(&map->participants);
    gb_heap_init(&map->purge, allocator);
    gb_heap_init(&map->copy_expiry, allocator);
    for (gb_lane lane = 0; lane < GB_LANE_COUNT; lane++) {
        gb_table_init(&map->formers[lane]);
        gb_heap_init(&map->expiry[lane], allocator);
    }
    gb_waiting_init(&map->waiting);
    gb_map_graves_init(map);
    *out = map;
    return GB_OK;
}

void gb_map_close(gb_map *map)
{
    if (map == NULL) {
        return;
    }
    const gb_allocator *allocator = map->options.allocator;
    /* The heaps first: they forget their nodes, which the participants are about to free. */
    gb_heap_deinit(&map->purge);
    gb_heap_deinit(&map->copy_expiry);
    for (gb_lane lane = 0; lane < GB_LANE_COUNT; lane++) {
        gb_heap_deinit(&map->expiry[lane]);
    }
    for (uint32_t slot = 0; slot < map->slot_end; slot++) {
        if (map->slots[slot] != NULL) {
            gb_participant_free(allocator, map->slots[slot]);
        }
    }
    gb_former_deinit(map);
    gb_waiting_deinit(&map->waiting, allocator);
    gb_map_graves_deinit(map);
    gb_table_deinit(&map->participants, allocator);
    gb_free(allocator, map->slots);
    gb_free(allocator, map);
}
