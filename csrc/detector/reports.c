/* SPDX-License-Identifier: Apache-2.0 */
/* reports.c: keeps the suspicion reports, this node's and those of other members, and says which of
 * them count. */
#include "detector/state.h"

#include "platform/alloc.h"
#include "platform/assert.h"

/* A report may arrive before the members that it names. This many such names are kept. */
#define UNKNOWN_MAX 4096
/* Reports kept for each member, on average. A member has at most 15 observers at a time. */
#define REPORTS_PER_MEMBER 256

static gb_fd_member *find_or_add(gb_detector *d, gb_slice name)
{
    gb_fd_member *m = gb_fd_find(d, name);
    return m != NULL || d->unknown_count >= UNKNOWN_MAX ? m : gb_fd_add(d, name);
}

static gb_fd_report *find_report(const gb_fd_member *m, const gb_fd_member *by)
{
    gb_fd_report *r = m->reports;
    while (r != NULL && r->by != by) {
        r = r->next;
    }
    return r;
}

/* A report counts while its author is live, and its target has not refuted it or restarted. */
static bool counts(const gb_fd_member *m, const gb_fd_report *r)
{
    return r->generation == m->generation && r->incarnation >= m->incarnation &&
           gb_fd_is_live(r->by) && r->by_generation == r->by->generation;
}

static bool says_the_same(const gb_fd_report *r, const gb_event *event)
{
    return r->generation == event->generation && r->incarnation == event->incarnation &&
           r->reason == event->reason;
}

/* A reporter publishes its report again with its verdict, which is no new reason for doubt. */
static bool is_stored(const gb_detector *d, const gb_fd_member *m, const gb_event *event)
{
    const gb_fd_report *r = m != NULL ? find_report(m, gb_fd_find(d, event->accuser)) : NULL;
    return r != NULL && says_the_same(r, event);
}

/* Returns the target of the report, or NULL if the report was dropped. */
static gb_fd_member *store_report(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = find_or_add(d, event->name);
    gb_fd_member *by = find_or_add(d, event->accuser);
    if (m == NULL || by == NULL || m == d->self || m == by) {
        return NULL;
    }
    gb_fd_report *r = find_report(m, by);
    if (r == NULL) {
        bool has_room = d->report_count / REPORTS_PER_MEMBER < d->by_name.count;
        r = has_room ? gb_alloc_zeroed(d->allocator, sizeof *r) : NULL;
        if (r == NULL) {
            return NULL;
        }
        r->next = m->reports;
        r->by = by;
        m->reports = r;
        by->reports_made++;
        d->report_count++;
    }
    if (!counts(m, r)) {
        r->vote_since = 0;
    }
    if (!says_the_same(r, event)) {
        r->arrived_at = d->now;
    }
    r->by_generation = event->accuser_generation;
    r->generation = event->generation;
    r->incarnation = event->incarnation;
    r->reason = event->reason;
    gb_fd_doubt_detours(d, by);
    d->is_component_stale = true;
    return m;
}

bool gb_fd_report_drop(gb_detector *d, gb_fd_member *m, const gb_fd_member *by)
{
    for (gb_fd_report **at = &m->reports; *at != NULL; at = &(*at)->next) {
        gb_fd_report *r = *at;
        if (r->by == by) {
            bool did_count = counts(m, r);
            *at = r->next;
            r->by->reports_made--;
            d->report_count--;
            d->is_component_stale = true;
            gb_free(d->allocator, r);
            return did_count;
        }
    }
    return false;
}

uint8_t gb_fd_reason(const gb_detector *d, const gb_fd_member *m, const gb_fd_member *by)
{
    if (by == d->self) {
        return m->own_reason;
    }
    const gb_fd_report *r = find_report(m, by);
    return r != NULL && counts(m, r) ? r->reason : 0;
}

bool gb_fd_was_reported(const gb_fd_member *m, const gb_fd_member *by, gb_time_us time)
{
    const gb_fd_report *r = find_report(m, by);
    return r != NULL && counts(m, r) && r->arrived_at < time;
}

bool gb_fd_is_reported(const gb_fd_member *m)
{
    const gb_fd_report *r = m->reports;
    while (r != NULL && !counts(m, r)) {
        r = r->next;
    }
    return r != NULL || m->own_reason != 0;
}

