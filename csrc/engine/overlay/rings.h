/* SPDX-License-Identifier: Apache-2.0 */
/* rings.h: the hash rings that decide which members are linked. */
#ifndef GB_ENGINE_OVERLAY_RINGS_H
#define GB_ENGINE_OVERLAY_RINGS_H

#include <goferbroke/engine.h>

#include "engine/core/peer.h"
#include "platform/hash.h"

#define RING_DEGREE ((size_t)2 * GB_RING_COUNT)
#define RING_NONE UINT16_MAX
/* After this time without a change of members, the other nodes are assumed to know the same. */
#define RING_SETTLE_TIME ENGINE_S

static inline uint64_t place_of_hash(uint64_t name_hash, uint32_t ring)
{
    return gb_hash_mix(name_hash ^ (UINT64_C(0x9e3779b97f4a7c15) * (ring + 1)));
}
static inline void ring_want(gb_engine *e, gb_peer *peer)
{
    peer->is_wanted = true;
    gb_slot_set_add(&e->rings.dialled, peer->slot);
}
/* Whether a member has places on the rings. This node always has. */
static inline bool ring_has(const gb_engine *e, const gb_peer *peer)
{
    return (peer_is_live(peer) && peer->is_announced) || peer_is_self(e, peer);
}
/* The number of members up to which an existing full mesh is kept. */
static inline uint32_t ring_mesh_kept_max(const gb_engine *e)
{
    return e->settings.full_mesh_max + e->settings.full_mesh_max / 4;
}
/* Brings `rings.neighbours` up to date: RING_DEGREE slots for each of `rings.neighbour_slots`
 * slots, the successor and the predecessor on each ring, or RING_NONE for a slot that is not on the
 * rings. The table is kept until the members change. Returns false without memory. */
bool ring_update_neighbours(gb_engine *e);
void ring_update(gb_engine *e);
/* The computed trees are outdated. New ones follow after RING_SETTLE_TIME without a change. */
void ring_note_change(gb_engine *e);
/* One member more (announced and live), or one less: the rings are told only where that concerns
 * our own places. */
void ring_joined(gb_engine *e, const gb_peer *peer);
void ring_left(gb_engine *e, const gb_peer *peer);
/* The member has restarted, or its record has other flags. `before` is a copy from before that. */
void gb_ring_member_changed(gb_engine *e, const gb_peer *before, const gb_peer *peer);
/* The invariants of what ring_update leaves behind. */
void ring_check(const gb_engine *e);

#endif
