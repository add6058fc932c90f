/* SPDX-License-Identifier: Apache-2.0 */
/* purge.h: publishes a full summary, to purge old deletions or to share what only this node knows.
 *
 * Any node may do that at any time, whatever its table lacks. The members take turns only so that
 * they do not all publish the same. */
#ifndef GB_ENGINE_SHARED_PURGE_H
#define GB_ENGINE_SHARED_PURGE_H

#include "engine/core/base.h"
#include "platform/buf.h"

typedef struct gb_purge_plan {
    gb_time_us purge_at;     /* GB_NO_TIME: the table is within its limits */
    gb_time_us share_at;     /* GB_NO_TIME: there is nothing to share */
    gb_buf unshared;         /* when `share_at` was set; another node may share it first */
    uint64_t lasting_weight; /* the bookkeeping that this node's latest summary could not replace */
} gb_purge_plan;

void gb_purge_init(gb_purge_plan *plan, const gb_allocator *allocator);
void gb_purge_deinit(gb_purge_plan *plan);
/* Call when another purge has arrived: the members begin their turns again. */
void gb_purge_postpone(gb_purge_plan *plan);
/* Whether the table has more deletions or summaries than it may keep. */
bool gb_purge_is_needed(const gb_engine *e);
/* Returns when to call it again if nothing changes before. */
gb_time_us gb_purge_work(gb_engine *e);
/* Before a leave: shares what only this node knows. */
void gb_purge_hand_over(gb_engine *e);

#endif
