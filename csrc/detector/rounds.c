/* SPDX-License-Identifier: Apache-2.0 */
/* rounds.c: runs probe rounds, and chooses their helpers and timeouts. */
#include "detector/state.h"

#include "platform/assert.h"

/* Dials of one round. A single dial fails too often under packet loss. */
#define DIALS 3
/* Rounds at a time, so that their dials fit the engine's slots. Urgent ones may use twice that. */
#define ROUNDS_MAX 32
/* With the default ProbeTimeout, a patient dial outlasts the retransmission of a lost SYN. */
#define PATIENT_DIAL_FACTOR 4
/* One slow answer must not delay the next detection by more than this. */
#define ADAPTED_TIMEOUT_MAX_US (2 * GB_FD_S)

/* These rounds lie on the path of a usual detection, so the others must not delay them. */
static bool is_urgent(gb_fd_cause cause)
{
    return cause == GB_FD_SILENCE || cause == GB_FD_LINK_LOST;
}

/* These rounds follow a report, so they have time for a retransmission or a distant helper. */
static bool is_repeated(gb_fd_cause cause)
{
    return cause == GB_FD_RECOVERY || cause == GB_FD_FINAL_PROBE;
}

/* A dial may take twice as long as the member's last answer, if that is more than ProbeTimeout.
 * Otherwise distant members would report each other for ever. */
uint64_t gb_fd_dial_timeout(const gb_detector *d, const gb_fd_member *m, gb_fd_cause cause)
{
    /* A neighbour without a link cannot be pinged, so it needs time for its handshake. */
    bool is_overdue = cause == GB_FD_DOUBT && m->state == GB_FD_ALIVE && m->is_in_component;
    uint64_t least = d->probe_us * (is_repeated(cause) || is_overdue ? PATIENT_DIAL_FACTOR : 1);
    return larger(least, 2 * smaller(m->answer_us, ADAPTED_TIMEOUT_MAX_US / 2));
}

void gb_fd_dial(gb_detector *d, gb_fd_member *m, uint8_t count)
{
    if (count > m->dials_owed) {
        m->dials_pending += (uint32_t)(count - m->dials_owed);
        m->dials_owed = count;
    }
    gb_fd_owe(d, m, GB_FD_OWES_DIALS);
}

void gb_fd_cancel_round(gb_detector *d, gb_fd_member *m)
{
    if (m->round.cause != GB_FD_NO_ROUND) {
        GB_ASSERT(d->round_count > 0);
        d->round_count--;
        m->round.cause = GB_FD_NO_ROUND;
    }
}

void gb_fd_start_round(gb_detector *d, gb_fd_member *m, gb_fd_cause cause)
{
    GB_ASSERT(cause != GB_FD_NO_ROUND);
    gb_fd_cancel_round(d, m);
    if (d->round_count >= (is_urgent(cause) ? 2 * ROUNDS_MAX : ROUNDS_MAX)) {
        return;
    }
    d->round_count++;
    d->counts.checks++;
    /* A helper's result may take one more probe timeout. */
    gb_time_us deadline = d->now + gb_fd_dial_timeout(d, m, cause) + d->probe_us;
    m->round = (gb_fd_round){.cause = cause, .deadline = deadline};
    gb_fd_dial(d, m, DIALS);
    gb_fd_owe(d, m, GB_FD_OWES_HELPERS);
}

/* A result that is still missing counts as a failure. */
void gb_fd_end_overdue_round(gb_detector *d, gb_fd_member *m)
{
    if (m->round.cause != GB_FD_NO_ROUND && d->now >= m->round.deadline) {
        m->dials_pending = m->dials_owed;
        gb_fd_note_failed_round(d, m);
    }
}

/* ---- Helpers --------------------------------------------------------------------------------- */

static void offer_helper(gb_detector *d, gb_fd_member *helper, uint32_t most)
{
    if (d->helper_count < most && helper != d->self && helper != d->helped &&
        gb_fd_is_live(helper) && helper->own_reason == 0 &&
        gb_fd_reason(d, d->helped, helper) == 0 &&
        !gb_fd_contains(d->helpers, d->helper_count, helper)) {
        d->helpers[d->helper_count++] = helper;
    }
}

void gb_fd_choose_helpers(gb_detector *d, gb_fd_member *m)
{
    d->helped = m;
    d->helper_count = 0;
    bool is_observer = m->is_observed || m->is_neighbour;
    /* If nobody can dial the member, only a helper that has a link to it can reach it. A node
     * that only confirms a report asks them all no sooner than in its final probe. */
    bool is_deciding = m->state == GB_FD_ALIVE || m->round.cause == GB_FD_FINAL_PROBE;
    bool asks_all = is_observer && is_deciding && !m->is_diallable && d->options.helper_count > 0;
    uint32_t most = asks_all ? GB_FD_HELPERS_MAX : d->options.helper_count;
    /* A helper without a link must be dialled first, and a first round has no time for that. */
    bool may_dial = asks_all || (is_observer && is_repeated(m->round.cause));
    gb_fd_group group = gb_fd_live_neighbours(d, m);
    uint32_t first = (uint32_t)(d->now / d->tick_us % GB_FD_MESH_MAX); /* varies the choice */
    for (uint32_t i = 0; i < group.count; i++) {
        gb_fd_member *helper = group.members[(first + i) % group.count];
        if (gb_fd_is_linked(helper)) {
            offer_helper(d, helper, most);
        }
    }
    for (uint32_t i = 0; i < group.count && may_dial; i++) {
        offer_helper(d, group.members[(first + i) % group.count], most);
    }
    if (asks_all) {
        GB_LIST_EACH(at, &d->members)
        {
            if (gb_fd_is_linked(GB_FD_MEMBER(at))) {
                offer_helper(d, GB_FD_MEMBER(at), most);
            }
        }
    }
}
