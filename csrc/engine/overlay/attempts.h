/* SPDX-License-Identifier: Apache-2.0 */
/* attempts.h: how long a node keeps an attempt, which is a seed that only a join call has named. */
#ifndef GB_ENGINE_OVERLAY_ATTEMPTS_H
#define GB_ENGINE_OVERLAY_ATTEMPTS_H

#include "engine/core/context.h"

/* A dial of the seed has ended. Like the next function, it ignores a seed that is no attempt. */
void gb_attempt_tried(const gb_engine *e, gb_seed *seed);
/* The seed leads to the member in its `slot`. */
void gb_attempt_answered(const gb_engine *e, gb_seed *seed);
/* Call it before the member is removed. */
void gb_attempts_note_removal(gb_engine *e, const gb_peer *peer);
/* Whether the seed is the address of a long reaped member, and its next rare dial is not due. */
bool gb_attempt_is_paused(const gb_engine *e, const gb_seed *seed);
/* The attempt that makes room for a new one: the oldest of those that are worth least. Never an
 * untried one, for which a join call may wait. NULL if the new one must wait for their outcomes. */
gb_seed *gb_attempts_choose_evicted(const gb_engine *e);
/* Removes the attempts whose time is over. Only for a node that has joined. */
void gb_attempts_expire(gb_engine *e);

#endif
