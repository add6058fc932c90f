/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/traversal/tunnel.h"

#include "codec/out.h"
#include "codec/traversal.h"
#include "engine/core/effects.h"
#include "engine/core/link_table.h"
#include "engine/replication/send_queue.h"
#include "platform/alloc.h"
#include "platform/limits.h"

#include <string.h>

/* Enough for a node in the largest full mesh to have all its links relayed over one carrier. */
#define TUNNELS_PER_LINK_MAX 24u
#define TUNNELS_MAX 256u
#define DATA_SIZE_MAX ((size_t)32 * 1024)

typedef struct hop {
    uint64_t carrier;  /* 0: an end has no second hop */
    uint32_t id;       /* odd if the carrier's dialler chose it */
    size_t unacked;    /* sent on this hop */
    gb_out waiting;    /* for the tunnel's window, or for room on the carrier */
    size_t waiting_at; /* of `waiting`, what has been sent */
    uint64_t piece_no; /* of its last piece; the hop with the lowest sends next */
} hop;

typedef struct tunnel {
    gb_list_node node;
    hop hops[2];
    /* Of an end: */
    uint64_t link;
    size_t owed;
    size_t delivered; /* since the last acknowledgement */
} tunnel;

static tunnel *tunnel_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, tunnel, node);
}

static bool is_relayed_here(const tunnel *t)
{
    return t->link == 0;
}

static void send_on(gb_engine *e, uint64_t carrier_id, uint32_t id,
                    const gb_tunnel_message *message)
{
    gb_link *carrier = link_find(e, carrier_id);
    if (carrier != NULL && link_is_member(carrier)) {
        (void)link_encoded(e, carrier, gb_tunnel_encode(&carrier->out, id, message));
    }
}

static void send_close(gb_engine *e, uint64_t carrier, uint32_t id)
{
    send_on(e, carrier, id, &(gb_tunnel_message){.kind = GB_TUNNEL_CLOSE});
}

static gb_queued_effect *add_effect(gb_engine *e, uint8_t kind, uint64_t link)
{
    gb_queued_effect *effect = effect_add(e);
    if (effect != NULL) {
        *effect = (gb_queued_effect){.kind = kind, .link = link};
    }
    return effect;
}

/* ---- Sending ----------------------------------------------------------------------------------
 */

static size_t waiting_size(const hop *h)
{
    return h->waiting.len - h->waiting_at;
}

static size_t sendable_size(const hop *h)
{
    return earlier(waiting_size(h), GB_TUNNEL_WINDOW - h->unacked);
}

static void wake_carrier(gb_engine *e, const hop *h)
{
    gb_link *carrier = sendable_size(h) > 0 ? link_find(e, h->carrier) : NULL;
    if (carrier != NULL) {
        link_touch(carrier);
    }
}

/* Keeps `bytes` for tunnel_feed. Returns false if there is no memory. */
static bool enqueue(gb_engine *e, hop *h, gb_slice bytes)
{
    if (bytes.len == 0) {
        return true;
    }
    if (gb_out_reserve(&h->waiting, bytes.len) != GB_OK) {
        return false;
    }
    memcpy(h->waiting.base + h->waiting.len, bytes.base, bytes.len);
    h->waiting.len += bytes.len;
    wake_carrier(e, h);
    return true;
}

/* A piece is a fraction of the carrier's window, so that tunnels take short turns on a slow one. */
static void send_piece(gb_engine *e, const gb_link *carrier, tunnel *t, hop *h)
{
    size_t size = earlier(sendable_size(h), earlier(carrier->sending.window / 4, DATA_SIZE_MAX));
    const gb_tunnel_message data = {.kind = GB_TUNNEL_DATA,
                                    .bytes = gb_slice_make(h->waiting.base + h->waiting_at, size)};
    send_on(e, h->carrier, h->id, &data);
    h->waiting_at += size;
    h->unacked += size;
    h->piece_no = ++e->nat.piece_no;
    size_t left = waiting_size(h);
    if (left == 0) {
        gb_out_deinit(&h->waiting);
        h->waiting_at = 0;
    } else if (h->waiting_at >= left) {
        memcpy(h->waiting.base, h->waiting.base + h->waiting_at, left);
        h->waiting.len = left;
        h->waiting_at = 0;
    }
    size_t paid = earlier(size, t->owed);
    t->owed -= paid;
    gb_link *link = paid > 0 ? link_find(e, t->link) : NULL;
    if (link != NULL) {
        link->queued -= paid;
        feed_drained(e, link, paid);
        link_touch(link);
    }
}