uint32_t gb_fd_count_votes(const gb_detector *d, const gb_fd_member *m, const gb_fd_group *group,
                           uint8_t reason)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < group->count; i++) {
        uint8_t given = gb_fd_reason(d, m, group->members[i]);
        count += given != 0 && (reason == 0 || given == reason) ? 1 : 0;
    }
    return count;
}

/* The times of a member's votes, earliest first. */
typedef struct vote_times {
    gb_time_us times[GB_FD_MESH_MAX];
    uint32_t count;
} vote_times;

static void update_vote(const gb_detector *d, bool is_vote, gb_time_us *since, vote_times *votes)
{
    if (!is_vote) {
        *since = 0;
        return;
    }
    *since = *since != 0 ? *since : d->now;
    GB_ASSERT(votes->count < GB_FD_MESH_MAX);
    uint32_t at = votes->count++;
    for (; at > 0 && votes->times[at - 1] > *since; at--) {
        votes->times[at] = votes->times[at - 1];
    }
    votes->times[at] = *since;
}

gb_time_us gb_fd_update_votes(const gb_detector *d, gb_fd_member *m, const gb_fd_group *observers)
{
    vote_times votes = {.count = 0};
    for (gb_fd_report *r = m->reports; r != NULL; r = r->next) {
        bool is_observer = gb_fd_contains(observers->members, observers->count, r->by);
        update_vote(d, is_observer && r->by != d->self && counts(m, r), &r->vote_since, &votes);
    }
    bool is_observer = gb_fd_contains(observers->members, observers->count, d->self);
    update_vote(d, is_observer && m->own_reason != 0, &m->own_vote_since, &votes);
    return votes.count * 2 > observers->count ? votes.times[observers->count / 2] : 0;
}

/* ---- This node's reports --------------------------------------------------------------------- */

/* A report that exists already changes only to a crash report, which says more. */
void gb_fd_report_member(gb_detector *d, gb_fd_member *m, uint8_t reason)
{
    if (m->own_reason == 0 || (reason == GB_ACCUSE_CRASHED && m->own_reason != reason)) {
        m->own_reason = reason;
        gb_fd_forget_detour(d, m);
        d->is_component_stale = true;
        gb_fd_owe(d, m, GB_FD_OWES_ACCUSE);
        gb_fd_review(d, m);
    }
}

void gb_fd_retract(gb_detector *d, gb_fd_member *m)
{
    if (m->own_reason != 0) {
        m->own_reason = 0;
        m->own_vote_since = 0;
        d->is_component_stale = true;
        gb_fd_owe(d, m, GB_FD_OWES_RETRACT);
    }
}

/* A new generation of this node starts without deltas. */
void gb_fd_republish_own_reports(gb_detector *d)
{
    GB_LIST_EACH(at, &d->members)
    {
        if (GB_FD_MEMBER(at)->own_reason != 0) {
            gb_fd_owe(d, GB_FD_MEMBER(at), GB_FD_OWES_ACCUSE);
        }
    }
}

/* ---- Other members' reports ------------------------------------------------------------------ */

void gb_fd_note_report(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    bool is_own = d->self != NULL && gb_slice_equal(event->accuser, d->self->name);
    if (is_own && m != NULL && gb_fd_is_known(m)) {
        if (m->own_reason == 0) {
            gb_fd_owe(d, m, GB_FD_OWES_RETRACT); /* an earlier detector published it */
        }
        return;
    }
    bool is_new = !is_stored(d, m, event);
    m = store_report(d, event);
    if (m == NULL) {
        return;
    }
    gb_fd_review(d, m);
    if (is_new && m->state == GB_FD_SUSPECT && m->is_neighbour) {
        gb_fd_shorten_backoff(m);
        gb_fd_confirm_at_once(d, m);
    }
}

/* A reporter retracts when it hears the member. A report that no longer counted may be deleted for
 * other reasons. */
void gb_fd_note_retraction(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    if (m == NULL || !gb_fd_report_drop(d, m, gb_fd_find(d, event->accuser))) {
        return;
    }
    if (m->state == GB_FD_DEAD) {
        m->is_revival_candidate = true;
    }
    gb_fd_review(d, m);
}
