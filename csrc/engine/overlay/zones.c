/* SPDX-License-Identifier: Apache-2.0 */
/* zones.c: the members' zones, and the rings inside each zone.
 *
 * The global rings ignore zones, so they do not connect the members of one zone by themselves. The
 * rings of a zone do. They are computed only when the members have settled, like the trees that
 * need them, so a burst of joins costs no more with zones than without. */
#include "engine/overlay/zones.h"

#include <goferbroke/messaging.h>

#include "engine/core/link.h"
#include "engine/overlay/ring_order.h"
#include "engine/overlay/rings.h"
#include "platform/alloc.h"
#include "platform/hash.h"
#include "state/map.h"

#include <string.h>

#define ZONE_TAG "zone"
#define NO_ZONE 0u

void zones_note_tag(gb_engine *e, const gb_peer *peer, gb_slice key)
{
    if (!gb_slice_equal(key, gb_slice_from_str(ZONE_TAG)) || e->rings.ignores_zones) {
        return;
    }
    e->rings.has_seen_zone = true;
    if (ring_has(e, peer)) {
        ring_note_change(e);
    }
}

static gb_slice membership_value(const gb_participant *p, const char *group, const char *key)
{
    const gb_record *record =
        gb_map_get(p, GB_LANE_MEMBERSHIP, gb_slice_from_str(group), gb_slice_from_str(key));
    return record == NULL || gb_record_is_tombstone(record) ? gb_slice_make(NULL, 0)
                                                            : gb_record_value(record);
}

/* Two zones with the same hash would count as one, on all nodes alike. */
uint64_t gb_zone_of(const gb_participant *p)
{
    gb_slice name = membership_value(p, GB_GROUP_TAGS, ZONE_TAG);
    return name.len == 0 ? NO_ZONE : gb_fnv1a(GB_FNV1A_BASIS, name);
}

bool gb_zones_differ(const gb_engine *e, const gb_peer *peer)
{
    return e->rings.has_seen_zone && gb_zone_of(peer_participant(e, peer)) != gb_zone_of(e->self);
}

bool gb_follows_zones(const gb_participant *p)
{
    gb_node_record record;
    return gb_node_record_decode(membership_value(p, "node", "self"), &record) == GB_OK &&
           (record.flags & GB_NODE_RECORD_FOLLOWS_ZONES) != 0;
}

bool gb_zones_have_neighbour(const gb_engine *e, const gb_peer *peer)
{
    for (size_t i = 0; e->rings.zones != NULL && i < ZONE_DEGREE; i++) {
        if (e->rings.zones->members[e->self->slot].neighbours[i] == peer->slot) {
            return true;
        }
    }
    return false;
}

/* Whether there are at least two named zones, and every member computes its trees from them. */
static bool members_use_zones(const gb_ring_order *order)
{
    uint64_t first = NO_ZONE;
    bool has_second = false;
    for (uint32_t i = 0; i < order->count; i++) {
        uint16_t slot = order->rings[0][i];
        if (!order->follows_zones[slot]) {
            return false;
        }
        uint64_t zone = order->zones[slot];
        first = first == NO_ZONE ? zone : first;
        has_second = has_second || (zone != NO_ZONE && zone != first);
    }
    return has_second;
}

/* Returns whether any zone has two members. */
static bool link_ring(const gb_ring_order *order, gb_zones *zones, uint32_t ring)
{
    const uint16_t *slots = order->rings[GB_RING_COUNT + ring];
    uint32_t count = order->count;
    zones->zone_count = 0;
    for (uint32_t i = 0, first = 0; i < count; i++) {
        uint16_t slot = slots[i];
        bool is_last = i + 1 == count || order->zones[slots[i + 1]] != order->zones[slot];
        uint16_t successor = slots[is_last ? first : i + 1];
        zones->members[slot].zone = (uint16_t)zones->zone_count;
        zones->members[slot].neighbours[(size_t)2 * ring] = successor;
        zones->members[successor].neighbours[(size_t)2 * ring + 1] = slot;
        zones->zone_count += is_last ? 1 : 0;
        first = is_last ? i + 1 : first;
    }
    return zones->zone_count < count;
}

