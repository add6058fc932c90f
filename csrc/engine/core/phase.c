/* SPDX-License-Identifier: Apache-2.0 */
/* phase.c: the owner of the engine's phase, and of the cause of its end. */
#include "engine/core/phase.h"

#include "engine/core/context.h"
#include "platform/assert.h"

static bool is_legal(gb_phase from, gb_phase to)
{
    switch (to) {
    case PHASE_STOPPING:
        return true; /* a refusal can arrive at any time */
    case PHASE_STOPPED:
        return from == PHASE_LEAVING || from == PHASE_STOPPING;
    default:
        return to == from + 1; /* the enum lists the phases in their order */
    }
}

void gb_phase_advance(gb_engine *e, gb_phase phase)
{
    if (phase <= e->phase) {
        return;
    }
    GB_ASSERT(is_legal(e->phase, phase));
    if (phase == PHASE_LEAVING) {
        e->end_cause = END_LEAVE;
    } else if (phase == PHASE_STOPPING && e->end_cause == END_NONE) {
        e->end_cause = END_REFUSAL;
    }
    e->phase = phase;
    GB_ASSERT(engine_is_ending(e) == (e->end_cause != END_NONE));
}
