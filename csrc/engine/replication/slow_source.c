/* SPDX-License-Identifier: Apache-2.0 */
/* slow_source.c: see slow_source.h. */
#include "engine/replication/slow_source.h"

#include "engine/core/overload.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/core/transfer.h"
#include "engine/overlay/zones.h"
#include "engine/replication/pull.h"

#define MEASURING_TIME ENGINE_S
/* Bytes a second. A faster source is left alone, and an untried one is assumed to reach this. */
#define GOOD_RATE UINT64_C(1000000)
/* Afterwards the link counts as untried again. */
#define RATE_LIFETIME (120 * ENGINE_S)

static bool has_rate(const gb_engine *e, const gb_link *link)
{
    return link->pull.rate != 0 && e->now < link->pull.measured_since + RATE_LIFETIME;
}

/* If another source was slow too, the cause is probably this node's own link. */
static uint64_t untried_rate(const gb_engine *e, const gb_link *slow)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link != slow && link_is_member(link) && has_rate(e, link) &&
            link->pull.rate < GOOD_RATE) {
            return 0;
        }
    }
    return GOOD_RATE;
}

/* The fastest link that has more of the lane, if it is at least twice as fast as `slow`. Among
 * equal ones, it prefers this node's zone. */
static gb_link *faster_source(const gb_engine *e, const gb_link *slow, const gb_participant *p,
                              gb_lane lane)
{
    uint64_t untried = untried_rate(e, slow);
    uint64_t best_rank = 2 * slow->pull.rate + 1;
    gb_link *best = NULL;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        uint64_t known;
        if (!link_is_member(link) || !know_version(link, p, lane, &known) ||
            known <= gb_map_version(p, lane)) {
            continue;
        }
        bool is_near = !gb_zones_differ(e, link->peer);
        if (!is_near && gb_zones_differ(e, slow->peer)) {
            continue; /* both probably share the slow path between the zones */
        }
        uint64_t rate = has_rate(e, link) ? link->pull.rate : untried;
        uint64_t rank = rate + (is_near ? 1 : 0);
        if (rank > best_rank) {
            best = link;
            best_rank = rank;
        }
    }
    return best;
}

static void move_pull(gb_engine *e, gb_link *from, gb_peer *origin, gb_lane lane)
{
    gb_link *to = faster_source(e, from, peer_participant(e, origin), lane);
    const gb_lane_entry entry = {.index = origin->slot, .lane = (uint8_t)lane};
    if (to != NULL && know_define(e, from, &entry.index, 1) &&
        link_encoded(e, from, gb_lane_list_encode(&from->out, GB_FRAME_PULL_CANCEL, &entry, 1))) {
        (void)gb_transfer_on_pull_ended(e, origin, lane);
        gb_pull_resume(e, to, origin, lane);
    }
}

void gb_slow_source_note(gb_engine *e, gb_link *link, size_t size)
{
    link->pull.measured_bytes += size;
    uint64_t elapsed = e->now - link->pull.measured_since;
    if (elapsed < MEASURING_TIME) {
        return;
    }
    link->pull.rate = 1 + link->pull.measured_bytes * ENGINE_S / elapsed;
    link->pull.measured_bytes = 0;
    link->pull.measured_since = e->now;
    /* A leaver may hold the only copies, and under overload this node is the slow one. */
    if (link->pull.rate >= GOOD_RATE || gb_link_has_leaver(e, link) || overload_defers_work(e)) {
        return;
    }
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *origin = peer_at(e, slot);
        for (gb_lane lane = GB_LANE_SYSTEM; origin != NULL && lane < GB_LANE_COUNT; lane++) {
            if (gb_transfer_source(origin, lane) == link->id) {
                move_pull(e, link, origin, lane);
            }
        }
    }
}
