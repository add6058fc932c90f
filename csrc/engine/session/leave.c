/* SPDX-License-Identifier: Apache-2.0 */
/* leave.c: leaving the cluster.
 *
 * A leaving node keeps its place on the rings, and hands its own leave and the recent leaves of
 * others to the nearest member on each side that is not leaving. Only those members could become
 * its observers. Each member that stays therefore hears of all leaves between itself and the next
 * one that stays, however many nodes leave together. */
#include "engine/session/leave.h"

#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/core/upcalls.h"
#include "engine/membership/own_accusations.h"
#include "engine/overlay/dial.h"
#include "engine/replication/digest_out.h"
#include "engine/replication/push.h"
#include "engine/replication/send_queue.h"
#include "engine/session/last_holder.h"
#include "engine/session/lifecycle.h"
#include "engine/shared/values.h"
#include "platform/list.h"
#include "platform/planted.h"

/* A dial has this head start before the next member on the ring is dialled too. */
#define LEAVE_DIAL_PATIENCE (250 * ENGINE_MS)
/* How long a linked neighbour that does not answer can delay the leave. */
#define LEAVE_ANSWER_PATIENCE ENGINE_S
/* A leave that is older than this has spread through the cluster. */
#define LEAVE_RECENT (60 * ENGINE_S)

static bool is_other(const gb_engine *e, const gb_peer *peer)
{
    return peer != NULL && !peer_is_self(e, peer);
}

static bool is_acknowledged(const gb_peer *peer)
{
    return peer->has_acknowledged_leave && peer->status != GB_STATUS_LEFT;
}

static uint32_t count_acknowledged(const gb_engine *e)
{
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        count += peer != NULL && is_acknowledged(peer) ? 1 : 0;
    }
    return count;
}

/* ---- Neighbours ------------------------------------------------------------------------------ */

static void pass_over(gb_engine *e, gb_peer *peer)
{
    peer->is_passed_over = true;
    e->rings.is_ring_dirty = true;
}

void leave_reach_neighbours(gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->is_passed_over && peer->has_acknowledged_leave) {
            peer->is_passed_over = false; /* it was only slow */
            e->rings.is_ring_dirty = true;
        }
        if (peer == NULL || !peer->is_wanted || !peer_is_live(peer) ||
            peer->has_acknowledged_leave || GB_PLANTED(GB_PLANTED_LEAVE_SWALLOWED)) {
            continue;
        }
        const gb_link *link = peer->link;
        if (link != NULL) {
            /* Before its PING the link is still sending, and more links would share its bandwidth.
             */
            if (link->leave.asked_at != 0 &&
                e->now >= link->leave.asked_at + LEAVE_ANSWER_PATIENCE &&
                count_acknowledged(e) == 0) {
                pass_over(e, peer);
            }
            continue;
        }
        if (peer->dialling == NULL && !peer->was_dialled_to_leave) {
            (void)ring_dial(e, peer, DIAL_FOR_LEAVE);
        }
        peer->was_dialled_to_leave = true;
        if (peer->dialling == NULL || e->now >= peer->dialling->opened_at + LEAVE_DIAL_PATIENCE) {
            pass_over(e, peer);
        }
    }
}

/* ---- Sending --------------------------------------------------------------------------------- */

/* Queues what the link's peer lacks of a lane. Returns whether any of it is still to be sent. */
static bool queue_lane(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane)
{
    uint64_t known = 0;
    bool is_known = know_version(link, p, lane, &known);
    if ((is_known ? known : 0) >= gb_map_version(p, lane)) {
        return false;
    }
    gb_know *know = know_at(e, link, p->slot);
    if (know != NULL && (is_known || know_state(e, link, know, lane, 0))) {
        know_set_lazy(e, link, p->slot, false);
        (void)feed_enqueue(e, link, p, lane, false, 0);
    }
    return true;
}

