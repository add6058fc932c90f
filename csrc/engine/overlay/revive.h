/* SPDX-License-Identifier: Apache-2.0 */
/* revive.h: after joining, redials seeds and departed members to heal partitions. */
#ifndef GB_ENGINE_OVERLAY_REVIVE_H
#define GB_ENGINE_OVERLAY_REVIVE_H

#include <goferbroke/engine.h>

/* A member is dead now, or has left. */
void join_somebody_departed(gb_engine *e);
/* Plans a dial, because a seed may be missing now. */
void gb_revive_search_soon(gb_engine *e);
/* Starts the dials that are due, and returns the time of the next one. The node must have joined.
 */
gb_time_us gb_revive_due(gb_engine *e);

#endif
