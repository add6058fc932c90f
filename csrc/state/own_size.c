/* SPDX-License-Identifier: Apache-2.0 */
/* own_size.c: see own_size.h. */
#include "state/own_size.h"

#include "platform/err_info.h"
#include "state/map_state.h"

#include <inttypes.h>

gb_err gb_own_size_refusal(uint64_t limit, int64_t size, int32_t growth, gb_err_info *info)
{
    return gb_err_info_set(info, GB_EKEYS, 0,
                           "this node's own values would have %" PRId64
                           " bytes, but the limit is %" PRIu64
                           " (Cluster.MaxOwnSize); raise the limit, or delete unneeded values",
                           size + growth, limit);
}

static uint64_t lane_live_size(const gb_lane_state *lane)
{
    if (lane == NULL) {
        return 0;
    }
    return lane->byte_count - (lane->extra == NULL ? 0 : lane->extra->tombstone_size);
}

uint64_t gb_map_own_size(const gb_map *map)
{
    if (map->self == NULL) {
        return 0;
    }
    uint64_t published = lane_live_size(gb_map_lane_there(map->self, GB_LANE_USER));
    int64_t size = (int64_t)published + map->waiting.growth;
    /* A new generation begins with an empty lane, while deletions may still wait. */
    return size > 0 ? (uint64_t)size : 0;
}

int32_t gb_map_own_growth(const gb_map *map, const gb_delta *write)
{
    const gb_record *before = gb_map_waiting_get(map, GB_LANE_USER, write->group, write->key);
    if (before == NULL && map->self != NULL) {
        before = gb_map_get(map->self, GB_LANE_USER, write->group, write->key);
    }
    size_t header = offsetof(gb_record, bytes) + (write->ttl_ms == 0 ? 0 : sizeof(gb_record_life));
    size_t size = header + write->group.len + write->key.len + write->value.len;
    return (int32_t)size - gb_own_size_of(before);
}

uint64_t gb_map_owner_size(const gb_map *map, const gb_participant *owner)
{
    if (owner->is_self) {
        return gb_map_own_size(map);
    }
    const gb_lane_state *lane = gb_map_lane(owner, GB_LANE_USER);
    uint64_t served = lane_live_size(lane);
    uint64_t staged = lane_live_size(gb_lane_staged(lane));
    uint64_t current = staged > served ? staged : served;
    if (!gb_map_is_held(owner, GB_LANE_USER)) {
        return current;
    }
    const gb_participant *former = gb_map_find_shown(map, gb_participant_name(owner), GB_LANE_USER);
    uint64_t shown = lane_live_size(gb_map_lane(former, GB_LANE_USER));
    return shown > current ? shown : current;
}

uint64_t gb_map_intake_size(const gb_map *map)
{
    return map->intake_size;
}
