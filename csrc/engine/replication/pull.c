/* SPDX-License-Identifier: Apache-2.0 */
/* pull.c: bulk transfer: the receiver pulls; one source per participant and lane, another only when
 * the first stalls or goes. */
#include "engine/replication/pull.h"

#include "codec/transfers.h"
#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/name_index.h"
#include "engine/core/overload.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/core/transfer.h"
#include "engine/replication/digest_out.h"
#include "engine/replication/graft.h"
#include "engine/replication/send_queue.h"
#include "platform/hints.h"
#include "state/map.h"

/* Bytes that chatter may put off the judgement that a pull has stalled: so many times the stall. */
#define ENGINE_STALL_PATIENCE 9u

bool pull_wanted(const gb_engine *e, const gb_link *link, const gb_peer *peer, gb_lane lane)
{
    if (engine_is_paper(e) && lane_is_data(lane) && (link->features & GB_FEATURE_LOAD) != 0) {
        return false; /* rounds bring it */
    }
    return gb_transfer_may_pull(e, peer, lane);
}

/* What to state: the half-received reset where there is one, else what is served. */
static gb_lane_entry make_pull(const gb_participant *p, gb_lane lane)
{
    gb_lane_entry entry = {.index = p->slot, .lane = (uint8_t)lane};
    if (!gb_map_staged(p, lane, &entry.version, &entry.floor)) {
        entry.version = gb_map_version(p, lane);
        entry.floor = gb_map_floor(p, lane);
    }
    return entry;
}

static void request(gb_engine *e, gb_link *link, uint8_t frame_type, const uint32_t *pairs,
                    uint32_t count)
{
    gb_lane_entry entries[ENGINE_LIST_ENTRIES];
    for (uint32_t at = 0; at < count;) {
        uint32_t part = 0;
        for (; at < count && part < ENGINE_LIST_ENTRIES; at++) {
            uint32_t slot = pairs[at] / GB_LANE_COUNT;
            gb_lane lane = (gb_lane)(pairs[at] % GB_LANE_COUNT);
            const gb_participant *p = gb_map_at(e->map, slot);
            gb_peer *peer = peer_at(e, slot);
            if (p == NULL || peer == NULL || !gb_transfer_may_pull(e, peer, lane)) {
                continue;
            }
            if (!know_define(e, link, &slot, 1) || !gb_transfer_on_pull(e, link, peer, lane)) {
                return;
            }
            entries[part] = make_pull(p, lane);
            part++;
        }
        if (part > 0 &&
            !link_encoded(e, link, gb_lane_list_encode(&link->out, frame_type, entries, part))) {
            return;
        }
        e->stats.pulls_sent += part;
    }
}

void pull_send(gb_engine *e, gb_link *link, const uint32_t *pairs, uint32_t count)
{
    request(e, link, GB_FRAME_PULL, pairs, count);
}

void gb_pull_resume(gb_engine *e, gb_link *link, gb_peer *peer, gb_lane lane)
{
    uint32_t pair = (uint32_t)peer->slot * GB_LANE_COUNT + lane;
    bool may_pause = (link->features & GB_FEATURE_PAUSE) != 0;
    request(e, link, may_pause ? GB_FRAME_RESUME : GB_FRAME_PULL, &pair, 1);
    gb_transfer_note_resume(e, peer, lane);
}

bool gb_pull_was_just_resumed(const gb_engine *e, const gb_peer *peer, gb_lane lane)
{
    const gb_arrivals *arrivals = gb_transfer_arrivals(peer, lane);
    return arrivals->resumed_at != 0 && e->now < arrivals->resumed_at + ENGINE_GAP_PAUSE &&
           arrivals->resumed_after == gb_map_version(peer_participant(e, peer), lane);
}

void pull_serve(gb_engine *e, gb_link *link, uint8_t frame_type, gb_list_cursor *cursor)
{
    gb_lane_entry entry;
    while (gb_lane_list_next(frame_type, cursor, &entry)) {
        gb_participant *p = know_participant(e, link, entry.index);
        gb_know *know = p == NULL ? NULL : know_at(e, link, p->slot);
        if (know == NULL) {
            e->stats.frames_ignored++; /* forgotten meanwhile; the asker's stall timer sees to it */
            continue;
        }
        uint8_t bit = GB_LANE_BIT(entry.lane);
        know_write_down(e, link, p);
        know->is_apart = true; /* its word counts more than what a hash implied */
        if (!know_state(e, link, know, (gb_lane)entry.lane, entry.version)) {
            return;
        }
        know->resetting &= (uint8_t)~bit;
        if (frame_type == GB_FRAME_RESUME) {
            know->unpaused |= bit;
            know_set_lazy(e, link, p->slot, false);
        }
        (void)feed_enqueue(e, link, p, (gb_lane)entry.lane, true, entry.floor);
    }
}

void pull_cancel(gb_engine *e, gb_link *link, gb_list_cursor *cursor)
{
    if (engine_is_leaving(e)) {
        return; /* the leave would send the lane again, from its start */
    }
    gb_lane_entry entry;
    while (gb_lane_list_next(GB_FRAME_PULL_CANCEL, cursor, &entry)) {
        gb_participant *p = know_participant(e, link, entry.index);
        gb_know *know = p == NULL ? NULL : know_find(link, p->slot);
        if (know != NULL && (know->unpaused & GB_LANE_BIT(entry.lane)) != 0) {
            /* What is in flight may take the lead again, and then the peer has to resume. */
            gb_feed_send_paused(e, link, p, (gb_lane)entry.lane, 0);
        }
        if (know != NULL) {
            /* Unknown from now on: its queued item finds no version to go on from. */
            know->unpaused &= (uint8_t)~GB_LANE_BIT(entry.lane);
            know->known &= (uint8_t)~GB_LANE_BIT(entry.lane);
            know->resetting &= (uint8_t)~GB_LANE_BIT(entry.lane);
        }
    }
}

