/* SPDX-License-Identifier: Apache-2.0 */
/* watch.h: the filter that decides which delta changes are reported to the host. */
#ifndef GB_ENGINE_CORE_WATCH_H
#define GB_ENGINE_CORE_WATCH_H

#include <goferbroke/engine.h>

#include "engine/core/context.h"

static inline uint64_t watched_bits(gb_engine *e)
{
    /* The record was published before this, and whoever began to watch reads after that: one of the
     * two sees the other. */
    atomic_thread_fence(memory_order_seq_cst);
    return atomic_load_explicit(&e->watched, memory_order_relaxed);
}

static inline bool is_watched(gb_engine *e, gb_lane lane, const gb_record *record)
{
    uint64_t bits = watched_bits(e);
    return bits == UINT64_MAX ||
           (bits != 0 && (bits & gb_watch_bit(lane, gb_record_group(record))) != 0);
}

#endif
