/* SPDX-License-Identifier: Apache-2.0 */
/* candidates.h: the members that can hold a table's entries, and their zones.
 *
 * A candidate is this node, or a live member that keeps the table. Only the members that
 * gb_holders_mark has named are looked at again. */
#ifndef GB_ENGINE_SHARED_CANDIDATES_H
#define GB_ENGINE_SHARED_CANDIDATES_H

#include "engine/core/base.h"
#include "engine/core/slot_set.h"
#include "state/map.h"

#define GB_ZONE_HASH_BITS 63

struct gb_shared_table;

/* All zero for a slot without a candidate. */
typedef struct gb_candidate {
    uint64_t name_hash;
    uint64_t zone : GB_ZONE_HASH_BITS; /* see gb_candidate_zone */
    uint64_t is_present : 1;
} gb_candidate;

/* Starts zeroed. */
typedef struct gb_candidates {
    gb_candidate *by_slot;
    uint32_t slot_count;
    uint32_t count;
    uint32_t zoned_count;
    /* How many candidates have each bit in their zone. With one zone, that is none or all. */
    uint16_t zone_bit_counts[GB_ZONE_HASH_BITS];
    bool has_zones; /* at least two */
    uint64_t own_generation;
    uint32_t recent_deaths_max; /* an upper bound, which saves counting them */

    gb_slot_set marked;   /* `by_slot` may be outdated */
    gb_slot_set changed;  /* holders.c has yet to review the entries in their lanes */
    gb_slot_set departed; /* departed.c has yet to drop their copies */
} gb_candidates;

typedef enum gb_candidates_change {
    GB_CANDIDATES_SAME,
    GB_CANDIDATES_SOME, /* it concerns the entries that the members in `changed` publish */
    GB_CANDIDATES_ALL,  /* it concerns every entry */
} gb_candidates_change;

static inline bool gb_candidates_has_any(const gb_slot_set *set)
{
    uint32_t slot = 0;
    return gb_slot_set_next(set, &slot);
}

/* Brings the table's candidates up to date. Errors (nothing changed): GB_ENOMEM. */
gb_err gb_candidates_follow(gb_engine *e, struct gb_shared_table *table, gb_candidates_change *out);
void gb_candidates_deinit(gb_engine *e, struct gb_shared_table *table);
/* Whether so many members have just failed that a network outage is a likely cause. */
bool gb_candidates_detect_outage(const gb_engine *e, gb_candidates *candidates);
/* Whether gb_candidates_follow has nothing to do. If so, asserts that it has missed no change. */
bool gb_candidates_check(const gb_engine *e, const struct gb_shared_table *table);

/* These two read the members themselves, so they are never outdated. */

/* NULL: the slot has no candidate other than this node. */
const gb_participant *gb_candidate_at(const gb_engine *e, const struct gb_shared_table *table,
                                      uint32_t slot);
/* A hash of the member's zone; 0: it has none. */
uint64_t gb_candidate_zone(const gb_engine *e, const gb_participant *p);

#endif
