/* SPDX-License-Identifier: Apache-2.0 */
/* bulk.h: a second connection between two members, which carries only bulk requests. It has no
 * peer, no gossip and no heartbeats, and its end says nothing about the member. */
#ifndef GB_ENGINE_SESSION_BULK_H
#define GB_ENGINE_SESSION_BULK_H

#include "engine/core/link.h"

/* Whether a HELLO or WELCOME has the name, generation and instance number of a live member, and
 * both sides support calls. */
bool bulk_is_member(const gb_engine *e, const gb_hello *hello);
void bulk_open(gb_engine *e, gb_link *link);
void bulk_welcome(gb_engine *e, gb_link *link, const gb_hello *hello);
/* Closes the link if it is idle. Returns when to look again. */
gb_time_us bulk_due(gb_engine *e, gb_link *link);

#endif
