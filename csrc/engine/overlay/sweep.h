/* SPDX-License-Identifier: Apache-2.0 */
/* sweep.h: one pass over all addresses of a seed's name.
 *
 * The engine dials names, and only the transport sees their addresses. The transport records here
 * what each dial reached, and the engine dials again until no address is left. Addresses are
 * identified by a hash, because a name server may change their order with each answer. */
#ifndef GB_ENGINE_OVERLAY_SWEEP_H
#define GB_ENGINE_OVERLAY_SWEEP_H

#include <goferbroke/engine.h>

#include "platform/limits.h"

typedef enum gb_sweep_mark {
    GB_SWEEP_UNTRIED,
    GB_SWEEP_OVERTAKEN, /* it failed, or another address connected first: try it after the others */
    GB_SWEEP_CONNECTED, /* do not dial it again in this pass */
} gb_sweep_mark;

typedef struct gb_sweep {
    /* Written by the transport. */
    uint32_t left; /* addresses that remain after the one that the current dial connected to */
    uint32_t others_left; /* of those, the ones that are not this node's own */
    uint32_t count;
    uint64_t keys[GB_DIAL_ADDRESSES_MAX];
    uint8_t marks[GB_DIAL_ADDRESSES_MAX];
    /* Written by the engine. */
    uint32_t dial_count;    /* finished dials */
    uint32_t refusal_count; /* those that reached another cluster or protocol version */
    uint32_t answer_count;  /* those that reached a member */
} gb_sweep;

/* The pass that the dial `link` belongs to, lent until the next call of the engine. Returns NULL if
 * the link does not dial a seed, or if there is no memory. */
gb_sweep *gb_engine_seed_sweep(gb_engine *e, uint64_t link);

static inline uint32_t gb_sweep_find(const gb_sweep *sweep, uint64_t key)
{
    uint32_t at = 0;
    while (at < sweep->count && sweep->keys[at] != key) {
        at++;
    }
    return at;
}

static inline gb_sweep_mark gb_sweep_get(const gb_sweep *sweep, uint64_t key)
{
    uint32_t at = gb_sweep_find(sweep, key);
    return at < sweep->count ? (gb_sweep_mark)sweep->marks[at] : GB_SWEEP_UNTRIED;
}

/* Does nothing if the table is full. The engine bounds the dials of a pass. */
static inline void gb_sweep_set(gb_sweep *sweep, uint64_t key, gb_sweep_mark mark)
{
    uint32_t at = gb_sweep_find(sweep, key);
    if (at < GB_DIAL_ADDRESSES_MAX) {
        sweep->keys[at] = key;
        sweep->marks[at] = (uint8_t)mark;
        sweep->count += at == sweep->count ? 1 : 0;
    }
}

#endif
