/* SPDX-License-Identifier: Apache-2.0 */
/* pace.c: decides which heartbeats a healthy link may skip.
 *
 * The first observer that misses a heartbeat makes all others probe. So a node with many links lets
 * them take turns, and each carries only one of up to five heartbeats. */
#include "engine/session/pace.h"

#include "engine/core/base.h"
#include "engine/core/peer.h"
#include "engine/core/settings.h"
#include "engine/overlay/zones.h"
#include "platform/list.h"

/* At least this many of a node's links carry a heartbeat in each interval, if it has so many. */
#define PACE_LINKS_PER_INTERVAL 3u
#define PACE_STRIDE_MAX 5u

/* A link carries one of this many heartbeats. */
static uint32_t stride(const gb_engine *e)
{
    uint32_t links = e->rings.is_mesh ? e->rings.alive_count : 2 * GB_RING_COUNT;
    uint32_t allowed = links < PACE_LINKS_PER_INTERVAL ? 1 : links / PACE_LINKS_PER_INTERVAL;
    return allowed < PACE_STRIDE_MAX ? allowed : PACE_STRIDE_MAX;
}

bool pace_is_calm(const gb_engine *e, const gb_link *link)
{
    const gb_peer *peer = link->peer;
    /* A user who has chosen an interval gets it on every link. Flow control needs the loads in
     * heartbeats, and without push only their hashes make data spread. */
    if ((link->features & GB_FEATURE_SKIP) == 0 ||
        e->settings.heartbeat_interval_us != ENGINE_HEARTBEAT_DEFAULT || e->flow.is_on ||
        e->settings.is_push_disabled || e->now < e->rounds.alert_until ||
        e->now < link->established_at + ENGINE_PACE_ALERT) {
        return false;
    }
    /* Only the link shows whether a member that cannot be dialled is alive, and its heartbeats keep
     * NAT mappings open. */
    return peer->is_diallable && link->nat.route == LINK_DIRECT && peer->is_wanted &&
           peer->link == link && peer->status == GB_STATUS_ALIVE && peer->accuser_count == 0;
}

/* Whether another observer expects a heartbeat from this node within one interval. Each heartbeat
 * checks this, so the node is never unobserved for longer. */
static bool is_covered(const gb_engine *e, const gb_link *link)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *other = link_of(node);
        gb_time_us at = other->heartbeat.expected_at;
        if (at > e->now && at <= e->now + e->settings.heartbeat_interval_us && other != link &&
            link_is_member(other) && other->peer->is_wanted &&
            !zones_add_neighbour(e, other->peer) &&
            (other->peer->record_flags & GB_NODE_RECORD_HAS_DETECTOR) != 0) {
            return true;
        }
    }
    return false;
}

uint8_t pace_grant(const gb_engine *e, const gb_link *link, uint8_t offered)
{
    uint32_t most = stride(e) - 1;
    uint8_t skips = offered < most ? offered : (uint8_t)most;
    return skips > 0 && pace_is_calm(e, link) && is_covered(e, link) ? skips : 0;
}

uint8_t pace_offer(const gb_engine *e, const gb_link *link)
{
    /* Each link returns to its own turn, so links that become calm together do not bunch up. */
    uint32_t every = stride(e);
    return pace_grant(e, link, (uint8_t)(every - 1 - link->heartbeat.turn % every));
}
