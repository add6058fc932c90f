/* SPDX-License-Identifier: Apache-2.0 */
/* holders.pml: which changes make one node review one entry (csrc/engine/shared/holders.c and candidates.c).
 *
 * MISSES_NO_REVIEW: while the node has no review planned, a review would neither publish nor withdraw its copy. So sync.pml may
 * let each member act at any time. */

#include "common.pml"

#define MISSES_NO_REVIEW 1

/* The key prefers the lower slots. */
#define SLOTS 4
#define SELF 2
#define NO_ZONE 0
#define ABSENT 3 /* dead, left, forgotten, or of a release that holds nothing */

byte zone[SLOTS];
/* One bit for each slot. */
byte copies;
byte unswept;
/* The entry is in the list `changed` or `waiting`. */
bool is_planned = true;

byte slot, new_zone;
hidden byte i, zones, domains, domains_before, others, had_zones, must_publish, must_withdraw;

#define ARE_TWO(set) (((set) & ((set) - 1)) != 0)
#define ZONE_BIT(n) (BIT(zone[n]) & ~(BIT(NO_ZONE) | BIT(ABSENT)))
#define DOMAIN(n) (ARE_TWO(zones) -> ZONE_BIT(n) : BIT(n))

inline find_zones()
{
    zones = ZONE_BIT(0) | ZONE_BIT(1) | ZONE_BIT(2) | ZONE_BIT(3)
}

/* act_on and turn_at, without the waits. */
inline decide()
{
    find_zones();
    others = 0;
    domains = 0;
    domains_before = 0;
    for (i : 0 .. SLOTS - 1) {
        if
        :: i != SELF && zone[i] != ABSENT && (copies & BIT(i)) ->
            others++;
            domains = domains | DOMAIN(i);
            domains_before = domains_before | (i < SELF -> DOMAIN(i) : 0)
        :: else
        fi
    }
    must_publish = !(copies & BIT(SELF)) && !ARE_TWO(domains) && (others < 2 || (DOMAIN(SELF) & ~domains));
    must_withdraw = (copies & BIT(SELF)) && ARE_TWO(domains) && (ARE_TWO(domains_before) || !(DOMAIN(SELF) & ~domains_before))
}

#ifdef WITHOUT_SWEEP_AT_DEPARTURE
#define NEEDS_SWEEP (new_zone != ABSENT)
#elif defined(WITHOUT_SWEEP_AT_RETURN)
#define NEEDS_SWEEP (zone[slot] != ABSENT)
#elif defined(WITHOUT_SWEEP_AT_MOVE)
#define NEEDS_SWEEP (zone[slot] == ABSENT || new_zone == ABSENT)
#else
#define NEEDS_SWEEP true
#endif

/* A member joins, departs, returns or moves to another zone. */
inline change_member()
{
    printf("node %d changes from zone %d to zone %d\n", slot, zone[slot], new_zone);
    find_zones();
    had_zones = ARE_TWO(zones);
    unswept = unswept | (slot != SELF && NEEDS_SWEEP -> BIT(slot) : 0);
    zone[slot] = new_zone;
    find_zones();
    if
#ifndef WITHOUT_OWN_ZONE
    :: slot == SELF -> is_planned = true; unswept = 0
#endif
#ifndef WITHOUT_ZONE_COUNT
    :: had_zones != ARE_TWO(zones) -> is_planned = true; unswept = 0
#endif
    :: else
    fi
}

/* A lane also loses its copy when its member restarts or is forgotten. Another member may then take the slot. */
inline change_lane()
{
    printf("node %d gains or loses its copy\n", slot);
    copies = copies ^ BIT(slot);
#ifdef WITHOUT_DEPARTED_LANES
    is_planned = is_planned || zone[slot] != ABSENT
#else
    is_planned = true
#endif
}

active proctype node()
{
    do
    :: d_step { !is_planned && !unswept -> decide(); CHECK(MISSES_NO_REVIEW, !must_publish && !must_withdraw); skip }
    :: d_step { is_planned ->
        printf("node %d reviews the entry\n", SELF);
        decide();
        copies = copies ^ (must_publish || must_withdraw -> BIT(SELF) : 0);
        is_planned = false
    }
    :: atomic {
        select (slot : 0 .. 3);
        select (new_zone : 0 .. 3);
        if
        :: d_step { new_zone != zone[slot] && !(slot == SELF && new_zone == ABSENT) -> change_member(); skip }
        :: d_step { new_zone == 0 -> change_lane() }
        :: d_step { new_zone == 0 && (unswept & BIT(slot)) ->
            printf("node %d sweeps the lane of node %d\n", SELF, slot);
            is_planned = is_planned || (copies & BIT(slot));
            unswept = unswept & ~BIT(slot)
        }
        :: else
        fi;
        slot = 0;
        new_zone = 0
    }
    od
}
