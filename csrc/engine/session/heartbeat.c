/* SPDX-License-Identifier: Apache-2.0 */
/* heartbeat.c: sending and answering heartbeats. */
#include "engine/session/heartbeat.h"

#include "codec/heartbeat.h"
#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/overload.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/replication/digest_out.h"
#include "engine/replication/flow.h"
#include "engine/replication/send_queue.h"
#include "engine/session/pace.h"
#include "state/map.h"

/* A peer that asks for heartbeats in time again, so often, is left to do so alone. */
#define ENGINE_ASKED_IN_TIME 3u
/* A heartbeat moves by at most this fraction of its interval. */
#define ENGINE_HEARTBEAT_STEPS 40u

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
    /* Under overload updates are on their way for longer, and an exchange would repeat them. */
    uint32_t count = link->heartbeat.mismatch_count;
    uint32_t period = e->now < link->delta_at + 2 * ENGINE_OVERLOAD_MAX ? 16 : 4;
    if (overload_defers_work(e) ? count % period == 0 : is_quiet || count >= 2) {
        gossip_want(e, link);
    }
}

/* Heartbeats move towards the detector's ticks in small steps. The ticks shift whenever the
 * detector changes its pace. A jump of up to half a tick would widen the deviation that the peer's
 * detector learns, and so delay detection. */
static gb_time_us next_heartbeat(const gb_engine *e)
{
    uint64_t interval = e->settings.heartbeat_interval_us;
    uint64_t step = interval / ENGINE_HEARTBEAT_STEPS;
    gb_time_us regular = e->now + interval;
    gb_time_us at_tick = engine_after(e, interval, interval);
    return at_tick < regular - step ? regular - step : earlier(at_tick, regular + step);
}

/* The node with the lesser name sends the heartbeats of a link. */
static bool is_peers_turn(const gb_engine *e, const gb_link *link)
{
    return gb_slice_compare(engine_name(e), peer_name(e, link->peer)) > 0;
}

/* The peer asks. If it does so less often than our settings have it (the interval has changed, or
 * its host goes by another one), our detector would take every pause for a silence: where it has
 * not asked for two intervals we ask too. Returns whether the asking is left to the peer. */
static bool note_asked(gb_engine *e, gb_link *link)
{
    uint64_t interval = e->settings.heartbeat_interval_us;
    bool is_slow = link->heartbeat.asked_at != 0 &&
                   e->now - link->heartbeat.asked_at > interval + interval / 2;
    link->heartbeat.asked_in_time = is_slow ? 0 : link->heartbeat.asked_in_time + 1;
    link->heartbeat.asked_at = e->now;
    link->tree.share_at = 0;
    bool is_left_to_peer = is_peers_turn(e, link) && !is_slow &&
                           (link->heartbeat.asked_in_time >= ENGINE_ASKED_IN_TIME ||
                            link->heartbeat.heartbeat_sent == 0);
    if (is_left_to_peer) {
        link->heartbeat.heartbeat_at = e->now + 2 * interval;
    } else if (link->heartbeat.skips > 0) {
        /* The peer wants every heartbeat again. */
        link->heartbeat.heartbeat_at = next_heartbeat(e);
    }
    link->heartbeat.skips = 0;
    link->heartbeat.expected_at = e->now + interval;
    return is_left_to_peer;
}

/* Both ends have agreed to skip the next `skips` heartbeats. They are counted from the arrival of
 * this one, so that the detector sees even intervals whatever the latency. */
static void begin_skipping(gb_engine *e, gb_link *link, uint8_t skips)
{
    uint64_t interval = e->settings.heartbeat_interval_us;
    link->heartbeat.skips = skips;
    link->heartbeat.skip_at = e->now + interval;
    link->heartbeat.heartbeat_at += skips * interval;
    link->heartbeat.expected_at += skips * interval;
    gossip_look_at(link, link->heartbeat.skip_at);
}

static void tell_heartbeat(gb_engine *e, const gb_link *link, uint64_t round_trip, uint32_t flags)
{
    gb_event event = event_make(e, GB_EVENT_HEARTBEAT);
    event.name = peer_name(e, link->peer);
    event.generation = link->peer->generation;
    event.duration_us = round_trip;
    event.flags = flags;
    effect_notify(e, &event);
}

/* Returns false if the link has failed. */
static bool answer(gb_engine *e, gb_link *link, uint32_t request_id, const gb_heartbeat *theirs,
                   uint8_t offered)
{
    bool is_left_to_peer = note_asked(e, link);
    link->heartbeat.peer_hash = theirs->map_hash;
    gb_heartbeat ours = {.map_hash = gb_map_hash(e->map), .has_load = theirs->has_load};
    ours.is_same = ours.map_hash == theirs->map_hash && !ours.has_load;
    if (theirs->has_load) {
        flow_answer(e, &theirs->load, &ours.load);
    }
    uint8_t skips =
        offered > 0 && ours.is_same && is_left_to_peer ? pace_grant(e, link, offered) : 0;
    gb_err err =
        skips > 0
            ? gb_heartbeat_encode_skips(&link->out, GB_FRAME_HEARTBEAT_ACK, request_id, 0, skips)
            : gb_heartbeat_encode(&link->out, GB_FRAME_HEARTBEAT_ACK, request_id, &ours);
    if (!link_encoded(e, link, err)) {
        return false;
    }
    if (skips > 0) {
        begin_skipping(e, link, skips);
    }
    if (theirs->map_hash == ours.map_hash) {
        know_agreed(e, link); /* the asker begins an exchange where there is a difference */
    }
    return true;
}

