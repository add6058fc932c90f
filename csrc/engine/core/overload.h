/* SPDX-License-Identifier: Apache-2.0 */
/* overload.h: whether this node is short of CPU time, judged by how late its timers fire. An
 * overloaded node batches membership updates, and postpones the handshakes that can wait. */
#ifndef GB_ENGINE_CORE_OVERLOAD_H
#define GB_ENGINE_CORE_OVERLOAD_H

#include "engine/core/base.h"
#include "engine/core/context.h"

#define ENGINE_USUAL_LATENESS (20 * ENGINE_MS)
/* Overload is assumed to last this many times the excess lateness, up to the maximum. */
#define ENGINE_OVERLOAD_FACTOR 32u
#define ENGINE_OVERLOAD_MAX (2 * ENGINE_S)
#define ENGINE_OVERLOAD_PATIENCE (15 * ENGINE_S)

/* A timer that was due at `due` is handled now. */
static inline void overload_note_timer(gb_engine *e, gb_time_us due)
{
    if (e->now > due + ENGINE_USUAL_LATENESS) {
        uint64_t excess = earlier(e->now - due - ENGINE_USUAL_LATENESS,
                                  ENGINE_OVERLOAD_MAX / ENGINE_OVERLOAD_FACTOR);
        gb_time_us until = e->now + ENGINE_OVERLOAD_FACTOR * excess;
        e->overloaded_until = until > e->overloaded_until ? until : e->overloaded_until;
    }
}

/* Whether to postpone work because of overload. A mesh has nothing to postpone: it relays no
 * updates, and needs no new link when a member fails. A leaving node has a deadline. */
static inline bool overload_defers_work(const gb_engine *e)
{
    return e->now < e->overloaded_until && !e->rings.is_mesh && !engine_is_leaving(e);
}

/* When to give up on an answer that is due at `due`. It may be waiting in this node's own socket,
 * and asking again would add to the overload. */
static inline gb_time_us overload_extend(gb_engine *e, gb_time_us due)
{
    if (e->now < due) {
        return due;
    }
    if (e->has_detector) {
        /* A flush can precede the late tick. */
        overload_note_timer(e, e->agenda[JOB_DETECTOR_TICK] + e->tick_us);
    }
    return overload_defers_work(e) ? earlier(e->overloaded_until, due + ENGINE_OVERLOAD_PATIENCE)
                                   : due;
}

#endif
