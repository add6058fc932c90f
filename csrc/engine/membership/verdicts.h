/* SPDX-License-Identifier: Apache-2.0 */
/* verdicts.h: how a node without a failure detector adopts other members' decisions. */
#ifndef GB_ENGINE_MEMBERSHIP_VERDICTS_H
#define GB_ENGINE_MEMBERSHIP_VERDICTS_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"
#include "engine/core/peer.h"

/* So many dials in a row must time out first: one may by chance where packets are lost. In the time
 * of one; the last has half of that. */
#define ENGINE_VERDICT_DIALS 4u

/* It ran then: it will refute what others say, or is looked for again. */
void peer_was_heard(gb_engine *e, const gb_peer *peer, gb_time_us at);
/* This node saw an accusation of the member become a verdict. A verdict that arrives without its
 * accusation may be from the other side of a partition, and counts later. */
void verdict_is_current(gb_engine *e, const gb_peer *peer);
/* How long a dial that is not a probe may take. */
gb_time_us peer_dial_timeout(const gb_engine *e, const gb_link *link);
/* A dial to it failed: why. */
void peer_was_not_found(gb_engine *e, const gb_peer *peer, uint8_t cause);
/* Believe verdicts that have stood for long enough. Returns when to look again. */
gb_time_us peer_believe_verdicts(gb_engine *e);
/* Without a detector of its own a node takes the word of those who have one. */
void adopt_verdicts(gb_engine *e, gb_peer *peer);

#endif
