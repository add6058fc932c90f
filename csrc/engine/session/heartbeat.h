/* SPDX-License-Identifier: Apache-2.0 */
/* heartbeat.h: sending, answering and skipping heartbeats. */
#ifndef GB_ENGINE_SESSION_HEARTBEAT_H
#define GB_ENGINE_SESSION_HEARTBEAT_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

/* A member link has opened. `old` is the member's former link, or NULL. */
void gb_heartbeats_start(gb_engine *e, gb_link *link, const gb_link *old);
/* Sends or skips the heartbeat that is due on an open member link. Returns when to call again. */
gb_time_us gb_heartbeats_due(gb_engine *e, gb_link *link);
/* Handles a HEARTBEAT or HEARTBEAT-ACK frame. */
void gb_heartbeats_receive(gb_engine *e, gb_link *link, const gb_frame *frame);
/* The settings have changed, so the interval may be shorter now. */
void gb_heartbeats_on_settings(const gb_engine *e, gb_link *link);
void gb_heartbeats_check(const gb_engine *e, const gb_link *link);

#endif
