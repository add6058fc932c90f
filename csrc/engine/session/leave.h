/* SPDX-License-Identifier: Apache-2.0 */
/* leave.h: leaving the cluster. These functions may be called only while engine_is_leaving. */
#ifndef GB_ENGINE_SESSION_LEAVE_H
#define GB_ENGINE_SESSION_LEAVE_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

/* Dials the neighbours that have no link, and passes over those that cannot be reached. */
void leave_reach_neighbours(gb_engine *e);
/* Sends the leave on a member link, and asks for an acknowledgement behind it. */
void leave_feed(gb_engine *e, gb_link *link);
/* The PONG for link->leave.ping has arrived. */
void gb_leave_answered(gb_engine *e, gb_link *link);
/* This node has answered a PING on the link. */
void leave_pinged(gb_engine *e, gb_link *link);
/* Stops the engine if the leave is done. Otherwise it returns when to look again. */
gb_time_us leave_check(gb_engine *e);

#endif
