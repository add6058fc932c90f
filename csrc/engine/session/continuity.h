/* SPDX-License-Identifier: Apache-2.0 */
/* continuity.h: notices that this process has gone back in time, as in a virtual machine that was
 * reverted to a snapshot or cloned from one. It would then use versions and write ids again.
 *
 * No clock shows that, but no connection survives it. So a PONG confirms all that the node did
 * before the PING, and vouches for the links that were open by then. A new link for which no older
 * one vouches is a *break*. The node then compares the peer's copy of its lanes with its own
 * (replication/own_copy.h), and looks for its ids among the peer's shared values
 * (shared/reissue.h). Until then its unconfirmed writes do not leave. Without evidence of a revert,
 * they leave as they are. core/timeline.h has the states. */
#ifndef GB_ENGINE_SESSION_CONTINUITY_H
#define GB_ENGINE_SESSION_CONTINUITY_H

#include "engine/core/link.h"

/* Call while the link still has its peer. */
void gb_continuity_link_lost(gb_engine *e, const gb_link *link);
void gb_continuity_pong(gb_engine *e, const gb_link *link, uint32_t request_id);
/* Call in each flush, before shared values and calls do their work. Returns when it is next due. */
gb_time_us gb_continuity_work(gb_engine *e);
/* Call after the flush's last own write. Returns when it is next due. */
gb_time_us gb_continuity_confirm(gb_engine *e);

#endif
