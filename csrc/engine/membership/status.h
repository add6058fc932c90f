/* SPDX-License-Identifier: Apache-2.0 */
/* status.h: changing a member's status, and announcing new members. */
#ifndef GB_ENGINE_MEMBERSHIP_STATUS_H
#define GB_ENGINE_MEMBERSHIP_STATUS_H

#include <goferbroke/engine.h>

#include "engine/core/peer.h"

void peer_set_status(gb_engine *e, gb_peer *peer, uint8_t status);
/* Not at once: what is over by now is seen to in the next turn. */
void plan_forgetting(gb_engine *e, const gb_peer *peer);
void announce(gb_engine *e, gb_peer *peer, bool is_changed);
/* The member is listed, and its addresses may be new. `announce` calls this too. */
void gb_status_note_addresses(gb_engine *e, const gb_peer *peer);

#endif