/* The last bytes may be a BYE, so one piece goes out even if the carrier is busy. */
static void close_hop(gb_engine *e, tunnel *t, hop *h)
{
    const gb_link *carrier = link_find(e, h->carrier);
    for (bool has_room = carrier != NULL; has_room && sendable_size(h) > 0;
         has_room = feed_has_room(e, carrier, GB_LANE_USER)) {
        send_piece(e, carrier, t, h);
    }
    send_close(e, h->carrier, h->id);
}

/* Sends a piece of the tunnel that has waited longest. Returns false if none has anything. */
static bool send_next(gb_engine *e, const gb_link *carrier)
{
    tunnel *owner = NULL;
    hop *next = NULL;
    GB_LIST_EACH(node, &e->nat.tunnels)
    {
        for (size_t side = 0; side < 2; side++) {
            hop *h = &tunnel_of(node)->hops[side];
            if (h->carrier == carrier->id && sendable_size(h) > 0 &&
                (next == NULL || h->piece_no < next->piece_no)) {
                owner = tunnel_of(node);
                next = h;
            }
        }
    }
    if (next != NULL) {
        send_piece(e, carrier, owner, next);
    }
    return next != NULL;
}

void tunnel_feed(gb_engine *e)
{
    GB_LIST_EACH(node, &e->table.touched)
    {
        gb_link *carrier = GB_CONTAINER_OF(node, gb_link, touched);
        if (carrier->nat.tunnel_count == 0 || !link_is_member(carrier) ||
            !feed_has_room(e, carrier, GB_LANE_USER)) {
            continue;
        }
        /* The carrier's own data and its tunnels take turns to go first, so neither starves. */
        if (carrier->nat.is_own_turn) {
            feed_link(e, carrier);
        }
        carrier->nat.is_own_turn = false;
        while (feed_has_room(e, carrier, GB_LANE_USER) && send_next(e, carrier)) {
            carrier->nat.is_own_turn = true;
        }
    }
}

/* ---- Life -------------------------------------------------------------------------------------
 */

static bool has_room(const gb_engine *e, const gb_link *carrier)
{
    return e->nat.may_relay && !engine_is_leaving(e) && link_is_carrier(carrier) &&
           e->nat.tunnel_count < TUNNELS_MAX && carrier->nat.tunnel_count < TUNNELS_PER_LINK_MAX;
}

static uint32_t next_id(gb_link *carrier)
{
    carrier->nat.tunnel_no++;
    return carrier->nat.tunnel_no * 2 + (carrier->is_dialled ? 1 : 0);
}

static void attach(gb_engine *e, hop *out, gb_link *carrier, uint32_t id)
{
    *out = (hop){.carrier = carrier->id, .id = id};
    gb_out_init(&out->waiting, e->allocator);
    carrier->nat.tunnel_count++;
}

static tunnel *tunnel_open(gb_engine *e, gb_link *carrier, uint32_t id)
{
    tunnel *t = gb_alloc_zeroed(e->allocator, sizeof *t);
    if (t != NULL) {
        attach(e, &t->hops[0], carrier, id);
        gb_list_push_back(&e->nat.tunnels, &t->node);
        e->nat.tunnel_count++;
    }
    return t;
}

static void tunnel_free(gb_engine *e, tunnel *t)
{
    for (size_t i = 0; i < 2; i++) {
        gb_link *carrier = link_find(e, t->hops[i].carrier);
        if (carrier != NULL) {
            carrier->nat.tunnel_count--;
            engine_plan(e, JOB_DIALS, e->now); /* it may have been kept only for this */
        }
        if (t->hops[i].carrier != 0) {
            gb_out_deinit(&t->hops[i].waiting);
        }
    }
    e->nat.relayed_count -= t->hops[1].carrier != 0 ? 1 : 0;
    e->nat.tunnel_count--;
    gb_list_remove(&t->node);
    gb_free(e->allocator, t);
}

