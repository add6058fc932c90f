/* SPDX-License-Identifier: Apache-2.0 */
/* detector_actions.h: carrying out the decisions of the host's failure detector. */
#ifndef GB_ENGINE_MEMBERSHIP_DETECTOR_ACTIONS_H
#define GB_ENGINE_MEMBERSHIP_DETECTOR_ACTIONS_H

#include <goferbroke/engine.h>

#include "engine/core/peer.h"

gb_peer *find_peer(gb_engine *e, const gb_action *action);
void act_dead(gb_engine *e, gb_peer *peer);
void act_probe_through(gb_engine *e, const gb_action *action);
void act_tick(gb_engine *e, uint64_t interval_us);
/* Call it once a round while `verdicts_at` or `has_spare_verdicts` is set. */
void gb_publish_due_verdicts(gb_engine *e);

#endif
