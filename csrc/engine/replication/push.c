/* SPDX-License-Identifier: Apache-2.0 */
/* push.c: eager push of changes along one spanning tree for each origin.
 *
 * After Leitão, Pereira, Rodrigues, "Epidemic Broadcast Trees" (2007), with two changes: trees are
 * per origin, and what is pushed is state (a contiguous range of a lane), so that a lost message
 * needs no retransmission: the next one says where it begins, and a gap is asked about. */
#include "engine/replication/push.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/overload.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/replication/gather.h"
#include "engine/replication/news.h"
#include "engine/replication/ring_tree.h"
#include "engine/replication/send_queue.h"
#include "platform/limits.h"
#include "platform/list.h"
#include "platform/planted.h"
#include "state/map.h"

/* So many versions that a peer lacks are weighed with each change. */
#define WEIGHED_LAG_MAX 256

/* Whoever lacked much before this change is catching up, and asks one of us for it: all that it
 * lacks from each would be many times that. */
static bool lacks_much(const gb_link *link, const gb_participant *p, gb_lane lane, uint64_t known,
                       uint64_t before)
{
    const gb_know *know = known < before ? know_find(link, p->slot) : NULL;
    if (known >= before || (know != NULL && (know->queued & GB_LANE_BIT(lane)) != 0)) {
        return false;
    }
    /* Weighing walks what it lacks: in a burst once for each I-HAVE, not for each change. */
    bool is_told_soon = know != NULL && (know->told_soon & GB_LANE_BIT(lane)) != 0;
    return (lane_is_data(lane) && is_told_soon && before - known > WEIGHED_LAG_MAX) ||
           gb_map_bytes_after(p, lane, known) > GB_CHUNK_SIZE / 2;
}

/* The transfer will include the change, and an I-HAVE would say that it has stopped. */
static bool is_being_sent(const gb_link *link, const gb_participant *p, gb_lane lane)
{
    const gb_know *know = know_find(link, p->slot);
    return know != NULL && (know->queued & know->unpaused & GB_LANE_BIT(lane)) != 0;
}

/* A join spreads without the GRAFTs that would state the member's other lanes. Its first values are
 * pushed all the same if they are small, and if the peer has been sent the member. */
static bool follows_join(const gb_engine *e, const gb_link *link, const gb_participant *p,
                         gb_lane lane)
{
    uint64_t membership;
    return gb_news_is_used(e) && !link_awaits_members(link) &&
           know_version(link, p, GB_LANE_MEMBERSHIP, &membership) &&
           (membership > 0 || !gb_news_is_busy(e)) &&
           gb_map_bytes_after(p, lane, 0) <= NEWS_FIRST_SIZE_MAX;
}

/* The I-HAVE shares a later send of the link, such as a heartbeat. With zones it is omitted,
 * because one that overtakes the push would draw a second copy across zones. */
static void announce_quietly(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane)
{
    link->delta_at = e->now; /* the hashes may differ for a moment, which needs no exchange */
    if (e->rings.zones == NULL) {
        gb_push_tell_by(e, link, p->slot, GB_LANE_BIT(lane), GB_NO_TIME);
    }
}

static void push_on_link(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane,
                         uint64_t before)
{
    uint64_t known;
    bool is_known = know_version(link, p, lane, &known);
    if (!is_known && before == 0 && follows_join(e, link, p, lane)) {
        raise_known(e, link, p->slot, lane, 0);
        is_known = true;
    }
    if (is_known && known >= gb_map_version(p, lane)) {
        return;
    }
    if (is_known && lane_is_data(lane) && gb_ring_tree_is_quiet(e, link, p->slot)) {
        announce_quietly(e, link, p, lane);
        return;
    }
    if (e->rings.has_seen_zone && is_being_sent(link, p, lane)) {
        return;
    }
    bool is_newcomer = lane == GB_LANE_MEMBERSHIP && before == 0; /* whom all wait for */
    /* When many members change at once, each has a tree of its own, and every link is in some of
     * them. One batch for each link then takes fewer messages than the trees and their repair.
     * A refutation or a leave does not wait. */
    if (lane == GB_LANE_MEMBERSHIP && !is_newcomer && !p->is_self && overload_defers_work(e) &&
        peer_at(e, p->slot)->status == GB_STATUS_ALIVE) {
        push_tell_soon(e, link, p->slot, TOLD_BATCH);
        return;
    }
    /* The trees break when many nodes leave together, and a leaver may be gone before a GRAFT. */
    bool is_flooded = is_newcomer || (engine_is_leaving(e) && lane == GB_LANE_MEMBERSHIP &&
                                      !GB_PLANTED(GB_PLANTED_LEAVE_SWALLOWED));
    bool is_premature = is_newcomer && link_awaits_members(link);
    if (!is_known || is_premature || (know_is_lazy(link, p->slot) && !is_flooded) ||
        (known < gb_map_floor(p, lane) && known > 0) || lacks_much(link, p, lane, known, before)) {
        push_tell_soon(e, link, p->slot, GB_LANE_BIT(lane));
        return;
    }
    (void)feed_enqueue(e, link, p, lane, false, 0);
}

void push_changed(gb_engine *e, const gb_participant *p, gb_lane lane, uint64_t before,
                  const gb_link *source)
{
    gb_news news = gb_news_read(e, p, lane, before);
    if (news.kind != NEWS_NONE) {
        if (news.crashed == NULL || !gb_gather_take(e, p, news.crashed)) {
            gb_news_spread(e, p, news.kind);
        }
        return;
    }
    if (!lane_is_pushed(e, lane)) {
        return;
    }
    if (e->tree.is_computed && (lane_is_data(lane) || e->rings.zones != NULL)) {
        ring_tree_plan(e, p->slot);
    }
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link_is_member(link) && link != source) {
            push_on_link(e, link, p, lane, before);
        }
    }
}

void push_own(gb_engine *e, gb_lane lane)
{
    uint64_t version = gb_map_version(e->self, lane);
    push_changed(e, e->self, lane, version > 0 ? version - 1 : 0, NULL);
}
