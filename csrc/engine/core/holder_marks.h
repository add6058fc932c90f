/* SPDX-License-Identifier: Apache-2.0 */
/* holder_marks.h: lets lower folders mark the members that shared/candidates.c must look at. */
#ifndef GB_ENGINE_CORE_HOLDER_MARKS_H
#define GB_ENGINE_CORE_HOLDER_MARKS_H

#include "engine/core/context.h"
#include "engine/core/slot_set.h"

/* Call when a member comes or goes, or when its status, node record or tags change. */
static inline void gb_holders_mark(gb_engine *e, uint32_t slot)
{
    if (e->shared.member_marks[GB_LANE_CONFIG] != NULL) {
        gb_slot_set_add(e->shared.member_marks[GB_LANE_CONFIG], slot);
    }
    if (e->shared.member_marks[GB_LANE_SYSTEM] != NULL) {
        gb_slot_set_add(e->shared.member_marks[GB_LANE_SYSTEM], slot);
    }
}

#endif
