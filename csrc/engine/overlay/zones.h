/* SPDX-License-Identifier: Apache-2.0 */
/* zones.h: the members' zones, and the rings inside each zone (docs/design/PUSH.md). */
#ifndef GB_ENGINE_OVERLAY_ZONES_H
#define GB_ENGINE_OVERLAY_ZONES_H

#include <goferbroke/engine.h>

#include "engine/core/context.h"
#include "engine/core/peer.h"

/* One ring would connect a zone, but its paths would grow linearly with the zone. */
#define ZONE_RING_COUNT 2u
#define ZONE_DEGREE ((size_t)2 * ZONE_RING_COUNT)

typedef struct gb_zone_member {
    uint16_t zone;                    /* less than `zone_count`; RING_NONE: not on the rings */
    uint16_t neighbours[ZONE_DEGREE]; /* the successor and the predecessor on each ring */
    /* About its neighbours on the global rings, so that a search need not read their rows. */
    uint8_t near_zones;  /* the gb_zone_bit of each */
    uint8_t inner_links; /* bit i: neighbour i is in this member's zone */
} gb_zone_member;

/* Several zones can have the same bit. */
static inline uint8_t gb_zone_bit(uint32_t zone)
{
    return (uint8_t)(1u << zone % 8);
}

/* The zones when the members last settled. Members without a zone count as one more zone. */
typedef struct gb_zones {
    uint16_t added[ZONE_DEGREE]; /* the members that only the zone's rings make this node's
                                    neighbours, or RING_NONE */
    uint32_t zone_count;
    uint32_t slot_count;
    gb_zone_member members[]; /* by slot */
} gb_zones;

/* Whether the trees follow zones, and `rings.zones` is up to date. */
static inline bool zones_are_current(const gb_engine *e)
{
    return e->rings.zones != NULL && e->tree.is_computed;
}
/* Whether `peer` is a neighbour only on the rings of this node's zone, and so not an observer. */
static inline bool zones_add_neighbour(const gb_engine *e, const gb_peer *peer)
{
    for (size_t i = 0; e->rings.zones != NULL && i < ZONE_DEGREE; i++) {
        if (e->rings.zones->added[i] == peer->slot) {
            return true;
        }
    }
    return false;
}
/* Whether the trees follow zones, and `peer` is in another zone than this node. */
static inline bool zones_separate(const gb_engine *e, const gb_peer *peer)
{
    const gb_zones *zones = e->rings.zones;
    return zones_are_current(e) && peer->slot < zones->slot_count &&
           zones->members[peer->slot].zone != zones->members[e->self->slot].zone;
}
/* Whether `peer` and this node have different tags `zone`. Unlike zones_separate, it also works
 * while the members change, but it costs two look-ups. */
bool gb_zones_differ(const gb_engine *e, const gb_peer *peer);
/* Whether `peer` was next to this node in its zone when the members last settled. */
bool gb_zones_have_neighbour(const gb_engine *e, const gb_peer *peer);
/* Sets `near_zones` and `inner_links` from the table of ring_update_neighbours. */
void gb_zones_note_neighbours(gb_zones *zones, const uint16_t *neighbours);
/* The hash of its tag `zone`, or 0. */
uint64_t gb_zone_of(const gb_participant *p);
bool gb_follows_zones(const gb_participant *p);
/* The tag `key` of a member, or of this node, was set or deleted. */
void zones_note_tag(gb_engine *e, const gb_peer *peer, gb_slice key);
/* Rebuilds `rings.zones` when the members have settled. It runs before ring_tree_work in a flush.
 */
void zones_work(gb_engine *e);
/* Marks this node's neighbours in its zone as wanted, after those on the global rings. Needs
 * `rings.zones`, which may be outdated. */
void zones_want_neighbours(gb_engine *e);

#endif
