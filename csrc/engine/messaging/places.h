/* SPDX-License-Identifier: Apache-2.0 */
/* places.h: which own calls count in GB_CALLS_MAX and GB_CALL_BYTES_MAX.
 *
 * When the places run short, calls that have waited for long become overdue. An overdue call gives
 * up its place, and counts in the share of each member that it still waits for. So a silent member
 * uses up only its own share, and nothing is refused that the places alone would allow. */
#ifndef GB_ENGINE_MESSAGING_PLACES_H
#define GB_ENGINE_MESSAGING_PLACES_H

#include "engine/messaging/outbound.h"

/* Whether the member has used up its share. */
bool places_refuse(const gb_engine *e, const gb_target *target);
/* Whether the call is for other members, and all of them have used up their shares. */
bool places_refuse_all(const gb_engine *e, const gb_outbound *call);
/* The call no longer waits for this member. */
void places_release_target(gb_engine *e, const gb_outbound *call, const gb_target *target);
/* The call has ended. */
void places_release(gb_engine *e, const gb_outbound *call);
/* Finds the overdue calls, and sets the next wake-up. */
void places_work(gb_engine *e);

#endif
