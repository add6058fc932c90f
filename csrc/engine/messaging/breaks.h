/* SPDX-License-Identifier: Apache-2.0 */
/* breaks.h: the pairs of members between which a relay could not pass a call. All own calls share
 * them, so that only the first has to search for a way around a fault. */
#ifndef GB_ENGINE_MESSAGING_BREAKS_H
#define GB_ENGINE_MESSAGING_BREAKS_H

#include "engine/messaging/state.h"

/* A break is forgotten after this time, so that routes return to a link that works again. */
#define BREAK_LIFETIME (30 * ENGINE_S)

/* The order of the two slots does not matter. Returns false if there is no room. */
bool gb_breaks_add(gb_engine *e, uint16_t one, uint16_t other);
/* When the break was last reported; GB_NO_TIME if none is known. */
gb_time_us gb_breaks_reported_at(const gb_engine *e, uint16_t one, uint16_t other);
void gb_breaks_expire(gb_engine *e);

#endif
