/* SPDX-License-Identifier: Apache-2.0 */
/* component.c: computes which members this node can reach, directly or through others, and which of
 * them observe each member. */
#include "detector/state.h"

#include "platform/assert.h"

#include <stdlib.h>
#include <string.h>

/* For a longer burst of joins, one sort is cheaper than the insertions. */
#define INSERTIONS_MAX 128

static int compare_places(const void *left, const void *right)
{
    const gb_fd_place *a = left;
    const gb_fd_place *b = right;
    if (a->place != b->place) {
        return a->place < b->place ? -1 : 1;
    }
    return gb_slice_compare(a->member->name, b->member->name);
}

static void sort_live_rings(gb_detector *d)
{
    if (!d->are_rings_stale) {
        return;
    }
    d->are_rings_stale = false;
    d->insertion_count = 0;
    d->is_component_stale = true;
    gb_fd_place *end = d->live.places;
    for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
        gb_fd_place *first = end;
        GB_LIST_EACH(at, &d->members)
        {
            gb_fd_member *m = GB_FD_MEMBER(at);
            m->is_on_rings = gb_fd_is_live(m) && m->has_detector;
            if (m->is_on_rings) {
                *end++ = (gb_fd_place){gb_ring_place(m->name, ring), m};
            }
        }
        d->live.count = (uint32_t)(end - first);
        qsort(first, d->live.count, sizeof *first, compare_places);
    }
}

static void add_once(gb_fd_group *group, gb_fd_member *m)
{
    if (!gb_fd_contains(group->members, group->count, m)) {
        group->members[group->count++] = m;
    }
}

/* The first position in `ring` that is not before `m`. */
static uint32_t position(const gb_fd_rings *rings, uint32_t ring, const gb_fd_member *m)
{
    const gb_fd_place *places = rings->places + (size_t)ring * rings->count;
    const gb_fd_place key = {gb_ring_place(m->name, ring), (gb_fd_member *)m};
    uint32_t low = 0;
    for (uint32_t high = rings->count; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        if (compare_places(&places[middle], &key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void gb_fd_update_rings(gb_detector *d, gb_fd_member *m)
{
    bool belongs = gb_fd_is_live(m) && m->has_detector;
    if (d->are_rings_stale || belongs == m->is_on_rings) {
        return;
    }
    if (belongs && ++d->insertion_count > INSERTIONS_MAX) {
        d->are_rings_stale = true;
        return;
    }
    gb_fd_place *at[GB_RING_COUNT + 1]; /* its place on each ring, and the end of all rings */
    for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
        at[ring] = d->live.places + (size_t)ring * d->live.count + position(&d->live, ring, m);
    }
    at[GB_RING_COUNT] = d->live.places + (size_t)GB_RING_COUNT * d->live.count;
    if (belongs) {
        for (uint32_t ring = GB_RING_COUNT; ring-- > 0;) {
            memmove(at[ring] + ring + 1, at[ring], (size_t)(at[ring + 1] - at[ring]) * sizeof **at);
            at[ring][ring] = (gb_fd_place){gb_ring_place(m->name, ring), m};
        }
        d->live.count++;
    } else {
        for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
            GB_ASSERT(at[ring]->member == m);
            memmove(at[ring] - ring, at[ring] + 1,
                    (size_t)(at[ring + 1] - at[ring] - 1) * sizeof **at);
        }
        d->live.count--;
    }
    m->is_on_rings = belongs;
    d->is_component_stale = true;
}

/* The same members as gb_ring_neighbours gives, in O(log n). */
static gb_fd_group neighbours_on(const gb_fd_rings *rings, const gb_fd_member *m)
{
    gb_fd_group group = {.count = 0};
    uint32_t count = rings->count;
    uint32_t first = position(rings, 0, m);
    uint32_t own = first < count && rings->places[first].member == m ? 1 : 0;
    if (count <= GB_FD_MESH_MAX - 1 + own) {
        for (uint32_t i = 0; i < count; i++) {
            if (rings->places[i].member != m) {
                group.members[group.count++] = rings->places[i].member;
            }
        }
        return group;
    }
    for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
        const gb_fd_place *places = rings->places + (size_t)ring * count;
        uint32_t at = position(rings, ring, m);
        add_once(&group, places[(at + own) % count].member);
        add_once(&group, places[(at + count - 1) % count].member);
    }
    return group;
}

gb_fd_group gb_fd_live_neighbours(gb_detector *d, const gb_fd_member *m)
{
    sort_live_rings(d);
    return neighbours_on(&d->live, m);
}

/* If other members have forgotten a member that is live here, this node has missed its end. No
 * other node will report it again, so this one decides alone. */
static bool is_sole_observer(const gb_fd_member *m)
{
    return m->is_forgotten_elsewhere;
}

gb_fd_group gb_fd_observers(const gb_detector *d, const gb_fd_member *m)
{
    return is_sole_observer(m) ? (gb_fd_group){.members = {d->self}, .count = 1}
                               : neighbours_on(&d->component, m);
}

/* As neighbours_on for the live rings, from `positions`. A neighbour may occur twice. */
static gb_fd_group adjacent_members(const gb_detector *d, const gb_fd_member *m)
{
    uint32_t count = d->live.count;
    if (count <= GB_FD_MESH_MAX || !m->is_on_rings) {
        return neighbours_on(&d->live, m);
    }
    gb_fd_group group = {.count = 0};
    for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
        const gb_fd_place *places = d->live.places + (size_t)ring * count;
        group.members[group.count++] = places[(m->positions[ring] + 1) % count].member;
        group.members[group.count++] = places[(m->positions[ring] + count - 1) % count].member;
    }
    return group;
}

