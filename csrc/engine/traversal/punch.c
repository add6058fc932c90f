/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/traversal/punch.h"

#include <goferbroke/traversal.h>

#include "codec/traversal.h"
#include "engine/core/effects.h"
#include "engine/core/link_table.h"
#include "platform/alloc.h"
#include "platform/limits.h"

void punch_request(gb_engine *e, gb_link *carrier, const gb_peer *target)
{
    const gb_punch request = {.name = peer_name(e, target), .generation = target->generation};
    (void)link_encoded(e, carrier, gb_punch_encode(&carrier->out, &request));
}

/* ---- The common peer --------------------------------------------------------------------------
 */

/* Only the source of an accepted link shows a NAT's mapping. */
static bool shows_mapping(const gb_link *link)
{
    return link_is_carrier(link) && !link->is_dialled && link_observed_host(link).len > 0 &&
           link->handshake.remote_port != 0;
}

static void introduce(gb_engine *e, gb_link *to, const gb_link *other)
{
    const gb_punch message = {.name = peer_name(e, other->peer),
                              .generation = other->peer->generation,
                              .host = link_observed_host(other),
                              .port = other->handshake.remote_port};
    (void)link_encoded(e, to, gb_punch_encode(&to->out, &message));
}

static void coordinate(gb_engine *e, gb_link *asker, const gb_peer *target)
{
    gb_link *other = target->link;
    /* The target did not ask, so an asker must not be able to fill its queue. */
    if (other != asker && shows_mapping(asker) && shows_mapping(other) &&
        other->queued + other->out.len < e->settings.link_queue_max) {
        introduce(e, asker, other);
        introduce(e, other, asker);
    }
}

/* ---- The two ends -----------------------------------------------------------------------------
 */

static bool is_punching(const gb_engine *e, const gb_peer *peer)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link->nat.route == LINK_PUNCHED && link->state != LINK_CLOSING &&
            link->nat.target_slot == peer->slot) {
            return true;
        }
    }
    return false;
}

static void prepare(gb_engine *e, gb_link *carrier, const gb_peer *peer, const gb_punch *message)
{
    bool has_link = peer->link != NULL && peer->link->nat.route != LINK_RELAYED;
    /* Both sides may have asked, so the names decide who sends HELLO. */
    bool is_dialler = gb_slice_compare(engine_name(e), peer_name(e, peer)) < 0;
    gb_link *link;
    if (!carrier->is_dialled || has_link || engine_is_leaving(e) || is_punching(e, peer) ||
        e->table.dial_count >= GB_DIALS_MAX ||
        link_open(e, GB_ROLE_MEMBER, is_dialler ? PURPOSE_RING : PURPOSE_ACCEPTED, &link) !=
            GB_OK) {
        return;
    }
    gb_link_enter(e, link, LINK_DIALLING);
    link->dial.dial_host = gb_alloc_copy(e->allocator, message->host.base, message->host.len);
    if (link->dial.dial_host == NULL) {
        link_free(e, link);
        return;
    }
    link->is_dialled = is_dialler;
    link->is_gone = true; /* until the driver hears of it */
    link->dial.dial_port = message->port;
    link->dial.expected_slot = is_dialler ? peer->slot : UINT64_MAX;
    link->dial.expected_generation = peer->generation;
    link->nat.route = LINK_PUNCHED;
    link->nat.target_slot = peer->slot;
    link->nat.carrier = carrier->id;
    link->nat.punch_at =
        e->now + ENGINE_PUNCH_DELAY - earlier(carrier->nat.round_trip_us / 2, ENGINE_PUNCH_DELAY);
    engine_plan(e, JOB_NAT, link->nat.punch_at);
}

void punch_frame(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_punch message;
    if (gb_punch_decode(frame->payload, &message) != GB_OK) {
        link_fail(e, link, GB_EMALFORMED, "malformed PUNCH");
        return;
    }
    const gb_peer *peer = peer_find_live(e, message.name, message.generation);
    if (peer == NULL || !link_is_carrier(link)) {
        e->stats.frames_ignored++;
    } else if (message.host.len == 0) {
        coordinate(e, link, peer);
    } else {
        prepare(e, link, peer, &message);
    }
}

gb_time_us punch_due(gb_engine *e)
{
    gb_time_us next = GB_NO_TIME;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link->nat.route != LINK_PUNCHED || link->state != LINK_DIALLING || !link->is_gone) {
            continue;
        }
        if (e->now < link->nat.punch_at) {
            next = earlier(next, link->nat.punch_at);
            continue;
        }
        gb_queued_effect *effect = effect_add(e);
        if (effect == NULL) {
            link_doom(link, GB_CLOSE_BY_US);
            continue;
        }
        *effect = (gb_queued_effect){.kind = GB_EFFECT_PUNCH, .link = link->id};
        link->is_gone = false;
        e->stats.dials++;
        e->dials_by_reason[DIAL_FOR_TRAVERSAL]++;
    }
    return next;
}

bool gb_engine_punch_route(const gb_engine *e, uint64_t id, uint64_t *carrier, bool *is_acceptor)
{
    const gb_link *link = link_find(e, id);
    if (link == NULL || link->nat.route != LINK_PUNCHED) {
        return false;
    }
    *carrier = link->nat.carrier;
    *is_acceptor = !link->is_dialled;
    return true;
}
