/* SPDX-License-Identifier: Apache-2.0 */
/* heartbeat.h: sending and answering heartbeats. */
#ifndef GB_ENGINE_SESSION_HEARTBEAT_H
#define GB_ENGINE_SESSION_HEARTBEAT_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

void gossip_heartbeat(gb_engine *e, gb_link *link, const gb_frame *frame);
void send_heartbeat(gb_engine *e, gb_link *link);
/* A heartbeat that both ends agreed to skip is due. The detector is told to assume it, or a real
 * one is sent if the link is no longer calm. */
void skip_heartbeat(gb_engine *e, gb_link *link);

#endif
