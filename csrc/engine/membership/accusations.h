/* SPDX-License-Identifier: Apache-2.0 */
/* accusations.h: counting the suspicion reports that other members publish. */
#ifndef GB_ENGINE_MEMBERSHIP_ACCUSATIONS_H
#define GB_ENGINE_MEMBERSHIP_ACCUSATIONS_H

#include <goferbroke/engine.h>

#include "engine/core/peer.h"
#include "state/map.h"

/* An accuser is about to go with all that it said: nobody counts it any more. */
void peer_unsay_accusations(gb_engine *e, gb_peer *accuser);
/* It stays after all. */
void peer_say_accusations(gb_engine *e, gb_peer *accuser);
/* Asserts that the accusers of one were counted right. O(accusers). */
void peer_check_accusers(const gb_engine *e, const gb_peer *peer);
bool accusation_read(const gb_record *record, gb_accusation *accusation);
void recount_accusations(gb_engine *e, gb_peer *peer);
/* The same for a generation that has just become known. It seldom reads all accusers. */
void gb_count_early_accusations(gb_engine *e, gb_peer *peer);
/* It refuted, as a rule all that was said: when a large split heals, that goes for thousands, each
 * of whom thousands accuse. */
void incarnation_grew(gb_engine *e, gb_peer *peer);
void on_accusation(gb_engine *e, const gb_participant *accuser, const gb_record *before,
                   const gb_record *after);

#endif
