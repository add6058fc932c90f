/* SPDX-License-Identifier: Apache-2.0 */
/* helpers.c: chooses the helpers of a probe round, and remembers those that have reached a member.
 */
#include "detector/state.h"

#include "platform/assert.h"

#include <string.h>

/* Members that one round of a search asks, besides the usual helpers. Each may cost a dial. */
#define SEARCH_WIDTH 8

/* ---- Detours --------------------------------------------------------------------------------- */

static gb_fd_member *detour_to(const gb_detector *d, const gb_fd_member *m)
{
    for (uint32_t i = 0; i < d->detour_count; i++) {
        if (d->detours[i].member == m) {
            return d->detours[i].helper;
        }
    }
    return NULL;
}

static void remove_detour(gb_detector *d, uint32_t index)
{
    GB_ASSERT(index < d->detour_count);
    d->detour_count--;
    memmove(&d->detours[index], &d->detours[index + 1],
            (d->detour_count - index) * sizeof *d->detours);
}

void gb_fd_forget_detour(gb_detector *d, const gb_fd_member *m)
{
    for (uint32_t i = d->detour_count; i-- > 0;) {
        if (d->detours[i].member == m) {
            remove_detour(d, i);
        }
    }
}

void gb_fd_forget_detours_of_and_through(gb_detector *d, const gb_fd_member *m)
{
    for (uint32_t i = d->detour_count; i-- > 0;) {
        if (d->detours[i].member == m || d->detours[i].helper == m) {
            remove_detour(d, i);
        }
    }
}

void gb_fd_note_detour(gb_detector *d, gb_fd_member *m, gb_fd_member *helper)
{
    gb_fd_forget_detour(d, m);
    if (d->detour_count == GB_FD_DETOURS_MAX) {
        remove_detour(d, 0);
    }
    d->detours[d->detour_count++] = (gb_fd_detour){.member = m, .helper = helper};
}

/* A neighbour without a link is probed rarely, so its detour must outlast the answer. */
void gb_fd_expire_detours(gb_detector *d)
{
    for (uint32_t i = d->detour_count; i-- > 0;) {
        const gb_fd_member *m = d->detours[i].member;
        bool is_needed = m->is_neighbour && gb_fd_is_live(m) && !gb_fd_is_linked(m);
        if (m->answered_at == 0 && !is_needed) {
            remove_detour(d, i);
        }
    }
}

/* A member behind a detour is probed rarely, which must not hide the end of that detour. If a path
 * of the helper fails, the helper reports members or is reported. Those behind it are then probed
 * as soon as after the first answer. */
void gb_fd_doubt_detours(gb_detector *d, const gb_fd_member *helper)
{
    for (uint32_t i = 0; i < d->detour_count; i++) {
        gb_fd_member *m = d->detours[i].member;
        if (d->detours[i].helper == helper && gb_fd_is_out_of_reach(m)) {
            m->patience = 1;
        }
    }
}

/* ---- Choosing -------------------------------------------------------------------------------- */

static bool may_reach(const gb_detector *d, const gb_fd_member *helper)
{
    return helper != NULL && helper != d->self && helper != d->helped && gb_fd_is_live(helper) &&
           helper->own_reason == 0 && gb_fd_reason(d, d->helped, helper) == 0 &&
           !gb_fd_contains(d->helpers, d->helper_count, helper);
}

static void offer_helper(gb_detector *d, gb_fd_member *helper, uint32_t most)
{
    if (d->helper_count < most && may_reach(d, helper)) {
        d->helpers[d->helper_count++] = helper;
    }
}

/* One detour is enough for a round. */
static void offer_detour(gb_detector *d, gb_fd_member *helper)
{
    if (helper != NULL && helper->state == GB_FD_ALIVE) {
        offer_helper(d, helper, 1);
    }
}

/* When a link between two regions is down, each side reports members of the other, but no node
 * reports a member that reaches both. So the search begins with the members that were in doubt
 * longest ago. A helper that fails is in doubt too, so every member gets its turn. */
static void search_detour(gb_detector *d)
{
    for (uint32_t i = 0; i < SEARCH_WIDTH; i++) {
        gb_fd_member *best = NULL;
        GB_LIST_EACH(at, &d->members)
        {
            gb_fd_member *m = GB_FD_MEMBER(at);
            bool is_candidate = m->state == GB_FD_ALIVE && may_reach(d, m);
            if (is_candidate && (best == NULL || m->doubted_at < best->doubted_at)) {
                best = m;
            }
        }
        offer_helper(d, best, GB_FD_HELPERS_MAX);
    }
}

/* The member's observers probably have a link to it. If nobody can dial the member, only a helper
 * with such a link can reach it. A node that only confirms a report asks them all no sooner than in
 * its final probe. */
static void offer_observers(gb_detector *d, const gb_fd_member *m)
{
    bool is_observer = m->is_observed || m->is_neighbour;
    bool is_deciding = m->state == GB_FD_ALIVE || m->round.cause == GB_FD_FINAL_PROBE;
    bool asks_all = is_observer && is_deciding && !m->is_diallable;
    uint32_t most = asks_all ? GB_FD_HELPERS_MAX : d->helper_count + d->options.helper_count;
    /* A helper without a link must be dialled first, and only a patient round has time for that. */
    bool has_time = (is_observer || m->own_reason != 0) && gb_fd_is_patient(m, m->round.cause);
    bool may_dial = asks_all || has_time;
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

/* Every round asks the member's detour. Without one it asks the newest detour to any member,
 * because one broken link usually cuts this node off from many. */
void gb_fd_choose_helpers(gb_detector *d, gb_fd_member *m)
{
    d->helped = m;
    d->helper_count = 0;
    if (d->options.helper_count == 0) {
        return;
    }
    offer_detour(d, detour_to(d, m));
    bool has_detour = d->helper_count > 0;
    for (uint32_t i = d->detour_count; i-- > 0;) {
        offer_detour(d, d->detours[i].helper);
    }
    if (!has_detour && m->state == GB_FD_ALIVE && gb_fd_is_out_of_reach(m)) {
        search_detour(d);
    }
    offer_observers(d, m);
}
