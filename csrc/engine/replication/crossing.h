/* SPDX-License-Identifier: Apache-2.0 */
/* crossing.h: how the members of a zone settle which of them receives a bulk transfer. */
#ifndef GB_ENGINE_REPLICATION_CROSSING_H
#define GB_ENGINE_REPLICATION_CROSSING_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"
#include "engine/core/peer.h"

/* Handles a PAUSED frame. */
void gb_crossing_paused(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
/* This node already had most of a frame that came over `link`. */
void gb_crossing_overtaken(gb_engine *e, gb_link *link, gb_peer *peer, const gb_deltas *deltas);

#endif
