/* SPDX-License-Identifier: Apache-2.0 */
/* route.h: a shortest-path tree over the links that the rings imply. Every node knows every member,
 * so the caller can compute the whole tree, and relays need not agree about the membership.
 * With zones, the route follows overlay/origin_tree.h, and shortest paths reach what that misses.
 */
#ifndef GB_ENGINE_MESSAGING_ROUTE_H
#define GB_ENGINE_MESSAGING_ROUTE_H

#include "engine/core/slot_set.h"
#include "engine/messaging/state.h"

#define ROUTE_NONE UINT16_MAX

/* What one call has learnt about its paths. */
typedef struct gb_route_limits {
    /* Breaks that were reported before this time may be tried again, if nothing else is left. */
    gb_time_us retried_at;
    /* Members that relay only where no others can; NULL: none. */
    gb_slot_set *doubted;
} gb_route_limits;

typedef struct gb_route_place {
    uint16_t parent;        /* ROUTE_NONE: not reached */
    uint16_t first;         /* the member on this path that this node is linked to */
    uint32_t target;        /* set by the caller before route_encode; at first GB_ROUTE_NO_TARGET */
    uint32_t children_size; /* not 0 after route_encode if the member relays */
    uint32_t size;          /* of its encoded node; 0: not part of the route */
    uint32_t offset;        /* of that node in `bytes` */
    uint32_t filled;        /* where the next child goes */
} gb_route_place;

typedef struct gb_route {
    gb_route_place *places; /* by slot */
    uint16_t *order; /* the members that were reached, parents first; self is not among them */
    uint32_t count;
    uint8_t *bytes;
} gb_route;

/* Finds a path to every member that takes calls. Only members that are alive relay. Both functions
 * return false without memory; route_free is needed in any case. */
bool route_search(gb_engine *e, const gb_route_limits *limits, gb_route *out);
/* Encodes the branches that lead to targets. */
bool route_encode(const gb_engine *e, gb_route *route);
void route_free(const gb_engine *e, gb_route *route);

#endif