static bool queue_participant(gb_engine *e, gb_link *link, const gb_participant *p)
{
    bool is_any = queue_lane(e, link, p, GB_LANE_MEMBERSHIP);
    is_any = queue_lane(e, link, p, GB_LANE_CONFIG) || is_any;
    is_any =
        (lane_uses_trees(e, GB_LANE_SYSTEM) && queue_lane(e, link, p, GB_LANE_SYSTEM)) || is_any;
    return queue_lane(e, link, p, GB_LANE_USER) || is_any;
}

/* This node may be the only one that holds the last changes of a member that has just left. */
static bool queue_leaves(gb_engine *e, gb_link *link)
{
    bool is_any = queue_participant(e, link, e->self);
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (is_other(e, peer) && peer != link->peer && peer->status == GB_STATUS_LEFT &&
            e->now - peer->departed_at < LEAVE_RECENT && !GB_PLANTED(GB_PLANTED_LEAVE_SWALLOWED)) {
            is_any = queue_participant(e, link, peer_participant(e, peer)) || is_any;
        }
    }
    return is_any;
}

void leave_feed(gb_engine *e, gb_link *link)
{
    if (link->leave.ping != 0 || e->own.is_publish_due) {
        return;
    }
    if (link->leave.began_at == 0) {
        link->leave.began_at = e->now;
        e->leave_progress_at = e->now;
        if (!link->exchange.was_exchanged && !link->versions.is_agreed) {
            gossip_begin(e, link);
        }
    }
    /* Until an exchange has shown what the peer holds, all values would have to be sent. */
    if (!link->exchange.was_exchanged && !link->versions.is_agreed) {
        (void)queue_lane(e, link, e->self, GB_LANE_MEMBERSHIP);
        feed_link(e, link);
        return;
    }
    if (queue_leaves(e, link)) {
        feed_link(e, link);
        if (!link_is_member(link) || queue_leaves(e, link)) {
            return;
        }
    }
    /* The PING follows on the same stream, so its PONG acknowledges everything before it. */
    link->leave.ping = engine_request_no(e);
    link->leave.asked_at = e->now;
    (void)link_encoded(e, link, gb_empty_encode(&link->out, GB_FRAME_PING, link->leave.ping));
}

void gb_leave_answered(gb_engine *e, gb_link *link)
{
    if (queue_leaves(e, link)) {
        link->leave.ping = 0; /* leave_feed asks again, behind the rest */
        return;
    }
    link->leave.is_acknowledged = true;
    link->peer->has_acknowledged_leave = true;
}

/* A leaving peer may take the PONG for an acknowledgement: it may not have this node's leave yet,
 * or be of a release that does not look. So this node asks its neighbours again. */
void leave_pinged(gb_engine *e, gb_link *link)
{
    if (link->peer->status != GB_STATUS_LEFT || link->leave.is_carried ||
        GB_PLANTED(GB_PLANTED_LEAVE_SWALLOWED)) {
        return;
    }
    link->leave.is_carried = true;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *other = link_of(node);
        if (link_is_member(other) && other->peer->status != GB_STATUS_LEFT) {
            other->leave.began_at = other->leave.is_acknowledged ? e->now : other->leave.began_at;
            other->leave.is_acknowledged = false;
            other->leave.ping = 0;
        }
    }
}

/* ---- The end --------------------------------------------------------------------------------- */

static void wait_until(const gb_engine *e, gb_time_us at, gb_time_us *next)
{
    *next = at > e->now ? earlier(*next, at) : *next;
}

/* When the leave needs the next look; GB_NO_TIME if it is done. */
static gb_time_us next_look(const gb_engine *e, bool is_delivered)
{
    gb_time_us next = e->rings.is_ring_dirty ? e->leave_deadline : GB_NO_TIME;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (!is_other(e, peer) || !peer_is_live(peer)) {
            continue;
        }
        const gb_link *link = peer->link;
        bool is_needed = peer->is_wanted || peer->was_dialled_to_leave || !is_delivered;
        if (link != NULL && !link->leave.is_acknowledged && is_needed) {
            wait_until(e, link->leave.began_at + LEAVE_ANSWER_PATIENCE, &next);
            wait_until(e, is_delivered ? 0 : link->leave.asked_at + LEAVE_ANSWER_PATIENCE, &next);
            wait_until(e, is_delivered ? 0 : e->leave_deadline, &next);
        } else if (link == NULL && peer->dialling != NULL && peer->was_dialled_to_leave) {
            wait_until(e, peer->dialling->opened_at + LEAVE_DIAL_PATIENCE, &next);
            /* A distant neighbour is worth a longer wait than its head start. */
            wait_until(e, peer->dialling->opened_at + LEAVE_ANSWER_PATIENCE, &next);
            wait_until(e, is_delivered ? 0 : e->leave_deadline, &next);
        }
    }
    return next;
}

