/* SPDX-License-Identifier: Apache-2.0 */
/* members.c: follows the cluster map, in which members join, restart, refute, leave and are
 * forgotten. */
#include "detector/state.h"

static void add_member(gb_detector *d, gb_fd_member *m, uint8_t status)
{
    /* If it died before this node joined, the members of that time have decided. */
    m->state = status == GB_STATUS_DEAD ? GB_FD_DEAD : GB_FD_ALIVE;
    d->unknown_count--;
    if (status == GB_STATUS_SUSPECT) {
        gb_fd_owe(d, m, GB_FD_OWES_STATUS);
    }
    if (d->self != NULL && m->reports != NULL) {
        (void)gb_fd_report_drop(d, m, d->self);
        gb_fd_owe(d, m, GB_FD_OWES_RETRACT); /* the engine's report on a reaped member */
    }
}

/* No evidence about the member's previous process applies. */
static void begin_generation(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    gb_fd_cancel_round(d, m);
    gb_fd_retract(d, m);
    if (gb_fd_is_known(m)) {
        gb_fd_declare(d, m, GB_FD_ALIVE);
    } else {
        add_member(d, m, event->status);
    }
    m->generation = event->generation;
    m->incarnation = event->incarnation;
    m->link.state = GB_FD_LINK_NONE;
    m->is_diallable = false;
    m->is_forgotten_elsewhere = false;
    m->patience = 0;
    m->dials_owed = 0;
    m->dials_pending = 0;
    m->heard_at = d->now;
    m->awaited_since = d->host_time;
    m->answered_at = 0;
    m->backoff_us = 0;
    m->backoff_until = 0;
    d->is_component_stale = true;
}

/* A greater incarnation voids all earlier reports, as in SWIM. Only the member itself can publish
 * one, so it is running. */
static void accept_refutation(gb_detector *d, gb_fd_member *m, uint64_t incarnation)
{
    if (m->own_reason != 0) {
        gb_fd_grow_patience(m);
    }
    m->incarnation = incarnation;
    d->counts.revivals += m->state == GB_FD_DEAD ? 1 : 0;
    gb_fd_declare(d, m, GB_FD_ALIVE);
    /* A hang-up may be newer than the refutation, so its round goes on. */
    if (m->link.state != GB_FD_LINK_HUNG_UP) {
        gb_fd_cancel_round(d, m);
    }
    gb_fd_end_silence(d, m);
    /* If the member answers others but not this node, reports and refutations would otherwise
     * alternate at network speed. */
    m->backoff_us = GB_FD_BACKOFF_MIN_US;
    m->backoff_until = d->now + GB_FD_BACKOFF_MIN_US;
    d->is_component_stale = true;
}

static void note_left(gb_detector *d, gb_fd_member *m, uint64_t incarnation)
{
    m->incarnation = larger(m->incarnation, incarnation);
    gb_fd_cancel_round(d, m);
    gb_fd_retract(d, m);
    gb_fd_declare(d, m, GB_FD_LEFT);
}

/* This node does not retract its report. Nodes that still know the member would take that as a sign
 * of life. */
static void forget_member(gb_detector *d, gb_fd_member *m)
{
    gb_fd_cancel_round(d, m);
    m->has_detector = false;
    gb_fd_update_rings(d, m);
    d->is_component_stale = d->is_component_stale || gb_fd_is_known(m);
    gb_fd_remove(d, m);
}

static void update_abilities(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    bool has_detector = (event->flags & GB_MEMBER_HAS_DETECTOR) != 0;
    d->is_component_stale = d->is_component_stale || has_detector != m->has_detector;
    m->has_detector = has_detector;
    gb_fd_update_rings(d, m);
    m->is_diallable = m->is_diallable || (event->flags & GB_MEMBER_IS_DIALLABLE) != 0;
}

static void adopt_self(gb_detector *d, gb_fd_member *m)
{
    d->self = m;
    m->has_detector = true;
    gb_fd_update_rings(d, m);
    while (m->reports != NULL) {
        (void)gb_fd_report_drop(d, m, m->reports->by);
    }
}

void gb_fd_update_member(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    if (event->change == GB_CHANGE_FORGOTTEN) {
        if (m != NULL && m != d->self) {
            forget_member(d, m);
        }
        return;
    }
    m = m != NULL ? m : gb_fd_add(d, event->name);
    if (m == NULL) {
        d->needs_members = true;
        return;
    }
    if (m == d->self || (gb_fd_is_known(m) && event->generation < m->generation)) {
        return;
    }
    if (!gb_fd_is_known(m) || event->generation > m->generation) {
        begin_generation(d, m, event);
    }
    update_abilities(d, m, event);
    if ((event->flags & GB_MEMBER_IS_SELF) != 0 && d->self == NULL) {
        adopt_self(d, m);
        return;
    }
    if (event->status == GB_STATUS_LEFT) {
        note_left(d, m, event->incarnation);
    } else if (event->incarnation > m->incarnation) {
        accept_refutation(d, m, event->incarnation);
    }
    gb_fd_review(d, m);
}
