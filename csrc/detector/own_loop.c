/* SPDX-License-Identifier: Apache-2.0 */
/* own_loop.c: watches this node's own event loop. A node that was paused or is busy must not blame
 * healthy members. */
#include "detector/state.h"

/* No event for this many tick intervals means that the process was paused. The ticks that a calm
 * detector has given up do not count. */
#define PAUSE_TICKS 5
/* With very short ticks, a shorter gap is usual scheduling. */
#define PAUSE_MIN_US (100 * GB_FD_MS)
/* Timers are up to this late on an idle host too. */
#define USUAL_LATENESS_US (50 * GB_FD_MS)
/* A probe takes several turns of two processes, and a busier process on the same host has much
 * longer turns. */
#define OVERLOAD_FACTOR 40
/* A node that is always late must still detect failures. */
#define OVERLOAD_MAX_US (30 * GB_FD_S)
/* A seed and a joining node handle the whole member list in one turn. So the excuse grows for each
 * this many members. */
#define MEMBERS_PER_OVERLOAD_STEP 100

/* The pause has lasted at least `unexplained`, and at most `gap`. */
static void note_pause(gb_detector *d, uint64_t gap, uint64_t unexplained)
{
    /* Short pauses come from overload, to which final probes would add. */
    if (gap >= d->heartbeat_us) {
        d->unsettled_until = d->now + d->options.suspicion_max_us;
    }
    d->counts.pauses++;
    d->counts.paused_us += unexplained - d->tick_us;
}

/* A process that did not run could hear no member. So that time counts neither as silence nor
 * towards any timeout, and the probes that it interrupted are repeated. */
void gb_fd_discount_own_pause(gb_detector *d, gb_time_us time)
{
    bool is_first_event = d->host_time == 0;
    uint64_t gap = time > d->host_time ? time - d->host_time : 0;
    gb_time_us asleep_until = larger(d->ticks.due_at, d->host_time + d->tick_us) - d->tick_us;
    uint64_t unexplained = gap - smaller(gap, asleep_until - d->host_time);
    d->host_time += gap;
    if (unexplained <= PAUSE_TICKS * d->tick_us || unexplained <= PAUSE_MIN_US) {
        d->now += gap;
        return;
    }
    if (!is_first_event) {
        note_pause(d, gap, unexplained);
    }
    GB_LIST_EACH(at, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        m->link.heartbeat_at = 0;
        m->round.was_disturbed = true;
        if (m->state == GB_FD_SUSPECT) {
            m->suspicion.final_probe_failed_at = 0;
        }
    }
    d->now += d->tick_us;
}

/* A node that is short of CPU time leaves the first report to other observers, until the member's
 * silence is longer than the overload can explain. It still confirms reports, and reports crashes.
 */
bool gb_fd_is_too_busy_to_report(const gb_detector *d, const gb_fd_member *m)
{
    uint64_t excused = gb_fd_excused_silence(d);
    if (excused == 0 || m->state != GB_FD_ALIVE) {
        return false;
    }
    /* A seed has links to many members that it does not observe. */
    bool is_observer = m->is_neighbour || m->is_observed;
    return !is_observer || d->host_time - m->awaited_since < excused;
}

/* Each late tick adds at most one heartbeat interval for each step of members, so that a single one
 * hardly delays a detection. */
void gb_fd_note_lateness(gb_detector *d)
{
    gb_time_us due = d->ticks.due_at + USUAL_LATENESS_US;
    if (d->ticks.due_at != 0 && d->host_time > due) {
        uint64_t left = gb_fd_excused_silence(d);
        uint64_t scale = larger(d->live.count / MEMBERS_PER_OVERLOAD_STEP, 1);
        uint64_t most = smaller(left + scale * d->heartbeat_us, OVERLOAD_MAX_US);
        uint64_t factor = scale * OVERLOAD_FACTOR;
        uint64_t excused = factor * smaller(d->host_time - due, most / factor);
        d->overloaded_until = d->now + larger(left, excused);
    }
}
