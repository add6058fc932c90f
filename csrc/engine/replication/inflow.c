/* SPDX-License-Identifier: Apache-2.0 */
/* inflow.c: whether a lane is arriving in bulk, so that asking for it would start a second copy.
 *
 * Only a large frame begins a transfer, so the repair of small updates does not wait. All waits
 * here only save bytes: a request that was deferred stays scheduled as a GRAFT. */
#include "engine/replication/inflow.h"

#include "engine/core/context.h"
#include "engine/core/peer_versions.h"
#include "engine/overlay/zones.h"
#include "engine/replication/push.h"
#include "engine/replication/ring_tree.h"
#include "platform/rng.h"

/* Inside a zone, a node waits no longer than an I-HAVE and its GRAFT take anyway. */
#define NEAR_PATIENCE (30 * ENGINE_MS)
/* Between zones, it waits so many times the longest pause between two chunks. */
#define PAUSE_FACTOR 4u
/* So many duplicate bytes within a second make a node patient, for so long. */
#define WASTE_MAX 16384u
#define PATIENT_TIME (10 * ENGINE_S)
/* A large value shows no progress until it is complete. It gets the time of 500 kbit/s. */
#define LARGE_VALUE_US_PER_BYTE 16u

static bool is_any_link_ahead(const gb_engine *e, const gb_peer *peer, gb_lane lane)
{
    const gb_participant *p = peer_participant(e, peer);
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        uint64_t known;
        if (link_is_member(link) && know_version(link, p, lane, &known) &&
            known > gb_map_version(p, lane)) {
            return true;
        }
    }
    return false;
}

static uint64_t next_patience(const gb_engine *e, const gb_peer *peer, gb_lane lane)
{
    const gb_inflow *inflow = &pull_state(peer, lane)->inflow;
    bool is_partial = gb_lane_is_partial(e, peer, lane);
    if (!is_partial && !is_any_link_ahead(e, peer, lane)) {
        return 0; /* the next pause may be the writer's */
    }
    if (!inflow->was_partial && (inflow->patience_us == 0 || !inflow_is_recent(e, inflow))) {
        return CROSSING_GRAFT_DELAY;
    }
    uint64_t patience = PAUSE_FACTOR * (e->now - inflow->at);
    uint64_t most = is_partial ? e->settings.link_timeout_us : e->settings.pull_stall_us;
    return earlier(patience > inflow->patience_us ? patience : inflow->patience_us, most);
}

void gb_inflow_assume_parent(gb_engine *e, gb_peer *peer, gb_lane lane)
{
    gb_pull_state *pull = pull_state_at(e, peer, lane);
    if (pull != NULL) {
        pull->inflow = (gb_inflow){.link = peer->parent_link, .at = e->now, .stage = INFLOW_AT_END};
        e->inflows.expire_at = e->now + e->settings.pull_stall_us;
    }
}

void gb_inflow_advanced(gb_engine *e, const gb_link *link, gb_peer *peer, const gb_deltas *deltas,
                        size_t size)
{
    gb_lane lane = (gb_lane)deltas->lane;
    bool is_end = (deltas->flags & GB_DELTAS_END) != 0;
    if (is_end && size < BULK_FRAME_SIZE) {
        if (peer->pulls != NULL) {
            peer->pulls[lane].inflow.stage = INFLOW_AT_END;
        }
        return;
    }
    if (!lane_is_data(lane) || !lane_is_pushed(e, lane)) {
        return;
    }
    gb_pull_state *pull = pull_state_at(e, peer, lane);
    if (pull == NULL) {
        return; /* without memory, the lane may come twice */
    }
    gb_inflow *inflow = &pull->inflow;
    inflow->patience_us = next_patience(e, peer, lane);
    inflow->was_partial = gb_lane_is_partial(e, peer, lane);
    inflow->link = link->id;
    inflow->from = deltas->from;
    inflow->at = e->now;
    inflow->stage = is_end ? INFLOW_AT_END : INFLOW_CONTINUES;
    e->inflows.expire_at = e->now + e->settings.pull_stall_us;
}

void gb_inflow_interrupted(const gb_link *link, gb_peer *peer, gb_lane lane)
{
    if (pull_state(peer, lane)->inflow.link == link->id) {
        peer->pulls[lane].inflow.stage = INFLOW_INTERRUPTED;
    }
}

void gb_inflow_allow_pause(gb_peer *peer, gb_lane lane, uint64_t pause_us)
{
    if (peer->pulls != NULL && peer->pulls[lane].inflow.patience_us < pause_us) {
        peer->pulls[lane].inflow.patience_us = pause_us;
    }
}

const gb_link *gb_inflow_source(const gb_engine *e, const gb_peer *peer, gb_lane lane)
{
    const gb_inflow *inflow = &pull_state(peer, lane)->inflow;
    if (!inflow_is_recent(e, inflow) || inflow->stage == INFLOW_INTERRUPTED) {
        return NULL;
    }
    const gb_link *source = link_find(e, inflow->link);
    return source != NULL && link_is_member(source) ? source : NULL;
}

