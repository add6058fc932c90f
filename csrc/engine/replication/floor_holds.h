/* SPDX-License-Identifier: Apache-2.0 */
/* floor_holds.h: a transfer in chunks holds the floor of its lane, because a higher floor would
 * make its receiver start again. There is one hold for each receiver and lane. */
#ifndef GB_ENGINE_REPLICATION_FLOOR_HOLDS_H
#define GB_ENGINE_REPLICATION_FLOOR_HOLDS_H

#include "engine/core/link.h"
#include "state/map.h"

/* The floor that the chunks of this transfer have stated so far; 0 without a hold. */
uint64_t gb_floor_holds_stated(const gb_engine *e, const gb_link *link, const gb_participant *p,
                               gb_lane lane);
/* A chunk of a pull or a reset was sent. */
void gb_floor_holds_note_chunk(gb_engine *e, const gb_link *link, const gb_participant *p,
                               gb_lane lane, const gb_selection *chunk);
void gb_floor_holds_pong(gb_engine *e, const gb_link *link, uint32_t request_id);
/* Ends the holds that no transfer needs any more. Call it before a purge. */
void gb_floor_holds_review(gb_engine *e);

#endif
