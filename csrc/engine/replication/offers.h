/* SPDX-License-Identifier: Apache-2.0 */
/* offers.h: a link does not carry the shared values that its receiver has.
 *
 * A holder's copy repeats a value that most members have. So the sender first lists such values in
 * an OFFER. The receiver answers which of them it has, and keeps those until the offer is closed.
 * DELTAS then carries a reference for each, which the receiver replaces before it applies the
 * frame.
 *
 * A reference cannot fail, so lanes arrive exactly as they would without offers, a round trip
 * later. Tests/model/offers.pml checks that. */
#ifndef GB_ENGINE_REPLICATION_OFFERS_H
#define GB_ENGINE_REPLICATION_OFFERS_H

#include "engine/core/link.h"
#include "state/map.h"

/* ---- The sender, for the system lane of a participant ---------------------------------------- */

/* Call before each selection. The offer covers about `span` bytes of the lane at most.
 * true: it has sent an offer, and the lane must wait for the answer. */
bool gb_offers_ask(gb_engine *e, gb_link *link, const gb_participant *p, size_t span,
                   const gb_selection *selection);
bool gb_offers_is_waiting(const gb_link *link, uint32_t slot);
/* false: the payload of OFFER-ACK does not fit the offer. */
bool gb_offers_take_answer(gb_engine *e, gb_link *link, uint32_t slot, gb_slice bits);
/* As gb_map_select into the link's buffer, with the references that the answer allows. */
gb_err gb_offers_select(gb_engine *e, gb_link *link, const gb_participant *p, size_t size_max,
                        gb_selection *selection);
/* Call when the lane leaves the send queue. */
void gb_offers_close(gb_engine *e, gb_link *link, uint32_t slot);

/* ---- The receiver ---------------------------------------------------------------------------- */

void gb_offers_answer(gb_engine *e, gb_link *link, const gb_frame *frame);
/* Replaces the references in `deltas`, which may then point into the empty buffer `whole`.
 * Errors: GB_EMALFORMED, GB_ENOMEM. */
gb_err gb_offers_expand(const gb_link *link, gb_deltas *deltas, gb_out *whole);

#endif