/* Frees a tunnel whose hop `side` has ended. A relay closes the other hop, and an end reports that
 * its link is lost. */
static void tunnel_break(gb_engine *e, tunnel *t, size_t side)
{
    if (is_relayed_here(t)) {
        close_hop(e, t, &t->hops[1 - side]);
    } else if (add_effect(e, GB_EFFECT_TUNNEL_LOST, t->link) == NULL &&
               link_find(e, t->link) != NULL) {
        link_doom(link_find(e, t->link), GB_CLOSE_RELAY);
    }
    tunnel_free(e, t);
}

/* Opens an end with its link. Returns NULL if there is no room. */
static gb_link *open_end(gb_engine *e, gb_link *carrier, uint32_t id, bool is_dialled)
{
    gb_link *link;
    if (!has_room(e, carrier) ||
        link_open(e, GB_ROLE_MEMBER, is_dialled ? PURPOSE_RING : PURPOSE_ACCEPTED, &link) !=
            GB_OK) {
        return NULL;
    }
    tunnel *t = tunnel_open(e, carrier, id);
    uint8_t kind = is_dialled ? GB_EFFECT_TUNNEL_DIALLED : GB_EFFECT_TUNNEL_ACCEPTED;
    if (t == NULL || add_effect(e, kind, link->id) == NULL) {
        if (t != NULL) {
            tunnel_free(e, t);
        }
        link_free(e, link);
        return NULL;
    }
    t->link = link->id;
    e->nat.has_tunnelled = true;
    link->nat.route = LINK_RELAYED;
    return link;
}

void tunnel_dial(gb_engine *e, gb_link *carrier, const gb_peer *target)
{
    uint32_t id = next_id(carrier);
    gb_link *link = e->table.dial_count < GB_DIALS_MAX ? open_end(e, carrier, id, true) : NULL;
    if (link == NULL) {
        return;
    }
    link->is_dialled = true;
    gb_link_enter(e, link, LINK_DIALLING);
    link->dial.expected_slot = target->slot;
    link->dial.expected_generation = target->generation;
    const gb_tunnel_message open = {
        .kind = GB_TUNNEL_OPEN, .bytes = peer_name(e, target), .number = target->generation};
    send_on(e, carrier->id, id, &open);
}

static bool open_relay(gb_engine *e, gb_link *from, uint32_t id, const gb_tunnel_message *open)
{
    const gb_peer *target = peer_find_live(e, open->bytes, open->number);
    gb_link *to = target == NULL ? NULL : target->link;
    if (to == from || !has_room(e, from) || !has_room(e, to) ||
        to->queued + to->out.len >= GB_LINK_QUEUE_MAX) {
        return false; /* a sender that closes and reopens tunnels must not fill a slow link */
    }
    tunnel *t = tunnel_open(e, from, id);
    if (t == NULL) {
        return false;
    }
    attach(e, &t->hops[1], to, next_id(to));
    e->nat.relayed_count++;
    send_on(e, to->id, t->hops[1].id, &(gb_tunnel_message){.kind = GB_TUNNEL_INCOMING});
    return true;
}

void tunnel_carrier_lost(gb_engine *e, const gb_link *carrier)
{
    GB_LIST_EACH_SAFE(node, next, &e->nat.tunnels)
    {
        tunnel *t = tunnel_of(node);
        if (t->hops[0].carrier == carrier->id || t->hops[1].carrier == carrier->id) {
            tunnel_break(e, t, t->hops[0].carrier == carrier->id ? 0 : 1);
        }
    }
}

void tunnel_deinit(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &e->nat.tunnels)
    {
        tunnel_free(e, tunnel_of(node));
    }
}

/* ---- An end -----------------------------------------------------------------------------------
 */

static tunnel *find_end(const gb_engine *e, uint64_t link)
{
    GB_LIST_EACH(node, &e->nat.tunnels)
    {
        if (tunnel_of(node)->link == link) {
            return tunnel_of(node);
        }
    }
    return NULL;
}

bool tunnel_write(gb_engine *e, uint64_t link, gb_slice bytes, size_t owed)
{
    tunnel *t = find_end(e, link);
    if (t == NULL) {
        return false;
    }
    if (!enqueue(e, &t->hops[0], bytes)) {
        send_close(e, t->hops[0].carrier, t->hops[0].id);
        tunnel_break(e, t, 0);
        return true;
    }
    t->owed += owed;
    return true;
}