/* The answer to this node's heartbeat grants `skips`. */
static void note_granted(gb_engine *e, gb_link *link, uint8_t skips, uint64_t round_trip)
{
    link->heartbeat.expected_at = link->heartbeat.heartbeat_at;
    /* After a slow answer the next heartbeat is near or already sent. */
    if (skips > 0 && skips <= link->heartbeat.offered &&
        round_trip < e->settings.heartbeat_interval_us / 2) {
        begin_skipping(e, link, skips);
    }
}

void gossip_heartbeat(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_heartbeat heartbeat;
    gb_slice payload = frame->payload;
    uint8_t skips = (link->features & GB_FEATURE_SKIP) != 0
                        ? gb_heartbeat_take_skips(frame->type, &payload)
                        : 0;
    gb_err err = gb_heartbeat_decode(frame->type, payload, &heartbeat);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed heartbeat");
        return;
    }
    bool is_request = frame->type == GB_FRAME_HEARTBEAT;
    uint64_t round_trip = 0;
    if (is_request) {
        if (!answer(e, link, frame->request_id, &heartbeat, skips)) {
            return;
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
        note_granted(e, link, skips, round_trip);
        compare_hashes(e, link);
    } /* else to one that we did not wait for: what it says is old, and yet the peer lives */
    if (e->has_detector) {
        tell_heartbeat(e, link, round_trip, 0);
        (void)link_activity_due(e, link);
    }
}

static void next_turn(gb_link *link)
{
    link->heartbeat.turn = (uint8_t)((link->heartbeat.turn + 1u) % ENGINE_PACE_TURNS);
}

void send_heartbeat(gb_engine *e, gb_link *link)
{
    gb_heartbeat heartbeat = {.map_hash = gb_map_hash(e->map)};
    /* In the paper's mode loads travel with the digests. */
    /* An answer may take longer than the interval: the one that is out is awaited. */
    bool is_awaited = link->heartbeat.heartbeat_no == 0 ||
                      e->now >= link->heartbeat.heartbeat_sent + ENGINE_EXCHANGE_BOUND;
    heartbeat.has_load = is_awaited && !engine_is_paper(e) && flow_ask(e, link, &heartbeat.load);
    uint8_t offered = is_awaited && !heartbeat.has_load ? pace_offer(e, link) : 0;
    offered = offered > 0 && is_peers_turn(e, link) ? 0 : offered;
    uint32_t no = engine_request_no(e);
    gb_err err = offered > 0 ? gb_heartbeat_encode_skips(&link->out, GB_FRAME_HEARTBEAT, no,
                                                         heartbeat.map_hash, offered)
                             : gb_heartbeat_encode(&link->out, GB_FRAME_HEARTBEAT, no, &heartbeat);
    if (link_encoded(e, link, err) && is_awaited) {
        link->heartbeat.heartbeat_no = no;
        link->heartbeat.heartbeat_hash = heartbeat.map_hash;
        link->heartbeat.heartbeat_sent = e->now;
    }
    link->tree.share_at = 0;
    uint64_t interval = e->settings.heartbeat_interval_us;
    link->heartbeat.heartbeat_at = next_heartbeat(e);
    link->heartbeat.expected_at = link->heartbeat.heartbeat_at + offered * interval;
    link->heartbeat.offered = offered;
    link->heartbeat.skips = 0;
    next_turn(link);
}

void skip_heartbeat(gb_engine *e, gb_link *link)
{
    uint64_t interval = e->settings.heartbeat_interval_us;
    bool is_answerer = is_peers_turn(e, link);
    if (is_answerer) {
        link->heartbeat.asked_at = e->now; /* the peer is not late */
        link->heartbeat.asked_in_time = ENGINE_ASKED_IN_TIME;
    }
    /* After a pause of this process, what it knows about the peer is old. */
    bool is_late = e->now > link->heartbeat.skip_at + interval / 4;
    if (is_late || !pace_is_calm(e, link)) {
        send_heartbeat(e, link);
        link->heartbeat.heartbeat_at += is_answerer ? interval : 0; /* the peer sends the next */
        return;
    }
    link->heartbeat.skips--;
    link->heartbeat.skip_at += interval;
    link->heartbeat.skipped_at = e->now;
    next_turn(link);
    tell_heartbeat(e, link, 0, GB_HEARTBEAT_IS_ASSUMED);
}
