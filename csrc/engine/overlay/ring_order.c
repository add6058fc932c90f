/* SPDX-License-Identifier: Apache-2.0 */
/* ring_order.c: see ring_order.h. */
#include "engine/overlay/ring_order.h"

#include "engine/overlay/rings.h"
#include "platform/alloc.h"
#include "platform/assert.h"

#include <stdlib.h>
#include <string.h>

typedef struct order_key {
    uint64_t zone;
    uint64_t place;
    uint16_t slot;
} order_key;

static int compare_order_keys(const void *a, const void *b)
{
    const order_key *x = a;
    const order_key *y = b;
    if (x->zone != y->zone) {
        return x->zone < y->zone ? -1 : 1;
    }
    if (x->place != y->place) {
        return x->place < y->place ? -1 : 1;
    }
    return (int)x->slot - (int)y->slot;
}

static order_key order_key_of(const gb_engine *e, uint32_t ring, uint16_t slot)
{
    return (order_key){ring < GB_RING_COUNT ? 0 : e->rings.order->zones[slot],
                       place_of_hash(gb_map_at(e->map, slot)->name_hash, ring % GB_RING_COUNT),
                       slot};
}

static uint32_t ordered_ring_count(const gb_engine *e)
{
    return GB_RING_COUNT + (e->rings.has_seen_zone ? ZONE_RING_COUNT : 0);
}

static bool order_fits(const gb_engine *e)
{
    const gb_ring_order *order = e->rings.order;
    return order != NULL && order->slot_count == e->members.peer_count &&
           (order->zones != NULL) == e->rings.has_seen_zone;
}

static bool order_start_over(gb_engine *e)
{
    uint32_t slots = e->members.peer_count;
    size_t zone_slots = e->rings.has_seen_zone ? slots : 0;
    gb_free(e->allocator, e->rings.order);
    gb_ring_order *order = e->rings.order =
        gb_alloc(e->allocator, sizeof *order + zone_slots * (sizeof(uint64_t) + sizeof(bool)) +
                                   sizeof(uint16_t) * slots * ordered_ring_count(e));
    if (order == NULL) {
        return false;
    }
    *order = (gb_ring_order){.slot_count = slots};
    uint64_t *zones = (uint64_t *)(order + 1);
    uint16_t *rest = (uint16_t *)(zones + zone_slots);
    for (uint32_t ring = 0; ring < ordered_ring_count(e); ring++, rest += slots) {
        order->rings[ring] = rest;
    }
    if (e->rings.has_seen_zone) {
        order->zones = zones;
        order->follows_zones = (bool *)rest;
    }
    for (uint32_t slot = 0; slot < gb_map_slot_end(e->map); slot++) {
        gb_slot_set_add(&e->rings.unordered, slot);
    }
    return true;
}

/* Removes all changed slots from the ring, and inserts those of `keys`. Returns its new length. */
static uint32_t reorder_ring(const gb_engine *e, uint32_t ring, order_key *keys, uint32_t key_count)
{
    uint16_t *slots = e->rings.order->rings[ring];
    uint32_t kept = 0;
    for (uint32_t i = 0; i < e->rings.order->count; i++) {
        if (!gb_slot_set_has(&e->rings.unordered, slots[i])) {
            slots[kept++] = slots[i];
        }
    }
    for (uint32_t i = 0; i < key_count; i++) {
        keys[i] = order_key_of(e, ring, keys[i].slot);
    }
    qsort(keys, key_count, sizeof *keys, compare_order_keys);
    for (uint32_t left = key_count, end = kept; left > 0; left--) {
        uint32_t low = 0;
        for (uint32_t high = end; low < high;) {
            uint32_t middle = low + (high - low) / 2;
            order_key other = order_key_of(e, ring, slots[middle]);
            if (compare_order_keys(&other, &keys[left - 1]) < 0) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        memmove(&slots[low + left], &slots[low], (end - low) * sizeof *slots);
        slots[low + left - 1] = keys[left - 1].slot;
        end = low;
    }
    return kept + key_count;
}

const gb_ring_order *gb_ring_order_update(gb_engine *e)
{
    if (!order_fits(e) && !order_start_over(e)) {
        return NULL;
    }
    gb_ring_order *order = e->rings.order;
    gb_slot_set_add(&e->rings.unordered, e->self->slot); /* its own records leave no mark */
    uint32_t count = 0;
    for (uint32_t slot = 0; gb_slot_set_next(&e->rings.unordered, &slot); slot++) {
        count++;
    }
    order_key *keys = gb_alloc_array(e->allocator, count, sizeof *keys);
    if (keys == NULL) {
        return NULL;
    }
    uint32_t key_count = 0;
    for (uint32_t slot = 0; gb_slot_set_next(&e->rings.unordered, &slot); slot++) {
        const gb_peer *peer = peer_at(e, slot);
        if (peer == NULL || !ring_has(e, peer)) {
            continue;
        }
        keys[key_count++].slot = (uint16_t)slot;
        if (order->zones != NULL) {
            order->zones[slot] = gb_zone_of(peer_participant(e, peer));
            order->follows_zones[slot] = gb_follows_zones(peer_participant(e, peer));
        }
    }
    for (uint32_t ring = 0; ring < ordered_ring_count(e); ring++) {
        count = reorder_ring(e, ring, keys, key_count);
    }
    order->count = count;
    gb_slot_set_clear(&e->rings.unordered);
    gb_free(e->allocator, keys);
    return order;
}

void gb_ring_order_check(const gb_engine *e)
{
    if (!order_fits(e)) {
        return;
    }
    const gb_ring_order *order = e->rings.order;
    uint32_t unchanged_count = 0;
    for (uint32_t slot = 0; slot < order->slot_count; slot++) {
        const gb_peer *peer = peer_at(e, slot);
        if (peer == NULL || !ring_has(e, peer) || gb_slot_set_has(&e->rings.unordered, slot)) {
            continue;
        }
        unchanged_count++;
        const gb_participant *p = peer_participant(e, peer);
        if (order->zones != NULL && !p->is_self) {
            GB_ASSERT(order->follows_zones[slot] == gb_follows_zones(p));
            GB_ASSERT(!order->follows_zones[slot] || order->zones[slot] == gb_zone_of(p));
        }
    }
    for (uint32_t ring = 0; ring < ordered_ring_count(e); ring++) {
        order_key before = {0};
        uint32_t count = 0;
        for (uint32_t i = 0; i < order->count; i++) {
            if (!gb_slot_set_has(&e->rings.unordered, order->rings[ring][i])) {
                order_key key = order_key_of(e, ring, order->rings[ring][i]);
                GB_ASSERT(count == 0 || compare_order_keys(&before, &key) < 0);
                before = key;
                count++;
            }
        }
        GB_ASSERT(count == unchanged_count);
    }
}
