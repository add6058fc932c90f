/* SPDX-License-Identifier: Apache-2.0 */
/* rings.h: the hash rings that decide which members are linked. */
#ifndef GB_ENGINE_OVERLAY_RINGS_H
#define GB_ENGINE_OVERLAY_RINGS_H

#include <goferbroke/engine.h>

#include "engine/core/peer.h"

void ring_update(gb_engine *e);
/* One member more (announced and live), or one less: the rings are told only where that concerns
 * our own places. */
void ring_joined(gb_engine *e, const gb_peer *peer);
void ring_left(gb_engine *e, const gb_peer *peer);
/* The invariants of what ring_update leaves behind. */
void ring_check(const gb_engine *e);

#endif
