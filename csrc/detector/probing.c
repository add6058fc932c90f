/* SPDX-License-Identifier: Apache-2.0 */
/* probing.c: decides which members to probe, and what the results mean. */
#include "detector/state.h"

/* A suspect that has recovered is found within this time, even if it has no link. */
#define BACKOFF_MAX_US (10 * GB_FD_S)
/* In a mesh the engine dials a peer back at once. This dial follows if that one has timed out. */
#define VERIFY_FIRST_US (500 * GB_FD_MS)
/* On rings the engine delays its own dial back, which usually makes this one unnecessary. */
#define VERIFY_FIRST_ON_RINGS_US (4 * GB_FD_S)
/* A peer behind NAT never answers, so the attempts become rare. */
#define VERIFY_PAUSE_MAX_US (300 * GB_FD_S)
/* An answer keeps a member in the component until the next round, after the longest backoff. */
#define ANSWER_LIFETIME_US BACKOFF_MAX_US
/* A process that pauses all the time must still come to a result. */
#define REPEATS_MAX 3

static bool is_backoff_over(const gb_fd_member *m, gb_time_us time)
{
    return time >= m->backoff_until;
}

/* Each round doubles the pause before the next one. A silent or lost link does not wait for it. */
static void end_round(gb_detector *d, gb_fd_member *m)
{
    gb_fd_cancel_round(d, m);
    m->backoff_us = smaller(larger(2 * m->backoff_us, GB_FD_BACKOFF_MIN_US), BACKOFF_MAX_US);
    m->backoff_until = d->now + m->backoff_us;
}

/* Each dial and each helper may answer, but only the first answer lengthens the pause. */
static void end_running_round(gb_detector *d, gb_fd_member *m)
{
    if (m->round.cause != GB_FD_NO_ROUND) {
        end_round(d, m);
    }
}

/* There is a new reason for doubt, so the next round comes no later than the shortest pause after
 * the last one. */
void gb_fd_shorten_backoff(gb_fd_member *m)
{
    if (m->backoff_us > GB_FD_BACKOFF_MIN_US) {
        m->backoff_until -= smaller(m->backoff_us - GB_FD_BACKOFF_MIN_US, m->backoff_until);
        m->backoff_us = GB_FD_BACKOFF_MIN_US;
    }
}

/* ---- When to probe --------------------------------------------------------------------------- */

/* Bytes that have just arrived say as much as an answer would. If the member cannot be dialled, a
 * failed dial would say nothing, so its link decides. */
static bool link_shows_life(const gb_detector *d, const gb_fd_member *m)
{
    bool was_just_heard = !m->link.is_assumed && d->now - m->heard_at <= d->probe_us;
    return was_just_heard || !m->is_diallable;
}

static bool is_doubt_open(const gb_detector *d, const gb_fd_member *m, gb_time_us time)
{
    if (!is_backoff_over(m, time)) {
        return false;
    }
    if (gb_fd_is_linked(m)) {
        return m->state == GB_FD_SUSPECT && !link_shows_life(d, m);
    }
    return m->state != GB_FD_ALIVE || !m->is_in_component || m->is_forgotten_elsewhere;
}

/* An observer does not repeat the reports of others. It probes each member that is in doubt, and
 * reports it only if that fails too. That includes the dead, because the first reporters may leave.
 */
static bool confirm_doubt(const gb_detector *d, const gb_fd_member *m, gb_time_us time)
{
    return m->is_observed && is_doubt_open(d, m, time);
}

/* A suspect may recover without having a link to this node, so its reporter keeps probing it. The
 * engine redials the dead. */
static bool reprobe_reported(const gb_fd_member *m, gb_time_us time)
{
    return gb_fd_is_live(m) && is_backoff_over(m, time);
}

/* Silence may be the fault of one path. So this node reports a member only after its own dials and
 * its helpers have all failed to reach it. */
static gb_fd_cause probe_before_reporting(const gb_detector *d, const gb_fd_member *m,
                                          gb_time_us time)
{
    if (gb_fd_is_live(m) && m->link.state == GB_FD_LINK_SILENT) {
        return GB_FD_SILENCE;
    }
    bool is_in_doubt = confirm_doubt(d, m, time) || gb_fd_is_overdue(d, m, time);
    return is_in_doubt ? GB_FD_DOUBT : GB_FD_NO_ROUND;
}