/* NULL if the members use no zones, or if each is alone in its zone, so that every link crosses. */
static gb_zones *make_zones(gb_engine *e)
{
    const gb_ring_order *order = gb_ring_order_update(e);
    if (order != NULL && !members_use_zones(order)) {
        return NULL;
    }
    uint32_t slots = e->members.peer_count;
    size_t size = sizeof(gb_zones) + slots * sizeof(gb_zone_member);
    gb_zones *zones = gb_alloc(e->allocator, size);
    bool is_useful = zones != NULL && order != NULL && ring_update_neighbours(e);
    if (is_useful) {
        memset(zones, 0xff, size); /* RING_NONE */
        zones->slot_count = slots;
    } else {
        ring_note_change(e); /* to try again */
    }
    for (uint32_t ring = 0; is_useful && ring < ZONE_RING_COUNT; ring++) {
        is_useful = link_ring(order, zones, ring);
    }
    if (!is_useful) {
        gb_free(e->allocator, zones);
        return NULL;
    }
    gb_zones_note_neighbours(zones, e->rings.neighbours);
    return zones;
}

void gb_zones_note_neighbours(gb_zones *zones, const uint16_t *neighbours)
{
    _Static_assert(RING_DEGREE <= 8, "inner_links has a bit for each neighbour");
    for (uint32_t slot = 0; slot < zones->slot_count; slot++) {
        gb_zone_member *member = &zones->members[slot];
        member->near_zones = 0;
        member->inner_links = 0;
        for (size_t i = 0; member->zone != RING_NONE && i < RING_DEGREE; i++) {
            uint16_t other = neighbours[slot * RING_DEGREE + i];
            GB_ASSERT(other < zones->slot_count);
            uint16_t zone = zones->members[other].zone;
            member->near_zones |= gb_zone_bit(zone);
            member->inner_links |= (uint8_t)(zone == member->zone ? 1u << i : 0);
        }
    }
}

void zones_want_neighbours(gb_engine *e)
{
    gb_zones *zones = e->rings.zones;
    for (size_t i = 0; i < ZONE_DEGREE; i++) {
        gb_peer *peer = peer_at(e, zones->members[e->self->slot].neighbours[i]);
        zones->added[i] = RING_NONE;
        if (peer == NULL || peer_is_self(e, peer) || !ring_has(e, peer) ||
            peer_is_passed_over(peer) || peer->is_wanted) {
            continue;
        }
        zones->added[i] = peer->slot;
        ring_want(e, peer);
        peer->is_successor = gb_slice_compare(engine_name(e), peer_name(e, peer)) < 0;
    }
}

static void drop_zones(gb_engine *e)
{
    for (size_t i = 0; e->rings.zones != NULL && i < ZONE_DEGREE; i++) {
        gb_peer *peer = peer_at(e, e->rings.zones->added[i]);
        if (peer != NULL) {
            peer->is_wanted = false;
            peer->is_successor = false;
        }
    }
    gb_free(e->allocator, e->rings.zones);
    e->rings.zones = NULL;
}

void zones_work(gb_engine *e)
{
    if (e->tree.is_settled || e->now < e->rings.changed_at + RING_SETTLE_TIME ||
        engine_is_leaving(e)) {
        return;
    }
    bool had_zones = e->rings.zones != NULL;
    drop_zones(e);
    e->rings.zones = make_zones(e);
    if (e->rings.zones != NULL) {
        zones_want_neighbours(e);
    }
    if (had_zones || e->rings.zones != NULL) {
        engine_plan(e, JOB_DIALS, e->now);
        engine_look_at_nat(e);
    }
}