/* Without a report on a live member, the component needs no search. Returns whether that is so. */
static bool take_whole_rings(gb_detector *d)
{
    GB_LIST_EACH(at, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        if (gb_fd_is_live(m) && gb_fd_is_reported(m)) {
            return false;
        }
        m->is_in_component = m->is_on_rings;
    }
    d->component.count = d->live.count;
    memcpy(d->component.places, d->live.places,
           sizeof(gb_fd_place) * GB_RING_COUNT * d->live.count);
    return d->self->is_on_rings;
}

/* The component is this node, the members that it reaches, and every member that has a neighbour in
 * the component which does not report it. A majority of all observers would wait for ever for
 * reports from the other side of a partition. */
static void search_component(gb_detector *d)
{
    if (take_whole_rings(d)) {
        return;
    }
    for (size_t ring = 0; ring < GB_RING_COUNT; ring++) {
        for (uint32_t i = 0; i < d->live.count; i++) {
            d->live.places[ring * d->live.count + i].member->positions[ring] = i;
        }
    }
    uint32_t end = 0;
    GB_LIST_EACH(at, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        bool is_reached = (gb_fd_is_linked(m) || m->answered_at != 0) && m->own_reason == 0;
        m->is_in_component = m == d->self || (gb_fd_is_live(m) && is_reached);
        if (m->is_in_component && m->has_detector) {
            d->frontier[end++] = m;
        }
    }
    for (uint32_t next = 0; next < end; next++) {
        gb_fd_group group = adjacent_members(d, d->frontier[next]);
        for (uint32_t i = 0; i < group.count; i++) {
            gb_fd_member *m = group.members[i];
            if (!m->is_in_component && gb_fd_reason(d, m, d->frontier[next]) == 0) {
                m->is_in_component = true;
                d->frontier[end++] = m;
            }
        }
    }
    size_t kept = 0;
    for (size_t i = 0; i < (size_t)d->live.count * GB_RING_COUNT; i++) {
        if (d->live.places[i].member->is_in_component) {
            d->component.places[kept++] = d->live.places[i];
        }
    }
    d->component.count = (uint32_t)(kept / GB_RING_COUNT);
}

static void set_neighbour(const gb_detector *d, gb_fd_member *m, bool is_neighbour)
{
    if (is_neighbour && !m->is_neighbour) {
        m->neighbour_since = gb_fd_is_linked(m) ? m->neighbour_since : d->now;
        m->awaited_since = d->host_time;
    }
    m->is_neighbour = is_neighbour;
}

static void look_up_observers(const gb_detector *d, gb_fd_member *m)
{
    gb_fd_group group = neighbours_on(&d->live, m);
    set_neighbour(d, m, gb_fd_contains(group.members, group.count, d->self));
    /* A member without a detector is on no ring, so the search has not visited it. */
    for (uint32_t i = 0; i < group.count && !m->has_detector && !m->is_in_component; i++) {
        const gb_fd_member *by = group.members[i];
        m->is_in_component = by->is_in_component && gb_fd_reason(d, m, by) == 0;
    }
    if (is_sole_observer(m) || d->component.count != d->live.count) {
        group = gb_fd_observers(d, m);
    }
    m->is_observed = gb_fd_contains(group.members, group.count, d->self);
}

/* Rounds that had another reason must not delay the first one that confirms a doubt. */
static void note_doubt(gb_fd_member *m)
{
    bool is_in_doubt = m->state != GB_FD_ALIVE || !m->is_in_component;
    bool was_doubted = m->is_doubted;
    m->is_doubted = is_in_doubt && m->is_observed && m->own_reason == 0;
    if (m->is_doubted && !was_doubted) {
        gb_fd_shorten_backoff(m);
    }
}

void gb_fd_find_component(gb_detector *d)
{
    sort_live_rings(d);
    d->insertion_count = 0;
    if (!d->is_component_stale) {
        return;
    }
    d->is_component_stale = false;
    search_component(d);
    /* Two members of the same rings are each other's neighbours, or neither is. */
    const gb_fd_group neighbours = neighbours_on(&d->live, d->self);
    const gb_fd_group observed = neighbours_on(&d->component, d->self);
    GB_LIST_EACH(at, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        if (m->is_on_rings && m->is_in_component && d->self->is_on_rings) {
            set_neighbour(d, m, gb_fd_contains(neighbours.members, neighbours.count, m));
            m->is_observed =
                is_sole_observer(m) || gb_fd_contains(observed.members, observed.count, m);
        } else {
            look_up_observers(d, m);
        }
        note_doubt(m);
    }
}
