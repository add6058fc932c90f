/* SPDX-License-Identifier: Apache-2.0 */
/* pull.h: bulk transfer, which the receiver requests. */
#ifndef GB_ENGINE_REPLICATION_PULL_H
#define GB_ENGINE_REPLICATION_PULL_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"
#include "engine/core/peer.h"

/* The same, to change; NULL without memory. */
gb_pull_state *pull_state_at(gb_engine *e, gb_peer *peer, gb_lane lane);
/* Ask the link's peer for a lane where nobody else is being asked; collected in `list`. */
bool pull_wanted(const gb_engine *e, const gb_link *link, const gb_peer *peer, gb_lane lane);
/* PULL these (slot, lane) pairs: `count` numbers slot * GB_LANE_COUNT + lane. */
void pull_send(gb_engine *e, gb_link *link, const uint32_t *pairs, uint32_t count);
void pull_serve(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
void pull_cancel(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
void pull_finished(gb_engine *e, gb_peer *peer, gb_lane lane);
/* Nothing more is awaited of this life. */
void pull_forget(gb_engine *e, gb_peer *peer);
/* The link is gone: its pulls are free for others. */
void pull_link_lost(gb_engine *e, gb_link *link);
gb_time_us pull_due(gb_engine *e);

#endif
