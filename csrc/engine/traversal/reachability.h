/* SPDX-License-Identifier: Apache-2.0 */
/* reachability.h: finds out whether this node is behind NAT, and publishes how to reach it then.
 *
 * A node that accepts a link dials back, and reports a failure (dial_back.c). The dialler keeps up
 * to ENGINE_HOMES_MAX such links open as its homes. Others reach it through those members. */
#ifndef GB_ENGINE_TRAVERSAL_REACHABILITY_H
#define GB_ENGINE_TRAVERSAL_REACHABILITY_H

#include "engine/core/link.h"
#include "engine/core/peer.h"

#define ENGINE_HOMES_MAX 2u

/* What a member behind NAT has published. Slices are lent until the map changes. */
typedef struct gb_homes {
    gb_slice observed;
    uint32_t count;
    gb_slice names[ENGINE_HOMES_MAX];
} gb_homes;

void reachability_read(const gb_engine *e, const gb_peer *peer, gb_homes *out);
void reachability_dial_back(gb_engine *e, gb_link *link, const gb_frame *frame);
/* Dials a member for a direct link, which replaces a punched or relayed one. Returns false if no
 * dial began. */
bool reachability_dial_home(gb_engine *e, gb_peer *peer);
/* Returns when it has work next. */
gb_time_us reachability_due(gb_engine *e);

#endif
