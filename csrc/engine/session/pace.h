/* SPDX-License-Identifier: Apache-2.0 */
/* pace.h: decides which heartbeats a healthy link may skip. */
#ifndef GB_ENGINE_SESSION_PACE_H
#define GB_ENGINE_SESSION_PACE_H

#include "engine/core/context.h"
#include "engine/core/link.h"

/* After a sign of trouble, and on a new link, no heartbeat is skipped for this long. */
#define ENGINE_PACE_ALERT (10 * ENGINE_S)
/* gb_link.heartbeat.turn counts modulo this, which every stride divides. */
#define ENGINE_PACE_TURNS 60u

/* Something may be wrong in the cluster: each link's next heartbeat is a real one. */
static inline void pace_alert(gb_engine *e)
{
    e->rounds.alert_until = e->now + ENGINE_PACE_ALERT;
}
/* Whether the link and this node are healthy enough to skip a heartbeat now. */
bool pace_is_calm(const gb_engine *e, const gb_link *link);
/* How many heartbeats to offer to skip after the one that this node sends now. */
uint8_t pace_offer(const gb_engine *e, const gb_link *link);
/* How many of the `offered` heartbeats this node agrees to skip. */
uint8_t pace_grant(const gb_engine *e, const gb_link *link, uint8_t offered);

#endif
