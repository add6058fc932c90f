/* SPDX-License-Identifier: Apache-2.0 */
/* digest_out.c: writing digests, and starting and ending an exchange. */
#include "engine/replication/digest_out.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "platform/alloc.h"
#include "platform/limits.h"
#include "platform/list.h"
#include "platform/rng.h"
#include "state/map.h"

#include <string.h>

/* Participants a bucket holds on average when fingerprints are compared. */
#define ENGINE_BUCKET_LOAD 16u

/* A complete digest states the lanes that are not empty; any other those of which the peer is not
 * believed to know as much. */
static gb_digest_entry make_entry(const gb_link *link, const gb_participant *p, bool is_complete)
{
    gb_digest_entry entry = {.index = p->slot};
    for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
        uint64_t version = gb_map_version(p, (gb_lane)lane);
        uint64_t known = 0; /* what a complete digest says by silence */
        bool is_known = is_complete || know_version(link, p, (gb_lane)lane, &known);
        if (!is_known || known != version) {
            entry.lane_mask |= GB_LANE_BIT(lane);
            entry.version[lane] = version;
        }
    }
    return entry;
}

/* Bits so that a bucket holds some ENGINE_BUCKET_LOAD participants; 0: one bucket, no fingerprints.
 */
static uint8_t bucket_bits(const gb_engine *e)
{
    uint32_t count = gb_map_participant_count(e->map);
    uint8_t bits = 0;
    if (count <= 4 * ENGINE_BUCKET_LOAD) {
        return 0;
    }
    while (bits < GB_BUCKET_BITS_MAX && (count >> bits) > ENGINE_BUCKET_LOAD) {
        bits++;
    }
    return bits;
}

bool list_recent(gb_engine *e, const gb_link *link, uint32_t *count)
{
    for (gb_participant *p = gb_map_changed_last(e->map); p != NULL; p = p->changed_older) {
        if (link->versions.is_agreed && p->changed_no <= link->versions.agreed_no) {
            return true;
        }
        if (e->digest.stamps[p->slot] == e->digest.stamp) {
            continue; /* listed already */
        }
        if (*count >= GB_DIGEST_ENTRIES_MAX) {
            return false;
        }
        e->digest.stamps[p->slot] = e->digest.stamp;
        e->scratch[*count] = p->slot;
        (*count)++;
    }
    return true;
}

void list_bucket(gb_engine *e, uint8_t bits, const uint8_t *is_wanted, uint32_t *count)
{
    for (uint32_t slot = 0; slot < gb_map_slot_end(e->map); slot++) {
        const gb_participant *p = gb_map_at(e->map, slot);
        if (p == NULL) {
            continue;
        }
        uint32_t bucket = gb_participant_bucket(p, bits);
        if (is_wanted == NULL || (is_wanted[bucket / 8] & (1u << (bucket % 8))) != 0) {
            e->scratch[*count] = slot;
            (*count)++;
        }
    }
}

void next_stamp(gb_engine *e)
{
    e->digest.stamp++;
    if (e->digest.stamp == 0) {
        memset(e->digest.stamps, 0, e->digest.stamp_count * sizeof *e->digest.stamps);
        e->digest.stamp = 1;
    }
}

uint32_t gossip_list_all(gb_engine *e)
{
    uint32_t count = 0;
    list_bucket(e, 0, NULL, &count);
    return count;
}

/* Comparing everything did not make the hashes agree, which it does at once but for what changes
 * meanwhile. An index may mean nobody there, since its life lay in a grave when it was defined, or
 * was forgotten later: names are said again, with the second comparison and each fourth after it.
 */
static bool are_names_due(const gb_link *link)
{
    return link->exchange.comparison_count % 4 == 2;
}

/* Removes the unconfirmed members from the first `count` slots of scratch. Returns the new count.
 */
static uint32_t omit_unconfirmed(gb_engine *e, uint32_t count)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        const gb_peer *peer = peer_at(e, e->scratch[i]);
        if (peer == NULL || !peer->is_unconfirmed) {
            e->scratch[kept++] = e->scratch[i];
        }
    }
    return kept;
}

