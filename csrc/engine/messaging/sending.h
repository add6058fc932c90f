/* SPDX-License-Identifier: Apache-2.0 */
/* sending.h: getting an own call to the members that have not answered: over a link to the member,
 * a bulk connection or a route, and again after a path has failed. */
#ifndef GB_ENGINE_MESSAGING_SENDING_H
#define GB_ENGINE_MESSAGING_SENDING_H

#include "engine/messaging/outbound.h"

/* Starts a new attempt if that helps. Every open target must be a live member. Returns when to call
 * it again. */
gb_time_us sending_advance(gb_engine *e, gb_outbound *call);
void sending_broken(gb_engine *e, gb_outbound *call, const gb_call_message *report);
void sending_link_lost(gb_engine *e, gb_outbound *call, const gb_link *link);
void sending_timed_out(gb_engine *e, const gb_outbound *call);
void sending_cancel(gb_engine *e, gb_outbound *call);

#endif
