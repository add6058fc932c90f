/* SPDX-License-Identifier: Apache-2.0 */
/* rounds.c: runs probe rounds, and chooses their timeouts. */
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

/* These rounds have time for a retransmission or a distant helper. A neighbour without a link
 * cannot be pinged, so it gets that time for its handshake. */
bool gb_fd_is_patient(const gb_fd_member *m, gb_fd_cause cause)
{
    bool is_overdue = cause == GB_FD_DOUBT && m->state == GB_FD_ALIVE && m->is_in_component &&
                      !m->is_forgotten_elsewhere;
    return is_overdue || cause == GB_FD_RECOVERY || cause == GB_FD_FINAL_PROBE;
}

/* A dial may take twice as long as the member's last answer, if that is more than ProbeTimeout.
 * Otherwise distant members would report each other for ever. */
uint64_t gb_fd_dial_timeout(const gb_detector *d, const gb_fd_member *m, gb_fd_cause cause)
{
    uint64_t least = d->probe_us * (gb_fd_is_patient(m, cause) ? PATIENT_DIAL_FACTOR : 1);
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