bool gossip_send(gb_engine *e, gb_link *link, const gb_digest_plan *plan, uint32_t count)
{
    count = omit_unconfirmed(e, count);
    for (uint32_t i = 0; are_names_due(link) && i < count; i++) {
        know_redefine_on(link, e->scratch[i]);
    }
    if (!know_define(e, link, e->scratch, count)) {
        return false;
    }
    gb_digest_writer w;
    gb_digest_begin(&w, &link->out, plan->frame_type, plan->request_id, gb_map_hash(e->map));
    if (plan->fingerprints != NULL) {
        gb_digest_put_fingerprints(&w, plan->bits, plan->fingerprints);
    }
    if (plan->buckets != NULL) {
        gb_digest_put_buckets(&w, plan->bits, plan->buckets, plan->bucket_count);
    }
    if (plan->is_direct) {
        gb_digest_put_direct(&w);
    }
    if (plan->load != NULL) {
        gb_digest_put_load(&w, plan->load);
    }
    for (uint32_t i = 0; i < count;) {
        gb_digest_entry batch[GB_DIGEST_BATCH_COUNT];
        uint32_t filled = 0;
        for (; filled < GB_DIGEST_BATCH_COUNT && i < count; i++) {
            const gb_participant *p = gb_map_at(e->map, e->scratch[i]);
            batch[filled++] = make_entry(link, p, plan->buckets != NULL);
        }
        gb_digest_put_entries(&w, batch, filled);
    }
    return link_encoded(e, link, gb_digest_end(&w));
}

void gossip_begun(gb_engine *e, gb_link *link, uint32_t request_id)
{
    link->exchange.exchange_no = request_id;
    link->exchange.exchange_at = e->now;
    gossip_look_at(link, e->now + ENGINE_EXCHANGE_BOUND);
    link->exchange.exchange_change_no = gb_map_change_no(e->map);
    link->exchange.exchange_pulls = 0;
    link->exchange.wants_exchange = false;
    e->stats.exchanges_begun++;
}

void gossip_begin(gb_engine *e, gb_link *link)
{
    if (link->exchange.exchange_no != 0) {
        return;
    }
    static const uint32_t whole[1] = {0};
    gb_digest_plan plan = {.frame_type = GB_FRAME_SYN, .request_id = engine_request_no(e)};
    uint32_t count = 0;
    uint64_t *fingerprints = NULL;
    next_stamp(e);
    bool is_recent_enough = link->versions.is_agreed && !link->exchange.needs_fingerprints &&
                            list_recent(e, link, &count);
    if (!is_recent_enough) {
        link->exchange.comparison_count++;
        plan.bits = bucket_bits(e);
        count = 0;
        if (plan.bits == 0) {
            plan.buckets = whole;
            plan.bucket_count = 1;
            count = gossip_list_all(e);
        } else {
            fingerprints =
                gb_alloc_array(e->allocator, (size_t)1 << plan.bits, sizeof *fingerprints);
            if (fingerprints == NULL) {
                return; /* the next heartbeat tries again */
            }
            gb_map_fingerprints(e->map, plan.bits, fingerprints);
            plan.fingerprints = fingerprints;
        }
    }
    /* If this one does not make the hashes agree, the next compares everything. */
    link->exchange.needs_fingerprints = is_recent_enough;
    if (gossip_send(e, link, &plan, count)) {
        gossip_begun(e, link, plan.request_id);
    }
    gb_free(e->allocator, fingerprints);
}

void gossip_ended(gb_engine *e, gb_link *link)
{
    gb_event event = event_make(e, GB_EVENT_EXCHANGE);
    event.name = peer_name(e, link->peer);
    event.duration_us = e->now - link->exchange.exchange_at;
    event.count = link->exchange.exchange_pulls;
    effect_notify(e, &event);
    link->exchange.exchange_no = 0;
    link->exchange.was_exchanged = true;
    if (link->sync.source == SOURCE_COMPARING) {
        link->sync.source = SOURCE_SYNCED;
    }
}

void gossip_want_elsewhere(gb_engine *e, uint64_t except)
{
    gb_link *picked = NULL;
    uint32_t seen = 0;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link->id != except && link_is_member(link)) {
            seen++;
            if (gb_rng_below(&e->rng, seen) == 0) {
                picked = link;
            }
        }
    }
    if (picked != NULL) {
        picked->exchange.exchange_no = 0;
        gossip_begin(e, picked);
    }
}