static gb_fd_cause cause_at(const gb_detector *d, const gb_fd_member *m, gb_time_us time)
{
    if (m->own_reason == 0) {
        return probe_before_reporting(d, m, time);
    }
    return reprobe_reported(m, time) ? GB_FD_RECOVERY : GB_FD_NO_ROUND;
}

static bool is_verification_due(const gb_fd_member *m, gb_time_us time)
{
    bool is_linked_neighbour = m->is_neighbour && gb_fd_is_live(m) && gb_fd_is_linked(m);
    return is_linked_neighbour && !m->is_diallable && time >= m->link.verify_at;
}

bool gb_fd_needs_probe_by(const gb_detector *d, const gb_fd_member *m, gb_time_us time)
{
    return cause_at(d, m, time) != GB_FD_NO_ROUND || is_verification_due(m, time);
}

void gb_fd_probe_if_needed(gb_detector *d, gb_fd_member *m)
{
    if (m->round.cause != GB_FD_NO_ROUND) {
        return;
    }
    gb_fd_cause cause = cause_at(d, m, d->now);
    if (cause == GB_FD_NO_ROUND) {
        return;
    }
    /* A busy node still probes a silent link now and then, because an answer repairs that link. */
    if (!gb_fd_is_too_busy_to_report(d, m) || (gb_fd_is_linked(m) && is_backoff_over(m, d->now))) {
        gb_fd_start_round(d, m, cause);
    }
}

/* Confirming a doubt now, and not at the next tick, shortens every detection. */
void gb_fd_confirm_at_once(gb_detector *d, gb_fd_member *m)
{
    if (m->round.cause == GB_FD_NO_ROUND && m->own_reason == 0 && is_doubt_open(d, m, d->now)) {
        gb_fd_start_round(d, m, GB_FD_DOUBT);
    }
}

/* A timeout adds nothing to a running round, or to a report. After a hang-up, only new dials can
 * show a crash. */
void gb_fd_probe_after_lost_link(gb_detector *d, gb_fd_member *m, bool has_hung_up)
{
    if (!gb_fd_is_live(m)) {
        return;
    }
    m->link.state = has_hung_up ? GB_FD_LINK_HUNG_UP : GB_FD_LINK_NONE;
    if (has_hung_up || (m->round.cause == GB_FD_NO_ROUND && m->own_reason == 0)) {
        gb_fd_start_round(d, m, GB_FD_LINK_LOST);
    }
    if (has_hung_up && m->state == GB_FD_SUSPECT) {
        /* The link may have been all that spoke against a proof of a crash. */
        gb_fd_review(d, m);
    }
}

void gb_fd_plan_verification(const gb_detector *d, gb_fd_member *m)
{
    bool is_mesh = d->by_name.count <= GB_FD_MESH_MAX;
    m->link.verify_pause_us = VERIFY_FIRST_US;
    m->link.verify_at = d->now + (is_mesh ? VERIFY_FIRST_US : VERIFY_FIRST_ON_RINGS_US);
}

/* A refused dial shows a crash only at an address that has answered before. So a neighbour that has
 * dialled this node is dialled back, until it answers once. */
void gb_fd_verify_address(gb_detector *d, gb_fd_member *m)
{
    if (!is_verification_due(m, d->now)) {
        return;
    }
    if (m->dials_pending == 0 && gb_fd_excused_silence(d) == 0) {
        m->link.verify_pause_us = smaller(4 * m->link.verify_pause_us, VERIFY_PAUSE_MAX_US);
        m->link.verify_at = d->now + m->link.verify_pause_us;
        gb_fd_dial(d, m, 1);
    }
}

/* ---- What a result means --------------------------------------------------------------------- */

/* Two generations of one name do not run at one address. This holds only for this node's own dials,
 * or one faulty helper could kill any member. */
static bool is_superseded(const gb_fd_member *m, const gb_event *event)
{
    return event->outcome == GB_PROBE_NEWER_GENERATION && event->newer_generation > m->generation;
}

/* When a process ends, its host closes its links and refuses connections at its address.
 *
 * An observer that replaces a dead one has no link to lose, so it confirms another observer's crash
 * report. Otherwise a member that dies together with half of its observers could never have a
 * majority of crash reports. */
static bool refusal_shows_crash(gb_detector *d, const gb_fd_member *m)
{
    if (!gb_fd_trusts_crashes(d) || !gb_fd_is_live(m) || m->own_reason == GB_ACCUSE_CRASHED) {
        return false;
    }
    if (m->link.state == GB_FD_LINK_HUNG_UP && m->is_diallable) {
        return true;
    }
    gb_fd_group observers = gb_fd_live_neighbours(d, m);
    return !gb_fd_is_linked(m) && m->is_neighbour &&
           gb_fd_count_votes(d, m, &observers, GB_ACCUSE_CRASHED) > 0;
}