bool gb_pull_from_leaver(gb_engine *e, gb_link *link)
{
    bool is_pulling = false;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (peer == NULL || peer->status != GB_STATUS_LEFT || peer_is_self(e, peer)) {
            continue;
        }
        const gb_participant *p = peer_participant(e, peer);
        for (gb_lane lane = GB_LANE_SYSTEM; lane < GB_LANE_COUNT; lane++) {
            uint64_t known;
            if (!lane_is_data(lane) || !know_version(link, p, lane, &known) ||
                known <= gb_map_version(p, lane)) {
                continue;
            }
            if (lane_is_pulled(peer, lane) && gb_transfer_source(peer, lane) != link->id) {
                (void)gb_transfer_on_pull_ended(e, peer, lane); /* that source may have less */
            }
            if (pull_wanted(e, link, peer, lane)) {
                gb_pull_resume(e, link, peer, lane);
            }
            is_pulling = is_pulling || gb_transfer_source(peer, lane) == link->id;
        }
    }
    return is_pulling;
}

void pull_finished(gb_engine *e, gb_peer *peer, gb_lane lane)
{
    uint64_t next_source = gb_transfer_on_pull_ended(e, peer, lane);
    /* Pushes that came with a gap meanwhile were not kept: their sender believes we have them. */
    gb_link *link = next_source == 0 ? NULL : link_find(e, next_source);
    if (link != NULL && link_is_member(link)) {
        push_send_graft(e, link, &(uint32_t){peer->slot}, 1);
    }
}

/* News that were asked for, not a lane that is received anew? */
static bool is_asked_for_news(const gb_participant *p, gb_lane lane)
{
    uint64_t version;
    uint64_t floor;
    return gb_map_version(p, lane) > 0 && !gb_map_staged(p, lane, &version, &floor);
}

static void release_pulls(gb_engine *e, const gb_link *link)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (peer == NULL || !transfer_is_tracked(peer)) {
            continue;
        }
        for (gb_lane lane = 0; lane < GB_LANE_COUNT; lane++) {
            if (gb_transfer_source(peer, lane) != link->id) {
                continue;
            }
            (void)gb_transfer_on_pull_ended(e, peer, lane);
            /* Others may have told of the same, and will not do so again. */
            if (!link_is_member(link) && is_asked_for_news(peer_participant(e, peer), lane)) {
                push_graft_later(e, link, peer);
            }
        }
    }
}

void pull_link_lost(gb_engine *e, gb_link *link)
{
    if (link->pull.pull_count == 0) {
        return;
    }
    release_pulls(e, link);
    if (!engine_is_stopped(e)) {
        gossip_want_elsewhere(e, link->id);
    }
}

static void cancel_pulls(gb_engine *e, gb_link *link)
{
    gb_lane_entry entries[ENGINE_LIST_ENTRIES];
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (count > 64 - GB_LANE_COUNT) {
            if (!link_encoded(
                    e, link,
                    gb_lane_list_encode(&link->out, GB_FRAME_PULL_CANCEL, entries, count))) {
                return;
            }
            count = 0;
        }
        if (peer == NULL || !know_is_defined(link, slot)) {
            continue;
        }
        for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
            if (gb_transfer_source(peer, (gb_lane)lane) == link->id) {
                entries[count] = (gb_lane_entry){.index = slot, .lane = lane};
                count++;
            }
        }
    }
    if (count > 0) {
        (void)link_encoded(e, link,
                           gb_lane_list_encode(&link->out, GB_FRAME_PULL_CANCEL, entries, count));
    }
}

/* Other bytes than those asked for put it off for a while: what was asked for may queue behind
 * them, or be a large value on its way. A joining node with one link is as patient: it could only
 * ask the same seed again, which a busy seed pays for with another digest of all members. */
static gb_time_us stalled_at(const gb_engine *e, const gb_link *link)
{
    uint64_t stall = e->settings.pull_stall_us;
    gb_time_us patience = link->pull.pull_at + ENGINE_STALL_PATIENCE * stall;
    bool is_only_source = !e->join.is_joined && engine_is_cut_off(e, link);
    gb_time_us heard = earlier(is_only_source ? e->now : link->heard_at, patience);
    return (heard > link->pull.pull_at ? heard : link->pull.pull_at) + stall;
}

static GB_NOINLINE void end_stalled_pulls(gb_engine *e)
{
    ENGINE_EACH_LINK(e, link)
    {
        if (!link_is_member(link) || link->pull.pull_count == 0) {
            continue;
        }
        gb_time_us until = overload_extend(e, stalled_at(e, link));
        if (e->now < until) {
            engine_plan(e, JOB_STALLED_PULLS, until);
            continue;
        }
        /* Nothing came for too long: somebody else is asked, if there is somebody. */
        link->pull.stalled_at = e->now;
        cancel_pulls(e, link);
        release_pulls(e, link);
        gossip_want(e, link);
        gossip_want_elsewhere(e, link->id);
    }
}

void pull_due(gb_engine *e)
{
    if (e->inflows.sweep_at != 0 && e->now >= e->inflows.sweep_at) {
        gb_transfer_sweep(e);
    }
    if (engine_take_due(e, JOB_STALLED_PULLS)) {
        end_stalled_pulls(e);
    }
}
