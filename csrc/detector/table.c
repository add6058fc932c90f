/* SPDX-License-Identifier: Apache-2.0 */
/* table.c: the detector's members, and the suspicion reports against them. */
#include "detector/state.h"

#include "platform/alloc.h"
#include "platform/hash.h"

#include <string.h>

/* A report may arrive before the members that it names. This many such names are kept. */
#define UNKNOWN_MAX 4096
/* Reports kept for each member, on average. A member has at most 15 observers at a time. */
#define REPORTS_PER_MEMBER 256

static bool has_name(void *user, const void *item, const void *key)
{
    (void)user;
    return gb_slice_equal(((const gb_fd_member *)item)->name, *(const gb_slice *)key);
}

void gb_fd_table_init(gb_detector *d)
{
    /* The detector has no random numbers. Its address keeps peers from choosing names that collide,
     * and no decision depends on the order of the hashes. */
    d->hash_seed = gb_hash_mix((uint64_t)(uintptr_t)d);
    gb_hash_map_init(&d->by_name, d->allocator, has_name, NULL);
    gb_list_init(&d->members);
    gb_list_init(&d->owing);
}

void gb_fd_table_deinit(gb_detector *d)
{
    for (gb_list_node *at; (at = gb_list_pop_front(&d->members)) != NULL;) {
        gb_fd_member *m = GB_FD_MEMBER(at);
        for (gb_fd_report *r; (r = m->reports) != NULL;) {
            m->reports = r->next;
            gb_free(d->allocator, r);
        }
        gb_free(d->allocator, m);
    }
    gb_hash_map_deinit(&d->by_name);
    gb_free(d->allocator, d->live.places);
    gb_free(d->allocator, d->component.places);
    gb_free(d->allocator, (void *)d->frontier);
}

gb_fd_member *gb_fd_find(const gb_detector *d, gb_slice name)
{
    return gb_hash_map_find(&d->by_name, gb_hash_bytes(d->hash_seed, name), &name);
}

static bool grow_rings(gb_detector *d, gb_fd_rings *rings, uint32_t room)
{
    gb_fd_place *places =
        gb_realloc_array(d->allocator, rings->places, room, GB_RING_COUNT * sizeof *places);
    rings->places = places != NULL ? places : rings->places;
    return places != NULL;
}

/* Room is made when a member is added, so that no decision can fail for lack of memory. */
static bool make_room(gb_detector *d)
{
    if (d->by_name.count < d->room) {
        return true;
    }
    uint32_t room = d->room + d->room / 2 + 8;
    if (!grow_rings(d, &d->live, room) || !grow_rings(d, &d->component, room)) {
        return false;
    }
    void *frontier =
        gb_realloc_array(d->allocator, (void *)d->frontier, room, sizeof(gb_fd_member *));
    if (frontier == NULL) {
        return false;
    }
    d->frontier = (gb_fd_member **)frontier;
    d->room = room;
    return true;
}

gb_fd_member *gb_fd_add(gb_detector *d, gb_slice name)
{
    gb_fd_member *m = make_room(d) ? gb_alloc_zeroed(d->allocator, sizeof *m + name.len) : NULL;
    if (m == NULL) {
        return NULL;
    }
    if (name.len > 0) {
        memcpy(m + 1, name.base, name.len);
    }
    m->name = gb_slice_make((const uint8_t *)(m + 1), name.len);
    if (gb_hash_map_insert(&d->by_name, gb_hash_bytes(d->hash_seed, name), m) != GB_OK) {
        gb_free(d->allocator, m);
        return NULL;
    }
    gb_list_push_back(&d->members, &m->in_table);
    d->unknown_count++;
    return m;
}

void gb_fd_remove(gb_detector *d, gb_fd_member *m)
{
    while (m->reports != NULL) {
        (void)gb_fd_report_drop(d, m, m->reports->by);
    }
    if (m->reports_made > 0) {
        GB_LIST_EACH(at, &d->members)
        {
            (void)gb_fd_report_drop(d, GB_FD_MEMBER(at), m);
        }
    }
    if (m->owes != 0) {
        gb_list_remove(&m->in_owing);
    }
    d->helper_count = 0;
    d->unknown_count -= m->is_known ? 0 : 1;
    gb_list_remove(&m->in_table);
    (void)gb_hash_map_remove(&d->by_name, gb_hash_bytes(d->hash_seed, m->name), &m->name);
    gb_free(d->allocator, m);
}

void gb_fd_owe(gb_detector *d, gb_fd_member *m, uint8_t actions)
{
    if (m->owes == 0) {
        gb_list_push_back(&d->owing, &m->in_owing);
    }
    m->owes |= actions;
}

/* ---- Reports --------------------------------------------------------------------------------- */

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

gb_fd_member *gb_fd_report_put(gb_detector *d, const gb_event *event)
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
    if (r->generation != event->generation || r->incarnation != event->incarnation) {
        r->arrived_at = d->now;
    }
    r->by_generation = event->accuser_generation;
    r->generation = event->generation;
    r->incarnation = event->incarnation;
    r->reason = event->reason;
    d->is_component_stale = true;
    return m;
}

/* A report counts while its author is live, and its target has not refuted it or restarted. */
static bool counts(const gb_fd_member *m, const gb_fd_report *r)
{
    return r->generation == m->generation && r->incarnation >= m->incarnation &&
           gb_fd_is_live(r->by) && r->by_generation == r->by->generation;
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
