/* SPDX-License-Identifier: Apache-2.0 */
/* members.h: adding members and starting their new generations. */
#ifndef GB_ENGINE_MEMBERSHIP_MEMBERS_H
#define GB_ENGINE_MEMBERSHIP_MEMBERS_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"
#include "engine/core/peer.h"

/* An accusation of a former life stands so long after the later one has come. Taken back at once it
 * would reach others before they hear of the later life, and mean that the former one is back. */
#define ENGINE_RETRACT_PAUSE (2 * ENGINE_S)

/* The peer of (name, generation): added, or renewed where the generation is greater. NULL: an older
 * life than known, buried (unless `is_answering`: the node itself speaks), over the limit, or no
 * memory. */
gb_peer *peer_learn(gb_engine *e, gb_slice name, uint64_t generation, uint64_t incarnation,
                    bool is_answering);
/* A later life of a known name begins. */
gb_err peer_renew(gb_engine *e, gb_peer *peer, uint64_t generation);
/* What HELLO or WELCOME says of its sender. */
void peer_hello(gb_engine *e, gb_peer *peer, const gb_hello *hello);
/* A member that was reaped has answered, or its record has arrived. */
void peer_has_returned(gb_engine *e, gb_peer *peer);

#endif
