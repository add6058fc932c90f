/* SPDX-License-Identifier: Apache-2.0 */
/* heartbeat.c: sending and answering heartbeats. */
#include "engine/session/heartbeat.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/replication/digest_out.h"
#include "engine/replication/flow.h"
#include "engine/replication/send_queue.h"
#include "state/map.h"

/* A peer that asks for heartbeats in time again, so often, is left to do so alone. */
#define ENGINE_ASKED_IN_TIME 3u

static void compare_hashes(gb_engine *e, gb_link *link)
{
    if (link->heartbeat.peer_hash == gb_map_hash(e->map)) {
        know_agreed(e, link);
        return;
    }
    bool is_for_rounds = engine_is_paper(e) && (link->features & GB_FEATURE_LOAD) != 0;
    if (link->exchange.exchange_no != 0 || link->pull.pull_count > 0 || is_for_rounds) {
        return;
    }
    link->heartbeat.mismatch_count++;
    bool is_quiet = link->queued == 0 && feed_is_empty(link) && link->tree.i_have_count == 0 &&
                    e->now >= link->delta_at + 200 * ENGINE_MS;
    if (is_quiet || link->heartbeat.mismatch_count >= 2) {
        gossip_want(e, link);
    }
}

/* The peer asks. If it does so less often than our settings have it (the interval has changed, or
 * its host goes by another one), our detector would take every pause for a silence: where it has
 * not asked for two intervals we ask too. */
static void note_asked(gb_engine *e, gb_link *link)
{
    uint64_t interval = e->settings.heartbeat_interval_us;
    bool is_slow = link->heartbeat.asked_at != 0 &&
                   e->now - link->heartbeat.asked_at > interval + interval / 2;
    link->heartbeat.asked_in_time = is_slow ? 0 : link->heartbeat.asked_in_time + 1;
    link->heartbeat.asked_at = e->now;
    bool is_peers_turn = gb_slice_compare(engine_name(e), peer_name(e, link->peer)) > 0;
    if (is_peers_turn && !is_slow &&
        (link->heartbeat.asked_in_time >= ENGINE_ASKED_IN_TIME ||
         link->heartbeat.heartbeat_sent == 0)) {
        link->heartbeat.heartbeat_at = e->now + 2 * interval;
    }
}

void gossip_heartbeat(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_heartbeat heartbeat;
    gb_err err = gb_heartbeat_decode(frame->type, frame->payload, &heartbeat);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed heartbeat");
        return;
    }
    bool is_request = frame->type == GB_FRAME_HEARTBEAT;
    uint64_t round_trip = 0;
    if (is_request) {
        note_asked(e, link);
        link->heartbeat.peer_hash = heartbeat.map_hash;
        gb_heartbeat ours = {.map_hash = gb_map_hash(e->map), .has_load = heartbeat.has_load};
        ours.is_same = ours.map_hash == link->heartbeat.peer_hash && !ours.has_load;
        if (heartbeat.has_load) {
            flow_answer(e, &heartbeat.load, &ours.load);
        }
        if (!link_encoded(e, link,
                          gb_heartbeat_encode(&link->out, GB_FRAME_HEARTBEAT_ACK, frame->request_id,
                                              &ours))) {
            return;
        }
        if (link->heartbeat.peer_hash == ours.map_hash) {
            know_agreed(e, link); /* the asker begins an exchange where there is a difference */
        }
    } else if (frame->request_id == link->heartbeat.heartbeat_no &&
               link->heartbeat.heartbeat_no != 0) {
        link->heartbeat.heartbeat_no = 0;
        link->heartbeat.peer_hash =
            heartbeat.is_same ? link->heartbeat.heartbeat_hash : heartbeat.map_hash;
        round_trip = e->now - link->heartbeat.heartbeat_sent;
        if (heartbeat.has_load) {
            flow_moved(e, link, heartbeat.load.moved);
        }
        compare_hashes(e, link);
    } /* else to one that we did not wait for: what it says is old, and yet the peer lives */
    if (e->has_detector) {
        gb_event event = event_make(e, GB_EVENT_HEARTBEAT);
        event.name = peer_name(e, link->peer);
        event.generation = link->peer->generation;
        event.duration_us = round_trip;
        effect_notify(e, &event);
        (void)link_activity_due(e, link);
    }
}

void send_heartbeat(gb_engine *e, gb_link *link)
{
    gb_heartbeat heartbeat = {.map_hash = gb_map_hash(e->map)};
    /* In the paper's mode loads travel with the digests. */
    /* An answer may take longer than the interval: the one that is out is awaited. */
    bool is_awaited = link->heartbeat.heartbeat_no == 0 ||
                      e->now >= link->heartbeat.heartbeat_sent + ENGINE_EXCHANGE_BOUND;
    heartbeat.has_load = is_awaited && !engine_is_paper(e) && flow_ask(e, link, &heartbeat.load);
    uint32_t no = engine_request_no(e);
    if (link_encoded(e, link,
                     gb_heartbeat_encode(&link->out, GB_FRAME_HEARTBEAT, no, &heartbeat)) &&
        is_awaited) {
        link->heartbeat.heartbeat_no = no;
        link->heartbeat.heartbeat_hash = heartbeat.map_hash;
        link->heartbeat.heartbeat_sent = e->now;
    }
    uint64_t interval = e->settings.heartbeat_interval_us;
    link->heartbeat.heartbeat_at = engine_after(e, interval, interval);
}
