/* SPDX-License-Identifier: Apache-2.0 */
/* table.c: the table of the detector's members. */
#include "detector/state.h"

#include "platform/alloc.h"
#include "platform/hash.h"

#include <string.h>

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
    gb_fd_forget_detours_of_and_through(d, m);
    d->unknown_count -= gb_fd_is_known(m) ? 0 : 1;
    gb_list_remove(&m->in_table);
    (void)gb_hash_map_remove(&d->by_name, gb_hash_bytes(d->hash_seed, m->name), &m->name);
    gb_free(d->allocator, m);
}
