/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/sync.h"

#include "engine/core/peer_versions.h"
#include "platform/alloc.h"

/* The versions of a participant that some linked member had. They are fixed once for each link, so
 * that a cluster that keeps writing cannot keep the node from catching up. */
typedef struct gb_sync_goal {
    uint64_t generation;
    uint64_t version[GB_LANE_COUNT];
} gb_sync_goal;

void sync_reset(gb_engine *e)
{
    gb_messaging *m = e->calls.state;
    gb_free(e->allocator, m->goals);
    m->goals = NULL;
    m->goal_count = 0;
    m->goals_met = 0;
    GB_LIST_EACH(node, &e->table.links)
    {
        link_of(node)->messages.has_sync_goals = false;
    }
}

static bool add_goals(gb_engine *e, gb_link *link)
{
    gb_messaging *m = e->calls.state;
    uint32_t count = e->members.peer_count;
    if (count > m->goal_count) {
        gb_sync_goal *goals = gb_realloc_array(e->allocator, m->goals, count, sizeof *goals);
        if (goals == NULL) {
            return false;
        }
        memset(goals + m->goal_count, 0, (count - m->goal_count) * sizeof *goals);
        m->goals = goals;
        m->goal_count = count;
    }
    for (uint32_t slot = 0; slot < count; slot++) {
        const gb_participant *p = gb_map_at(e->map, slot);
        gb_sync_goal *goal = &m->goals[slot];
        if (p == NULL || p->is_self) {
            continue;
        }
        *goal = goal->generation == p->generation ? *goal : (gb_sync_goal){p->generation, {0}};
        for (int lane = 0; lane < GB_LANE_COUNT; lane++) {
            uint64_t version = 0;
            (void)know_version(link, p, (gb_lane)lane, &version);
            goal->version[lane] = version > goal->version[lane] ? version : goal->version[lane];
        }
    }
    m->goals_met = 0;
    link->messages.has_sync_goals = true;
    return true;
}

/* Classic Scuttlebutt mode has no pulls, so a transfer is over when no peer has stated more. */
static bool is_arriving(const gb_engine *e, const gb_participant *p, gb_lane lane)
{
    if (pull_state(peer_at(e, p->slot), lane)->link != 0) {
        return true;
    }
    GB_LIST_EACH(node, &e->table.links)
    {
        uint64_t stated;
        if (engine_is_paper(e) && link_is_member(link_of(node)) &&
            know_version(link_of(node), p, lane, &stated) && stated > gb_map_version(p, lane)) {
            return true;
        }
    }
    return false;
}

static bool is_met(const gb_engine *e, uint32_t slot)
{
    const gb_sync_goal *goal = &e->calls.state->goals[slot];
    const gb_participant *p = gb_map_at(e->map, slot);
    for (int lane = 0; p != NULL && p->generation == goal->generation && lane < GB_LANE_COUNT;
         lane++) {
        /* Until a transfer ends, a key that was overwritten after the goal may be missing. */
        if (gb_map_version(p, (gb_lane)lane) < goal->version[lane] ||
            is_arriving(e, p, (gb_lane)lane)) {
            return false;
        }
    }
    return true;
}

/* The first member may itself be catching up, so each neighbour gets one dial. */
static bool awaits_neighbour(const gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->is_wanted && peer->link == NULL && peer->dial_failures == 0) {
            return true;
        }
    }
    return e->rings.is_ring_dirty;
}

bool sync_check(gb_engine *e)
{
    gb_messaging *m = e->calls.state;
    if (m->is_synced || !e->join.is_joined) {
        return m->is_synced;
    }
    bool is_waiting = false;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link_is_member(link) && !link->messages.has_sync_goals) {
            /* If the hashes agree before an exchange has ended, there may never be one. */
            bool is_known = link->exchange.was_exchanged || link->versions.is_agreed;
            is_waiting = !(is_known && add_goals(e, link)) || is_waiting;
        }
    }
    while (m->goals_met < m->goal_count && is_met(e, m->goals_met)) {
        m->goals_met++;
    }
    bool has_source = m->goals != NULL || !e->join.has_met_member;
    m->is_synced =
        !is_waiting && has_source && m->goals_met == m->goal_count && !awaits_neighbour(e);
    if (m->is_synced) {
        sync_reset(e);
    }
    return m->is_synced;
}
