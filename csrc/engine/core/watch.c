/* SPDX-License-Identifier: Apache-2.0 */
/* watch.c: the filter that decides which delta changes are reported to the host. */
#include "engine/core/watch.h"

#include "engine/core/context.h"
#include "platform/hash.h"

uint64_t gb_watch_bit(gb_lane lane, gb_slice group)
{
    uint64_t hash = gb_hash_mix(gb_fnv1a(GB_FNV1A_BASIS + lane, group));
    return UINT64_C(1) << (lane == GB_LANE_CONFIG ? 0 : 1 + hash % 63);
}

void gb_engine_watch(gb_engine *e, uint64_t bits)
{
    atomic_store(&e->watched, bits);
}
