/* SPDX-License-Identifier: Apache-2.0 */
/* ticks.c: asks for fewer ticks while no tick can change anything. Ticks are most of an idle node's
 * wake-ups. */
#include "detector/state.h"

#include "platform/assert.h"

/* A calm detector takes one of this many ticks. It still needs some, to notice its own pauses. */
#define CALM_TICKS 5

/* At most a quarter of the heartbeat interval, so that a link that has just been heard cannot fall
 * silent before the next tick. */
static uint64_t calm_period(const gb_detector *d)
{
    return larger(d->tick_us, smaller(CALM_TICKS * d->tick_us, d->heartbeat_us / 4));
}

static bool needs_tick_by(const gb_detector *d, const gb_fd_member *m, gb_time_us time)
{
    if (!gb_fd_is_watched(d, m)) {
        return false;
    }
    return m->state == GB_FD_SUSPECT || gb_fd_falls_silent_by(d, m, time) ||
           gb_fd_needs_probe_by(d, m, time);
}

/* Whether the ticks up to `time` would change nothing, unless an event comes first. */
static bool is_calm_until(const gb_detector *d, gb_time_us time)
{
    /* The excuse of an overloaded node runs down unless late ticks renew it. */
    bool is_overloaded = gb_fd_excused_silence(d) > 0;
    if (d->self == NULL || d->round_count > 0 || d->is_component_stale || is_overloaded) {
        return false;
    }
    GB_LIST_EACH(at, &d->members)
    {
        if (needs_tick_by(d, GB_FD_MEMBER(at), time)) {
            return false;
        }
    }
    return true;
}

static void expect_tick_after(gb_detector *d, uint64_t period_us)
{
    GB_ASSERT(period_us > 0);
    d->ticks.is_period_owed = d->ticks.is_period_owed || period_us != d->ticks.period_us;
    d->ticks.period_us = period_us;
    d->ticks.due_at = d->host_time + period_us;
}

void gb_fd_adapt_ticks(gb_detector *d)
{
    uint64_t calm = calm_period(d);
    expect_tick_after(d, is_calm_until(d, d->now + calm) ? calm : d->tick_us);
}

/* The next tick comes when it would have come at the full rate, so sleeping delays no decision. */
void gb_fd_wake(gb_detector *d)
{
    if (d->ticks.due_at > d->host_time + d->tick_us) {
        uint64_t left = d->ticks.due_at - d->host_time;
        expect_tick_after(d, (left - 1) % d->tick_us + 1);
    }
}
