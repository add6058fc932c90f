/* SPDX-License-Identifier: Apache-2.0 */
/* own_size.c: see own_size.h.
 *
 * Only gb_pending_put enforces the limit, because there the writer gets the error. The engine takes
 * every value: accepted writes, stored and adopted values, and those of other members. */
#include "node/own_size.h"

#include "engine/driver.h"
#include "engine/shared/config_keys.h"
#include "state/own_size.h"

#include <string.h>

#define OWN_SIZES_PAUSE_US UINT64_C(1000000)
/* An operator can change the memory limit of a running process. */
#define MEMORY_LIMIT_AGE_MAX_US UINT64_C(10000000)

/* ---- The limit ------------------------------------------------------------------------------- */

void gb_node_follow_own_limit(gb_node *node)
{
    uint64_t limit = node->own_size.given_limit;
    double entry;
    if (gb_engine_config_number(node->engine, GB_LIMIT_OWN_SIZE, &entry)) {
        limit = (uint64_t)entry;
    } else if (limit == 0 && !gb_node_is_config_settled(node)) {
        limit = node->own_size.file_limit;
    }
    atomic_store(&node->own_size_max, limit);
}

void gb_node_use_own_limit(gb_node *node, const gb_config_entry *entries, uint32_t count)
{
    const gb_slice name = gb_slice_from_str(GB_LIMIT_OWN_SIZE);
    for (uint32_t i = 0; i < count; i++) {
        double limit;
        if (gb_slice_equal(entries[i].key, name) &&
            gb_key_read(gb_cluster_key_find(name), entries[i].text, &limit)) {
            node->own_size.file_limit = (uint64_t)limit;
        }
    }
    gb_node_follow_own_limit(node);
}

gb_err gb_bridge_check_own_size(gb_engine *engine, const gb_delta *write, uint64_t limit,
                                gb_err_info *info)
{
    const gb_map *map = gb_engine_map(engine);
    int32_t growth = gb_map_own_growth(map, write);
    int64_t size = (int64_t)gb_map_own_size(map);
    return gb_own_size_refuses(limit, size, growth) ? gb_own_size_refusal(limit, size, growth, info)
                                                    : GB_OK;
}

/* ---- All owners ------------------------------------------------------------------------------ */

static void rank_owner(gb_bridge_own_sizes *sizes, gb_bridge_owner owner)
{
    for (size_t i = 0; i < GB_BRIDGE_OWNERS_MAX; i++) {
        if (owner.size > sizes->largest[i].size) {
            memmove(&sizes->largest[i + 1], &sizes->largest[i],
                    (GB_BRIDGE_OWNERS_MAX - 1 - i) * sizeof owner);
            sizes->largest[i] = owner;
            return;
        }
    }
}

gb_bridge_own_sizes gb_bridge_read_own_sizes(gb_node *node)
{
    GB_ASSERT_ON_LOOP(node->loop);
    gb_bridge_own_sizes sizes = {.local = gb_map_own_size(node->map),
                                 .local_max = atomic_load(&node->own_size_max)};
    for (uint32_t slot = 0; slot < gb_map_slot_end(node->map); slot++) {
        const gb_participant *owner = gb_map_at(node->map, slot);
        if (owner != NULL) {
            uint64_t size = gb_map_owner_size(node->map, owner);
            sizes.total += size;
            rank_owner(&sizes, (gb_bridge_owner){.name = gb_participant_name(owner), .size = size});
        }
    }
    return sizes;
}

static void check_all_owners(gb_node *node, gb_time_us now)
{
    gb_own_size_watch *watch = &node->own_size;
    if (now >= watch->memory_until) {
        watch->memory = gb_memory_limit_read();
        watch->memory_until = now + MEMORY_LIMIT_AGE_MAX_US;
    }
    const gb_bridge_own_sizes sizes = gb_bridge_read_own_sizes(node);
    uint64_t warning_size = gb_own_warning_size(watch->memory);
    bool may_be_large = gb_check_own_sizes(&node->problems, &sizes, warning_size);
    watch->check_at = may_be_large ? now + OWN_SIZES_PAUSE_US : UINT64_MAX;
    /* A joining node can fill its memory in less than that pause, so the bytes decide too. The step
     * is too small to pass over the range in which the checks repeat. */
    watch->intake_due = gb_map_intake_size(node->map) + warning_size / 8;
}

static void check_own_limit(gb_node *node)
{
    uint64_t limit = atomic_load(&node->own_size_max);
    /* Without a limit, the use is that of an empty node, which ends the problem. */
    uint64_t used = limit == 0 ? 0 : gb_map_own_size(node->map);
    limit = limit == 0 ? 1 : limit;
    if (node->own_size.was_near_limit || gb_is_near_limit(used, limit)) {
        node->own_size.was_near_limit =
            gb_check_use(&node->problems, GB_PROBLEM_OWN_SIZE_NEAR_LIMIT, used, limit,
                         "bytes; " GB_LIMIT_OWN_SIZE);
    }
}

void gb_node_check_own_sizes(gb_node *node, gb_time_us now)
{
    check_own_limit(node);
    if (now >= node->own_size.check_at ||
        gb_map_intake_size(node->map) >= node->own_size.intake_due) {
        check_all_owners(node, now);
    }
}
