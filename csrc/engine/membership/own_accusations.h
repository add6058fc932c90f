/* SPDX-License-Identifier: Apache-2.0 */
/* own_accusations.h: publishing and retracting this node's suspicion reports. */
#ifndef GB_ENGINE_MEMBERSHIP_OWN_ACCUSATIONS_H
#define GB_ENGINE_MEMBERSHIP_OWN_ACCUSATIONS_H

#include <goferbroke/engine.h>

#include "engine/core/peer.h"

/* Take back our accusation of this name, if one stands. */
void act_retract(gb_engine *e, gb_slice target);
/* Somebody holds a life for a member that lies in a grave here. If it lives, it refutes this, and
 * opens the grave with that. */
void act_accuse_buried(gb_engine *e, gb_slice target, uint64_t generation, uint64_t incarnation);
void publish_accusation(gb_engine *e, gb_slice target, const gb_accusation *accusation);
bool own_accusation(const gb_engine *e, gb_slice target, gb_accusation *out);
void act_accuse(gb_engine *e, gb_peer *peer, const gb_action *action);

#endif
