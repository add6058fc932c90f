/* SPDX-License-Identifier: Apache-2.0 */
/* dial.h: dialling ring neighbours, and closing links that are no longer wanted. */
#ifndef GB_ENGINE_OVERLAY_DIAL_H
#define GB_ENGINE_OVERLAY_DIAL_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"

#define ENGINE_DIAL_BACKOFF_MIN (200 * ENGINE_MS)
#define ENGINE_DIAL_BACKOFF_MAX (10 * ENGINE_S)

/* Dial wanted members that have no link, close unwanted links. Returns when to look again. */
gb_time_us ring_due(gb_engine *e);
void ring_dial_failed(gb_engine *e, gb_peer *peer);
bool ring_dial(gb_engine *e, gb_peer *peer, gb_link_purpose purpose);

#endif
