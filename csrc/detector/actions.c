/* SPDX-License-Identifier: Apache-2.0 */
/* actions.c: hands the host the actions that the members owe. */
#include "detector/state.h"

void gb_fd_owe(gb_detector *d, gb_fd_member *m, uint8_t actions)
{
    if (m->owes == 0) {
        gb_list_push_back(&d->owing, &m->in_owing);
    }
    m->owes |= actions;
}

static gb_action action_on(const gb_fd_member *m, uint8_t kind)
{
    return (gb_action){
        .kind = kind, .name = m->name, .generation = m->generation, .incarnation = m->incarnation};
}

/* Takes the first thing that `m` owes. Returns false if that needs no action any more. */
static bool take_owed(gb_detector *d, gb_fd_member *m, gb_action *out)
{
    static const uint8_t kinds[] = {[GB_FD_ALIVE] = GB_ACT_ALIVE,
                                    [GB_FD_SUSPECT] = GB_ACT_SUSPECT,
                                    [GB_FD_DEAD] = GB_ACT_DEAD,
                                    [GB_FD_LEFT] = 0};
    unsigned first = m->owes & (0u - m->owes);
    *out = action_on(m, 0);
    if (first == GB_FD_OWES_RETRACT) {
        out->kind = GB_ACT_RETRACT;
        d->counts.retractions++;
    } else if (first == GB_FD_OWES_ACCUSE) {
        out->kind = m->own_reason != 0 ? GB_ACT_ACCUSE : 0;
        out->reason = m->own_reason;
        d->counts.accusations += m->own_reason != 0 ? 1 : 0;
    } else if (first == GB_FD_OWES_STATUS) {
        out->kind = kinds[m->state];
    } else if (first == GB_FD_OWES_DIALS && m->dials_owed > 0) {
        m->dials_owed--;
        d->counts.probes++;
        out->kind = GB_ACT_PROBE;
        out->timeout_us = gb_fd_dial_timeout(d, m, m->round.cause);
        return true;
    } else if (first == GB_FD_OWES_HELPERS && m->round.cause != GB_FD_NO_ROUND) {
        gb_fd_choose_helpers(d, m);
        m->round.helpers_pending = d->helper_count;
    }
    m->owes = (uint8_t)(m->owes & ~first);
    if (m->owes == 0) {
        gb_list_remove(&m->in_owing);
    }
    return out->kind != 0;
}

bool gb_detector_action_next(gb_detector *d, gb_action *out)
{
    if (d->ticks.is_period_owed) {
        d->ticks.is_period_owed = false;
        *out = (gb_action){.kind = GB_ACT_TICK, .timeout_us = d->ticks.period_us};
        return true;
    }
    while (d->helper_count == 0) {
        gb_list_node *first = gb_list_first(&d->owing);
        if (first == NULL) {
            return false;
        }
        if (take_owed(d, GB_CONTAINER_OF(first, gb_fd_member, in_owing), out)) {
            return true;
        }
    }
    d->counts.probes_through_others++;
    *out = action_on(d->helped, GB_ACT_PROBE_THROUGH);
    out->helper = d->helpers[--d->helper_count]->name;
    return true;
}
