/* SPDX-License-Identifier: Apache-2.0 */
/* footprint.c: see footprint.h. */
#include "node/footprint.h"

#include "node/node.h"
#include "platform/alloc.h"
#include "runtime/loop/os.h"
#include "state/map.h"

/* A smaller fall of the map's size is not looked at. */
#define FALL_SIZE_MIN (2 * GB_MIB)
/* Swift's idle threads end after 5 s, and only then can a trim reach their heaps in mimalloc. Data
 * that comes back in this time also finds its pages still there. */
#define CHECK_DELAY_US UINT64_C(8000000)
/* A trim walks the heap of the whole process, so it must be able to win this part of it. */
#define RESIDENT_PARTS 8

static bool is_worth_trimming(uint64_t freed_size)
{
    size_t resident_size = 0;
    return uv_resident_set_memory(&resident_size) == 0 &&
           freed_size >= resident_size / RESIDENT_PARTS;
}

static void follow_memory(gb_footprint *footprint, uint64_t size, gb_time_us now)
{
    if (size > footprint->peak_size) {
        footprint->peak_size = size;
        footprint->checked_size = size;
    }
    if (size + FALL_SIZE_MIN > footprint->checked_size) {
        footprint->check_at = UINT64_MAX;
    } else if (footprint->check_at == UINT64_MAX) {
        footprint->check_at = now + CHECK_DELAY_US;
    } else if (now >= footprint->check_at) {
        footprint->check_at = UINT64_MAX;
        footprint->checked_size = size;
        uint64_t freed_size = footprint->peak_size - size;
        if (is_worth_trimming(freed_size)) {
            gb_os_trim_heap((size_t)freed_size);
            footprint->peak_size = size;
        }
    }
}

void gb_node_follow_footprint(gb_node *node, gb_time_us now)
{
    GB_ASSERT_ON_LOOP(node->loop);
    if (node->store != NULL) {
        gb_store_follow_live_size(node->store);
    }
    /* A host with its own allocator decides itself what becomes of freed memory. */
    if (node->allocator == gb_allocator_default()) {
        uint64_t size;
        uint64_t key_count;
        gb_map_totals(node->map, &size, &key_count);
        follow_memory(&node->footprint, size, now);
    }
}
