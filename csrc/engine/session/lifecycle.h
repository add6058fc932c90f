/* SPDX-License-Identifier: Apache-2.0 */
/* lifecycle.h: establishing and closing links, and stopping the engine. */
#ifndef GB_ENGINE_SESSION_LIFECYCLE_H
#define GB_ENGINE_SESSION_LIFECYCLE_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"

#define ENGINE_DUPLICATE_BOUND (2 * ENGINE_S)

/* Stop for good: all links close, commands are refused from now on. */
void engine_stop(gb_engine *e);
/* Make an open member link of it: peer, duplicates, heartbeats, first exchange. */
void link_established(gb_engine *e, gb_link *link, gb_peer *peer, const gb_hello *hello);
/* A PONG came: it may settle a duplicate or acknowledge a leave. */
void link_pong(gb_engine *e, gb_link *link, uint32_t request_id);
/* Strangers are bounded by themselves, door by door, so that those at one do not close the other;
 * and they leave room for our own dials. A newcomer takes the place of the one that has waited
 * longest: whoever has something to say has said it within a round trip. Those that have said their
 * HELLO, and wait until their name is known to be free, stay as long as the silent ones take more
 * than their reserve; that itself is left to them, or each newcomer would oust the one before. */
bool make_room(gb_engine *e, uint8_t role);

#endif
