/* SPDX-License-Identifier: Apache-2.0 */
/* retention.h: removing dead and departed members, and keeping their tombstones. */
#ifndef GB_ENGINE_MEMBERSHIP_RETENTION_H
#define GB_ENGINE_MEMBERSHIP_RETENTION_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"
#include "engine/core/peer.h"

/* Forget whose time as dead or left is over. Returns when to look again. */
gb_time_us peer_forget_departed(gb_engine *e);
/* Call when bytes arrive from a member, and before a member's link opens. After a long absence it
 * dooms the open links to members. */
void gb_retention_note_contact(gb_engine *e);
/* Does an INDEX name a life that is forgotten, to somebody who does not know it (any more)? Then
 * nothing is to be learned but what the other's grave knows, that ours opens for no less. */
bool peer_is_over(gb_engine *e, const gb_index_entry *entry);
/* What an INDEX on `link` says of the departure of `peer`. */
void peer_note_departed(gb_engine *e, gb_peer *peer, const gb_link *link,
                        const gb_index_entry *entry);
/* Is our accusation of this name about a life before the present one? It ends by itself. */
bool peer_is_former(const gb_engine *e, gb_slice name);
/* Names that were mentioned and of which nothing ever came make room. false: there are none. */
bool forget_unheard(gb_engine *e);
/* Those who departed longest ago make room, before their time: their graves keep them from coming
 * back. Some at a time and once a second, since all members are looked through: a frame may name
 * thousands. false: there are none, or it is too early. */
bool forget_eldest(gb_engine *e);

#endif
