/* SPDX-License-Identifier: Apache-2.0 */
/* leave.h: leaving the cluster. */
#ifndef GB_ENGINE_SESSION_LEAVE_H
#define GB_ENGINE_SESSION_LEAVE_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

/* Enters PHASE_DRAINING. */
void gb_leave_drain(gb_engine *e);
/* Enters PHASE_LEAVING, once the drain has ended. */
void gb_leave_publish(gb_engine *e);
/* A PONG has arrived on a member link, in any phase. */
void gb_leave_pong(gb_engine *e, gb_link *link, uint32_t request_id);
void gb_leave_check_link(const gb_engine *e, const gb_link *link);

/* The rest may be called only while engine_is_leaving. */

/* Dials the neighbours that have no link, and passes over those that cannot be reached. */
void leave_reach_neighbours(gb_engine *e);
/* Sends the leave on a member link, and asks for an acknowledgement behind it. */
void leave_feed(gb_engine *e, gb_link *link);
/* This node has answered a PING on the link. */
void leave_pinged(gb_engine *e, gb_link *link);
/* Stops the engine if the leave is done. Otherwise it returns when to look again. */
gb_time_us leave_check(gb_engine *e);

#endif