static void note_answer(gb_detector *d, gb_fd_member *m)
{
    d->counts.probes_answered++;
    d->is_component_stale = d->is_component_stale || !m->is_in_component;
    m->answered_at = d->now;
    end_running_round(d, m);
    gb_fd_accept_sign_of_life(d, m);
}

static void note_failed_probe(gb_detector *d, gb_fd_member *m)
{
    bool is_complete = m->dials_pending == 0 && m->round.helpers_pending == 0;
    if (m->round.cause != GB_FD_NO_ROUND && is_complete) {
        gb_fd_note_failed_round(d, m);
    }
}

static void note_dial_result(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    m->dials_pending -= m->dials_pending > 0 ? 1 : 0;
    bool is_refused =
        event->outcome == GB_PROBE_REFUSED || event->outcome == GB_PROBE_OTHER_IDENTITY;
    if (event->outcome == GB_PROBE_ANSWERED) {
        m->is_diallable = true;
        m->answer_us = event->duration_us;
        note_answer(d, m);
    } else if (is_superseded(m, event)) {
        end_running_round(d, m);
        gb_fd_declare(d, m, GB_FD_DEAD);
    } else if (is_refused && refusal_shows_crash(d, m)) {
        end_round(d, m);
        gb_fd_report_member(d, m, GB_ACCUSE_CRASHED);
    } else {
        note_failed_probe(d, m);
    }
}

static void note_helper_result(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    m->round.helpers_pending -= m->round.helpers_pending > 0 ? 1 : 0;
    gb_fd_member *helper = gb_fd_find(d, event->accuser);
    if (event->outcome != GB_PROBE_ANSWERED) {
        if (helper != NULL && helper->state == GB_FD_ALIVE) {
            helper->doubted_at = d->now;
        }
        note_failed_probe(d, m);
        return;
    }
    if (helper != NULL) {
        gb_fd_note_detour(d, m, helper);
    }
    if (m->round.cause != GB_FD_NO_ROUND) {
        gb_fd_grow_patience(m);
    }
    note_answer(d, m);
}

void gb_fd_note_probe_result(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    if (m->state == GB_FD_LEFT) {
        return;
    }
    if (event->accuser.len == 0) {
        note_dial_result(d, m, event);
    } else {
        note_helper_result(d, m, event);
    }
}

/* No probe of the round was answered. */
void gb_fd_note_failed_round(gb_detector *d, gb_fd_member *m)
{
    const gb_fd_round round = m->round;
    if (round.was_disturbed && round.repeats < REPEATS_MAX) {
        gb_fd_start_round(d, m, round.cause);
        m->round.repeats = (uint8_t)(round.repeats + 1);
        return;
    }
    end_round(d, m);
    if (gb_fd_is_too_busy_to_report(d, m)) {
        /* Without a link, the next round starts as soon as this node has recovered. */
        m->backoff_until = gb_fd_is_linked(m) ? m->backoff_until : d->now;
        return;
    }
    switch (round.cause) {
    case GB_FD_SILENCE:
        gb_fd_report_member(d, m, GB_ACCUSE_SILENT);
        break;
    case GB_FD_LINK_LOST:
        gb_fd_report_member(d, m, GB_ACCUSE_LINK_LOST);
        if (m->link.state == GB_FD_LINK_HUNG_UP) {
            m->backoff_until = d->now; /* a dying process closes its links before its listener */
        }
        break;
    case GB_FD_DOUBT:
        gb_fd_report_member(d, m, GB_ACCUSE_UNREACHABLE);
        break;
    case GB_FD_FINAL_PROBE:
        if (m->state == GB_FD_SUSPECT) {
            m->suspicion.final_probe_failed_at = d->now;
        }
        /* Other nodes may still need this vote for their majority. */
        if (m->is_observed) {
            gb_fd_report_member(d, m, GB_ACCUSE_UNREACHABLE);
        }
        break;
    case GB_FD_RECOVERY:
    case GB_FD_NO_ROUND:
        break;
    }
}

void gb_fd_expire_answer(gb_detector *d, gb_fd_member *m)
{
    if (m->answered_at != 0 && d->now - m->answered_at > ANSWER_LIFETIME_US) {
        m->answered_at = 0;
        d->is_component_stale = true;
    }
}
