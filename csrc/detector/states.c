/* SPDX-License-Identifier: Apache-2.0 */
/* states.c: changes a member's state, tells the host, and keeps the rings in line with it. */
#include "detector/state.h"

#include "platform/assert.h"

static bool may_become(gb_fd_state from, gb_fd_state to)
{
    switch (to) {
    case GB_FD_ALIVE:
    case GB_FD_LEFT:
        return from != GB_FD_UNKNOWN;
    case GB_FD_SUSPECT:
        return from == GB_FD_ALIVE || from == GB_FD_DEAD;
    case GB_FD_DEAD:
        return from == GB_FD_ALIVE || from == GB_FD_SUSPECT;
    case GB_FD_UNKNOWN:
        break;
    }
    return false;
}

void gb_fd_declare(gb_detector *d, gb_fd_member *m, gb_fd_state state)
{
    if (m->state == state) {
        return;
    }
    GB_ASSERT(may_become(m->state, state));
    bool was_live = gb_fd_is_live(m);
    bool has_returned = state < m->state && m->state != GB_FD_LEFT;
    if (has_returned) {
        d->unsettled_until = d->now + d->options.suspicion_max_us;
    }
    m->state = state;
    if (state != GB_FD_ALIVE) {
        gb_fd_doubt_detours(d, m);
    }
    if (state == GB_FD_ALIVE) {
        m->doubted_at = d->now;
        m->backoff_us = 0;
    } else if (state == GB_FD_SUSPECT) {
        m->suspicion = (gb_fd_suspicion){.since = d->now};
        d->counts.suspicions++;
    } else if (state == GB_FD_DEAD) {
        m->is_revival_candidate = false;
        d->counts.deaths++;
    }
    d->is_component_stale = true;
    if (was_live != gb_fd_is_live(m)) {
        gb_fd_update_rings(d, m);
        gb_fd_cancel_round(d, m);
    }
    gb_fd_owe(d, m, GB_FD_OWES_STATUS);
}