bool tunnel_end(gb_engine *e, uint64_t link)
{
    tunnel *t = find_end(e, link);
    if (t != NULL) {
        close_hop(e, t, &t->hops[0]);
        tunnel_free(e, t);
    }
    return t != NULL;
}

static bool deliver(gb_engine *e, tunnel *t, gb_slice bytes)
{
    gb_out copy;
    gb_out_init(&copy, e->allocator);
    gb_queued_effect *effect = gb_out_reserve(&copy, bytes.len) == GB_OK
                                   ? add_effect(e, GB_EFFECT_TUNNEL_DATA, t->link)
                                   : NULL;
    if (effect == NULL) {
        gb_out_deinit(&copy);
        return false;
    }
    memcpy(copy.base, bytes.base, bytes.len);
    copy.len = bytes.len;
    effect->buffer = copy;
    t->delivered += bytes.len;
    if (t->delivered >= GB_TUNNEL_WINDOW / 4) {
        const gb_tunnel_message ack = {.kind = GB_TUNNEL_ACK,
                                       .number = earlier(t->delivered, GB_TUNNEL_WINDOW)};
        t->delivered -= ack.number;
        send_on(e, t->hops[0].carrier, t->hops[0].id, &ack);
    }
    return true;
}

/* ---- Frames -----------------------------------------------------------------------------------
 */

/* Returns false if the message breaks the window, or there is no memory for it. */
static bool pass(gb_engine *e, tunnel *t, size_t side, const gb_tunnel_message *message)
{
    hop *other = &t->hops[1 - side];
    if (message->kind == GB_TUNNEL_ACK) {
        if (message->number == 0 || message->number > t->hops[side].unacked) {
            return false;
        }
        t->hops[side].unacked -= message->number;
        wake_carrier(e, &t->hops[side]);
        if (is_relayed_here(t)) {
            send_on(e, other->carrier, other->id, message);
        }
        return true;
    }
    if (!is_relayed_here(t)) {
        return deliver(e, t, message->bytes);
    }
    if (other->unacked + waiting_size(other) + message->bytes.len > GB_TUNNEL_WINDOW) {
        return false;
    }
    e->nat.relayed_bytes += message->bytes.len;
    return enqueue(e, other, message->bytes);
}

static tunnel *find_hop(const gb_engine *e, const gb_link *carrier, uint32_t id, size_t *side)
{
    GB_LIST_EACH(node, &e->nat.tunnels)
    {
        tunnel *t = tunnel_of(node);
        for (*side = 0; *side < 2; (*side)++) {
            if (t->hops[*side].carrier == carrier->id && t->hops[*side].id == id) {
                return t;
            }
        }
    }
    return NULL;
}

void tunnel_frame(gb_engine *e, gb_link *carrier, const gb_frame *frame)
{
    gb_tunnel_message message;
    if (gb_tunnel_decode(frame->payload, &message) != GB_OK) {
        link_fail(e, carrier, GB_EMALFORMED, "malformed TUNNEL");
        return;
    }
    uint32_t id = frame->request_id;
    size_t side;
    tunnel *t = find_hop(e, carrier, id, &side);
    if (message.kind == GB_TUNNEL_OPEN || message.kind == GB_TUNNEL_INCOMING) {
        if (t != NULL || (id % 2 == 1) == carrier->is_dialled) {
            link_fail(e, carrier, GB_EUNEXPECTED, "the tunnel id is in use or of the wrong parity");
        } else if (message.kind == GB_TUNNEL_OPEN ? !open_relay(e, carrier, id, &message)
                                                  : open_end(e, carrier, id, false) == NULL) {
            send_close(e, carrier->id, id);
        }
    } else if (t == NULL) {
        e->stats.frames_ignored++; /* it crossed this node's CLOSE */
    } else if (message.kind == GB_TUNNEL_CLOSE) {
        tunnel_break(e, t, side);
    } else if (!pass(e, t, side, &message)) {
        send_close(e, carrier->id, id);
        tunnel_break(e, t, side);
    }
}
