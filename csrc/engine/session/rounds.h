/* SPDX-License-Identifier: Apache-2.0 */
/* rounds.h: the periodic gossip round, and the timers of each link. */
#ifndef GB_ENGINE_SESSION_ROUNDS_H
#define GB_ENGINE_SESSION_ROUNDS_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"

/* One exchange with a uniformly random member: keeps the cluster whole whatever the rings say. */
#define ENGINE_RANDOM_INTERVAL (30 * ENGINE_S)

/* Begins a round. It is JOB_ROUND. */
void gossip_round(gb_engine *e);
/* Visits, heartbeats and exchanges that are due. Call it after gossip_round. */
void gossip_due(gb_engine *e);

#endif
