/* SPDX-License-Identifier: Apache-2.0 */
/* candidates.c: see candidates.h. */
#include "engine/shared/candidates.h"

#include <goferbroke/messaging.h>

#include "engine/core/context.h"
#include "engine/core/peer.h"
#include "engine/shared/table.h"
#include "platform/alloc.h"
#include "platform/hash.h"

#define ZONE_MASK ((UINT64_C(1) << GB_ZONE_HASH_BITS) - 1)
/* An outage: one member in OUTAGE_SHARE, and at least OUTAGE_MEMBERS_MIN, failed in OUTAGE_ONSET.
 */
#define OUTAGE_SHARE 4u
#define OUTAGE_MEMBERS_MIN 3u
#define OUTAGE_ONSET (10 * ENGINE_S)

const gb_participant *gb_candidate_at(const gb_engine *e, const gb_shared_table *table,
                                      uint32_t slot)
{
    const gb_peer *peer = peer_at(e, slot);
    bool is_candidate =
        peer != NULL && slot != e->self->slot && peer_is_live(peer) && table->rules->can_hold(peer);
    return is_candidate ? peer_participant(e, peer) : NULL;
}

uint64_t gb_candidate_zone(const gb_engine *e, const gb_participant *p)
{
    const gb_record *tag = p->is_self || peer_at(e, p->slot)->may_have_tags
                               ? gb_map_get(p, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TAGS),
                                            gb_slice_from_str("zone"))
                               : NULL;
    if (tag == NULL || tag->value_size == 0) {
        return 0;
    }
    return (gb_fnv1a(GB_FNV1A_BASIS, gb_record_value(tag)) | 1) & ZONE_MASK;
}

static gb_candidate read_slot(const gb_engine *e, const gb_shared_table *table, uint32_t slot)
{
    const gb_participant *p = slot == e->self->slot ? e->self : gb_candidate_at(e, table, slot);
    if (p == NULL) {
        return (gb_candidate){0};
    }
    return (gb_candidate){
        .name_hash = p->name_hash, .zone = gb_candidate_zone(e, p) & ZONE_MASK, .is_present = 1};
}

static bool is_same(gb_candidate a, gb_candidate b)
{
    return a.is_present == b.is_present && a.name_hash == b.name_hash && a.zone == b.zone;
}

static void count_candidate(gb_candidates *c, gb_candidate candidate, int sign)
{
    c->count += candidate.is_present ? (uint32_t)sign : 0;
    uint64_t zone = candidate.zone;
    if (zone == 0) {
        return;
    }
    c->zoned_count += (uint32_t)sign;
    c->has_zones = false;
    for (uint32_t bit = 0; bit < GB_ZONE_HASH_BITS; bit++) {
        uint16_t count = (uint16_t)(c->zone_bit_counts[bit] + sign * (int)(zone >> bit & 1));
        c->zone_bit_counts[bit] = count;
        c->has_zones = c->has_zones || (count != 0 && count != c->zoned_count);
    }
}

/* Returns whether the slot's candidate has changed. */
static bool follow_slot(const gb_engine *e, gb_shared_table *table, uint32_t slot)
{
    gb_candidates *c = &table->candidates;
    GB_ASSERT(slot < c->slot_count);
    table->step_count++;
    const gb_peer *peer = peer_at(e, slot);
    if (peer != NULL && !peer_is_live(peer)) {
        gb_slot_set_add(&c->departed, slot);
        c->recent_deaths_max += peer->status == GB_STATUS_DEAD ? 1 : 0;
    }
    const gb_candidate candidate = read_slot(e, table, slot);
    if (is_same(candidate, c->by_slot[slot])) {
        return false;
    }
    count_candidate(c, c->by_slot[slot], -1);
    count_candidate(c, candidate, 1);
    c->by_slot[slot] = candidate;
    return true;
}

static gb_err reserve(gb_engine *e, gb_shared_table *table)
{
    gb_candidates *c = &table->candidates;
    uint32_t count = e->members.peer_count;
    if (count <= c->slot_count) {
        return GB_OK;
    }
    gb_candidate *by_slot = gb_realloc_array(e->allocator, c->by_slot, count, sizeof *by_slot);
    if (by_slot == NULL) {
        return GB_ENOMEM;
    }
    memset(by_slot + c->slot_count, 0, (count - c->slot_count) * sizeof *by_slot);
    for (uint32_t slot = c->slot_count; slot < gb_map_slot_end(e->map); slot++) {
        gb_slot_set_add(&c->marked, slot);
    }
    c->by_slot = by_slot;
    c->slot_count = count;
    e->shared.member_marks[table->rules->lane] = &c->marked;
    return GB_OK;
}

gb_err gb_candidates_follow(gb_engine *e, gb_shared_table *table, gb_candidates_change *out)
{
    gb_candidates *c = &table->candidates;
    if (reserve(e, table) != GB_OK) {
        return GB_ENOMEM;
    }
    bool had_zones = c->has_zones;
    bool has_self_changed =
        follow_slot(e, table, e->self->slot) || c->own_generation != e->self->generation;
    c->own_generation = e->self->generation;
    *out = GB_CANDIDATES_SAME;
    for (uint32_t slot = 0; gb_slot_set_next(&c->marked, &slot); slot++) {
        if (follow_slot(e, table, slot)) {
            gb_slot_set_add(&c->changed, slot);
            *out = GB_CANDIDATES_SOME;
        }
    }
    gb_slot_set_clear(&c->marked);
    if (has_self_changed || had_zones != c->has_zones) {
        gb_slot_set_clear(&c->changed);
        *out = GB_CANDIDATES_ALL;
    }
    return GB_OK;
}

void gb_candidates_deinit(gb_engine *e, gb_shared_table *table)
{
    e->shared.member_marks[table->rules->lane] = NULL;
    gb_free(e->allocator, table->candidates.by_slot);
}

static bool is_outage(const gb_engine *e, uint32_t recent_deaths)
{
    uint32_t failed = e->members.member_counts[GB_STATUS_SUSPECT] + recent_deaths;
    return failed >= OUTAGE_MEMBERS_MIN &&
           failed * OUTAGE_SHARE >= failed + e->members.member_counts[GB_STATUS_ALIVE];
}

bool gb_candidates_detect_outage(const gb_engine *e, gb_candidates *candidates)
{
    if (!is_outage(e, candidates->recent_deaths_max)) {
        return false;
    }
    uint32_t deaths = 0;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = peer_at(e, slot);
        bool is_dead = peer != NULL && peer->status == GB_STATUS_DEAD;
        deaths += is_dead && e->now - peer->departed_at < OUTAGE_ONSET ? 1 : 0;
    }
    candidates->recent_deaths_max = deaths;
    return is_outage(e, deaths);
}

bool gb_candidates_check(const gb_engine *e, const gb_shared_table *table)
{
    const gb_candidates *c = &table->candidates;
    if (c->by_slot == NULL || gb_candidates_has_any(&c->marked) ||
        c->own_generation != e->self->generation) {
        return false;
    }
    uint32_t count = 0;
    uint64_t first_zone = 0;
    bool has_zones = false;
    for (uint32_t slot = 0; slot < c->slot_count; slot++) {
        const gb_candidate candidate = read_slot(e, table, slot);
        GB_ASSERT(is_same(candidate, c->by_slot[slot]));
        count += candidate.is_present ? 1 : 0;
        first_zone = first_zone != 0 ? first_zone : candidate.zone;
        has_zones = has_zones || (candidate.zone != 0 && candidate.zone != first_zone);
    }
    GB_ASSERT(count == c->count && has_zones == c->has_zones);
    return true;
}