void gb_inflow_expect_large(gb_engine *e, gb_peer *peer, gb_lane lane, uint64_t size)
{
    gb_pull_state *pull = zones_are_current(e) ? pull_state_at(e, peer, lane) : NULL;
    if (pull == NULL) {
        return;
    }
    ring_tree_plan(e, peer->slot);
    uint64_t version = gb_map_version(peer_participant(e, peer), lane);
    if (pull->large_by == 0 || pull->large_after != version) {
        uint64_t time = earlier(size, GB_VALUE_SIZE_MAX) * LARGE_VALUE_US_PER_BYTE;
        time = earlier(time, e->settings.link_timeout_us);
        pull->large_after = version;
        /* If the tree has failed, the members of a zone should not all resume at once. */
        pull->large_by = e->now + time + gb_rng_below(&e->rng, 1 + time / 2);
    }
}

bool gb_inflow_awaits_tree(const gb_engine *e, const gb_link *link, const gb_peer *peer,
                           gb_lane lane)
{
    const gb_pull_state *pull = pull_state(peer, lane);
    if (e->now >= pull->large_by ||
        pull->large_after != gb_map_version(peer_participant(e, peer), lane)) {
        return false;
    }
    /* A joiner is not in the trees yet, and a departed origin has none. */
    if (!e->sync.is_synced || !peer_is_live(peer) || !zones_are_current(e)) {
        return false;
    }
    gb_plan plan = know_plan_of(link, peer->slot);
    return plan != PLAN_FIXED && plan != PLAN_NONE && gb_zones_differ(e, link->peer);
}

bool gb_inflow_awaits_own_zone(const gb_engine *e)
{
    if (e->sync.is_synced || e->now >= e->inflows.own_zone_until) {
        return false;
    }
    bool has_member = false;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer == NULL || peer_is_self(e, peer) || !peer->has_record || !peer_is_live(peer) ||
            gb_zones_differ(e, peer)) {
            continue;
        }
        const gb_link *link = peer->link;
        if (link != NULL && (link->exchange.was_exchanged || link->versions.is_agreed)) {
            return false;
        }
        has_member = true;
    }
    return has_member || !e->join.is_joined;
}

void gb_inflow_note_waste(gb_engine *e, size_t size)
{
    if (e->now >= e->inflows.wasted_since + ENGINE_S) {
        e->inflows.wasted_since = e->now;
        e->inflows.wasted_bytes = 0;
    }
    e->inflows.wasted_bytes += size;
    if (e->inflows.wasted_bytes >= WASTE_MAX) {
        e->inflows.patient_until = e->now + PATIENT_TIME;
    }
}

void gb_inflow_note_push(gb_engine *e, gb_peer *peer, gb_lane lane)
{
    bool may_defer = e->rings.zones != NULL && lane_is_data(lane);
    gb_pull_state *pull = may_defer ? pull_state_at(e, peer, lane) : NULL;
    if (pull != NULL) {
        pull->flowing_until = e->now + e->settings.pull_stall_us;
        e->inflows.expire_at = pull->flowing_until;
    }
}

/* Whether the lane's latest update came recently, and not over `link`. */
static bool is_parent_delivering(const gb_engine *e, const gb_link *link, const gb_peer *peer,
                                 gb_lane lane)
{
    const gb_link *parent = link_find(e, peer->parent_link);
    return parent != NULL && parent != link && link_is_member(parent) &&
           e->now < pull_state(peer, lane)->flowing_until;
}

bool gb_inflow_defers(const gb_engine *e, const gb_link *link, const gb_peer *peer, gb_lane lane)
{
    if (!lane_is_data(lane)) {
        return false;
    }
    const gb_link *source = gb_inflow_source(e, peer, lane);
    const gb_inflow *inflow = &pull_state(peer, lane)->inflow;
    if (source != NULL && source == link && inflow->stage == INFLOW_CONTINUES) {
        return true; /* it would repeat all that is in flight */
    }
    if (gb_link_has_leaver(e, link)) {
        return false;
    }
    if (gb_inflow_awaits_tree(e, link, peer, lane)) {
        return true;
    }
    if (e->now < e->inflows.own_zone_until && gb_zones_differ(e, link->peer) &&
        gb_inflow_awaits_own_zone(e)) {
        return true;
    }
    if (e->now < e->inflows.patient_until && zones_separate(e, link->peer) &&
        is_parent_delivering(e, link, peer, lane)) {
        return true;
    }
    if (source == NULL) {
        return false;
    }
    uint64_t pause = e->now - inflow->at;
    return pause < NEAR_PATIENCE || (pause < inflow->patience_us && gb_zones_differ(e, link->peer));
}
