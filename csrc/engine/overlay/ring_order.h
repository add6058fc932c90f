/* SPDX-License-Identifier: Apache-2.0 */
/* ring_order.h: the members in the order of each ring, kept so that only changed ones are read and
 * sorted again. */
#ifndef GB_ENGINE_OVERLAY_RING_ORDER_H
#define GB_ENGINE_OVERLAY_RING_ORDER_H

#include "engine/core/context.h"
#include "engine/overlay/zones.h"

/* The arrays lie in the same allocation. Those for zones are NULL until a zone has been seen. */
typedef struct gb_ring_order {
    uint32_t slot_count;
    uint32_t count; /* of the members on the rings */
    /* Slots by place. The global rings come first. The others are sorted by zone, and then like the
     * global ring of that number, so that the two share links. */
    uint16_t *rings[GB_RING_COUNT + ZONE_RING_COUNT];
    uint64_t *zones;     /* by slot */
    bool *follows_zones; /* by slot */
} gb_ring_order;

/* Lends the current order until the next call. NULL: out of memory. */
const gb_ring_order *gb_ring_order_update(gb_engine *e);
void gb_ring_order_check(const gb_engine *e);

#endif
