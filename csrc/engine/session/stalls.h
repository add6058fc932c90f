/* SPDX-License-Identifier: Apache-2.0 */
/* stalls.h: notices members whose links open and then stop carrying data, again and again. */
#ifndef GB_ENGINE_SESSION_STALLS_H
#define GB_ENGINE_SESSION_STALLS_H

#include "engine/core/link.h"
#include "engine/core/peer.h"

/* An open member link is closing. `sibling` is another open link to its peer, or NULL. */
void stalls_link_closed(gb_engine *e, const gb_link *link, const gb_link *sibling, uint8_t cause);
/* A link to `peer` has opened, and it is the only one. */
void stalls_link_opened(gb_engine *e, const gb_peer *peer);

#endif