static bool has_member_link(const gb_engine *e)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        if (link_is_member(link_of(node))) {
            return true;
        }
    }
    return false;
}

/* The planted bug: any two linked members suffice, even if they leave too. */
static gb_time_us planted_next_look(const gb_engine *e)
{
    uint32_t links = 0;
    uint32_t acknowledged = 0;
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        links += link_is_member(link) ? 1 : 0;
        acknowledged += link_is_member(link) && link->leave.is_acknowledged ? 1 : 0;
    }
    return acknowledged < links && acknowledged < 2 ? e->leave_deadline : GB_NO_TIME;
}

/* Whether the last member to go fell silent, which is also how a partition looks from this side. */
static bool may_be_cut_off(const gb_engine *e)
{
    const gb_peer *last = NULL;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (is_other(e, peer) && peer->is_announced && !peer_is_live(peer) &&
            (last == NULL || e->now - peer->departed_at < e->now - last->departed_at)) {
            last = peer;
        }
    }
    gb_accusation own;
    return last != NULL && last->status == GB_STATUS_DEAD &&
           own_accusation(e, peer_name(e, last), &own) && own.reason != GB_ACCUSE_CRASHED;
}

/* The host cannot answer a client once the engine has stopped, so the BYE carries the outcome. */
static void report_to_clients(gb_engine *e, const gb_event *left, bool loses_data)
{
    const char *text = left->count > 0 ? "left confirmed" : "left alone";
    text = loses_data || (left->flags & GB_LEFT_UNDELIVERED) != 0 ? "left unconfirmed" : text;
    ENGINE_EACH_CLIENT(e, link)
    {
        if (link->state == LINK_OPEN) {
            link_bye(e, link, GB_CLOSE_BY_US, GB_OK, text);
        }
    }
}

gb_time_us leave_check(gb_engine *e)
{
    if (engine_is_stopped(e)) {
        return GB_NO_TIME;
    }
    uint32_t acknowledged = count_acknowledged(e);
    const uint32_t *counts = e->members.member_counts;
    bool is_undelivered =
        acknowledged == 0 && counts[GB_STATUS_ALIVE] + counts[GB_STATUS_SUSPECT] > 0;
    gb_time_us next = next_look(e, acknowledged > 0);
    if (is_undelivered && has_member_link(e)) {
        /* If the whole cluster stops, the leaves of those who refused a dial are on their way. */
        wait_until(e, e->leave_progress_at + LEAVE_ANSWER_PATIENCE, &next);
    }
    if (GB_PLANTED(GB_PLANTED_LEAVE_SWALLOWED)) {
        next = planted_next_look(e);
        is_undelivered = is_undelivered && e->now >= e->leave_deadline;
    }
    if (next != GB_NO_TIME && e->now < e->leave_deadline) {
        return next;
    }
    gb_values_publish_history(e); /* more writes may have arrived since the hand-over */
    gb_event event = event_make(e, GB_EVENT_LEFT);
    event.count = acknowledged;
    /* A program that stops its whole cluster in order must get no error, unless it opts in. */
    bool loses_data = acknowledged == 0 && gb_last_holder_loses_data(e);
    is_undelivered = is_undelivered || (acknowledged == 0 && may_be_cut_off(e)) ||
                     (loses_data && e->sync.awaits_former);
    event.flags = is_undelivered ? GB_LEFT_UNDELIVERED : 0;
    effect_notify(e, &event);
    report_to_clients(e, &event, loses_data);
    engine_stop(e);
    return GB_NO_TIME;
}
