/* SPDX-License-Identifier: Apache-2.0 */
/* exchange.c: answering digests in an anti-entropy exchange.
 *
 * An exchange: SYN (what changed here since hashes agreed on this link; if that was not enough,
 * fingerprints of buckets), SYN-ACK (where the answerer is ahead, and what changed there; or the
 * complete digest of the buckets that differ), ACK (the same from the other side). Each side pulls
 * what it finds itself behind in; nothing is sent unasked, so a lane has one source. */
#include "engine/replication/exchange.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/name_index.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/core/transfer.h"
#include "engine/overlay/zones.h"
#include "engine/replication/digest_out.h"
#include "engine/replication/graft.h"
#include "engine/replication/inflow.h"
#include "engine/replication/pull.h"
#include "engine/replication/push.h"
#include "engine/replication/scuttlebutt.h"
#include "platform/alloc.h"
#include "platform/limits.h"
#include "state/map.h"

#include <string.h>

/* A set of buckets as bits. */
typedef struct bucket_set {
    uint8_t bits[(1u << GB_BUCKET_BITS_MAX) / 8];
    bool is_any;
} bucket_set;

static void read_buckets(const gb_digest *digest, bucket_set *set)
{
    memset(set, 0, sizeof *set);
    if (!digest->has_buckets) {
        return;
    }
    gb_list_cursor cursor = digest->buckets;
    uint32_t bucket;
    while (gb_digest_bucket_next(&cursor, &bucket)) {
        set->bits[bucket / 8] |= (uint8_t)(1u << (bucket % 8));
        set->is_any = true;
    }
}

static bool set_has(const bucket_set *set, const gb_participant *p, uint8_t bits)
{
    uint32_t bucket = gb_participant_bucket(p, bits);
    return (set->bits[bucket / 8] & (1u << (bucket % 8))) != 0;
}

/* Does it state what an agreement implies anyway? */
static bool is_no_news(const gb_link *link, const gb_participant *p, const gb_digest_entry *entry,
                       uint8_t lanes)
{
    if (know_find(link, p->slot) != NULL || !know_is_covered(link, p)) {
        return false;
    }
    for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
        if ((lanes & GB_LANE_BIT(lane)) != 0 &&
            entry->version[lane] != gb_map_version(p, (gb_lane)lane)) {
            return false;
        }
    }
    return true;
}

/* Is the lane on its way there, in pieces, further than the peer could say? It states what it
 * serves: until a reset is whole that is what it had before, however far the reset has got. */
static bool is_under_way(const gb_know *know, const gb_participant *p, gb_lane lane,
                         uint64_t stated)
{
    uint8_t bit = GB_LANE_BIT(lane);
    bool is_resetting = (know->resetting & bit) != 0;
    return (know->queued & (lane_is_data(lane) ? know->known : know->pulled | know->resetting) &
            bit) != 0 &&
           stated < (is_resetting ? gb_map_version(p, lane) : know_stated(know, lane));
}

/* Whether the digest has probably crossed pushes on their way to another zone. Going back to its
 * version would send them again, or stop the tree for a round trip. */
static bool has_crossed_pushes(const gb_engine *e, const gb_link *link, const gb_know *know,
                               const gb_participant *p, gb_lane lane, uint64_t stated)
{
    return zones_separate(e, link->peer) && know_plan_of(link, p->slot) == PLAN_FIXED &&
           lane_is_data(lane) && lane_is_pushed(e, lane) && !gb_link_has_leaver(e, link) &&
           (link->exchange.was_exchanged || link->versions.is_agreed) &&
           e->now < link->delta_at + e->settings.pull_stall_us &&
           (know->known & GB_LANE_BIT(lane)) != 0 && stated < know_stated(know, lane);
}

/* This I-HAVE arrives behind the pushes, so the peer asks only for what it really lacks. */
static void announce(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane)
{
    const gb_lane_entry entry = {
        .index = p->slot, .lane = (uint8_t)lane, .version = gb_map_version(p, lane)};
    if (know_define(e, link, &entry.index, 1) &&
        link_encoded(e, link, gb_lane_list_encode(&link->out, GB_FRAME_I_HAVE, &entry, 1))) {
        e->stats.i_haves_sent++;
    }
}

/* Take over what the peer states of one participant, lower or higher. */
static void learn_entry(gb_engine *e, gb_link *link, const gb_participant *p,
                        const gb_digest_entry *entry, uint8_t lanes)
{
    if (is_no_news(link, p, entry, lanes)) {
        return;
    }
    know_write_down(e, link, p);
    gb_know *know = know_at(e, link, p->slot);
    if (know == NULL) {
        return;
    }
    for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
        bool is_stated = (lanes & GB_LANE_BIT(lane)) != 0;
        if (is_stated && is_under_way(know, p, (gb_lane)lane, entry->version[lane])) {
            continue;
        }
        if (is_stated &&
            has_crossed_pushes(e, link, know, p, (gb_lane)lane, entry->version[lane])) {
            announce(e, link, p, (gb_lane)lane);
            continue;
        }
        if (is_stated && know_state(e, link, know, (gb_lane)lane, entry->version[lane])) {
            know->resetting &= (uint8_t)~GB_LANE_BIT(lane);
        } else if (!is_stated && (know->known & GB_LANE_BIT(lane)) == 0) {
            /* It holds us for as far as itself. */
            (void)know_state(e, link, know, (gb_lane)lane, gb_map_version(p, (gb_lane)lane));
        }
    }
}

/* Returns true if the lane is left to a transfer that is under way. */
static bool defer_pull(gb_engine *e, gb_link *link, gb_peer *peer, gb_lane lane, uint64_t version)
{
    if (!gb_inflow_defers(e, link, peer, lane)) {
        return false;
    }
    /* If each digest raised the version, a steady writer would keep the transfer open. */
    if (!link->exchange.was_exchanged || gb_transfer_state_of(e, peer, lane) == TRANSFER_IDLE) {
        gb_transfer_on_goal(e, link, peer, lane, version);
    }
    push_graft_later(e, link, peer);
    return true;
}

/* Walk the entries: what the peer knows, and what we lack (as pairs into `pulls`, pull.c's form).
 * Stamps the slots that were named. Returns how many lanes to pull. */
static uint32_t learn_digest(gb_engine *e, gb_link *link, const gb_digest *digest,
                             const bucket_set *buckets, uint32_t *pulls, uint32_t pull_max)
{
    uint32_t pull_count = 0;
    gb_list_cursor cursor = digest->entries;
    gb_digest_entry entry;
    while (gb_digest_entry_next(&cursor, &entry)) {
        gb_participant *p = know_participant(e, link, entry.index);
        gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
        if (peer == NULL) {
            know_note_outdated(e, link, entry.index);
            continue;
        }
        e->digest.stamps[p->slot] = e->digest.stamp;
        bool is_complete = buckets->is_any && set_has(buckets, p, digest->bucket_bits);
        uint8_t lanes = is_complete ? GB_LANES_ALL : entry.lane_mask;
        learn_entry(e, link, p, &entry, lanes);
        if (p->is_self) {
            for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
                if (entry.version[lane] > gb_map_version(p, (gb_lane)lane)) {
                    gb_timeline_on_peer_ahead(e, link);
                }
            }
            continue;
        }
        for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
            if (entry.version[lane] > gb_map_version(p, (gb_lane)lane) && pull_count < pull_max &&
                pull_wanted(e, link, peer, (gb_lane)lane) &&
                !defer_pull(e, link, peer, (gb_lane)lane, entry.version[lane])) {
                pulls[pull_count] = p->slot * GB_LANE_COUNT + lane;
                pull_count++;
            }
        }
    }
    if (!buckets->is_any) {
        return pull_count;
    }
    gb_digest_entry nothing = {0};
    for (uint32_t slot = 0; slot < gb_map_slot_end(e->map); slot++) {
        gb_participant *p = gb_map_at(e->map, slot);
        if (p != NULL && e->digest.stamps[slot] != e->digest.stamp &&
            set_has(buckets, p, digest->bucket_bits)) {
            learn_entry(e, link, p, &nothing, GB_LANES_ALL);
        }
    }
    return pull_count;
}

/* Do we hold something else than what the peer is believed to know? */
static bool differs(const gb_link *link, const gb_participant *p)
{
    const gb_know *know = know_find(link, p->slot);
    if (know != NULL && know->is_outdated) {
        return true;
    }
    for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
        uint64_t known;
        if (!know_version(link, p, (gb_lane)lane, &known) ||
            known != gb_map_version(p, (gb_lane)lane)) {
            return true;
        }
    }
    return false;
}

/* Slots to state in an answer: those of the digest, and of its complete buckets, of which we know
 * something else; then what changed here. */
static uint32_t list_answer(gb_engine *e, gb_link *link, const gb_digest *digest,
                            const bucket_set *buckets, bool with_recent)
{
    uint32_t count = 0;
    uint32_t named = e->digest.stamp;
    next_stamp(e);
    for (uint32_t slot = 0; slot < gb_map_slot_end(e->map); slot++) {
        const gb_participant *p = gb_map_at(e->map, slot);
        if (p == NULL) {
            continue;
        }
        const gb_know *know = know_find(link, slot);
        bool is_outdated = know != NULL && know->is_outdated;
        bool is_named = e->digest.stamps[slot] == named || is_outdated ||
                        (buckets->is_any && set_has(buckets, p, digest->bucket_bits));
        if (!is_named) {
            continue;
        }
        e->digest.stamps[slot] =
            e->digest.stamp; /* dealt with, also where there is nothing to say */
        if (differs(link, p)) {
            e->scratch[count] = slot;
            count++;
        }
    }
    if (with_recent && count < GB_DIGEST_ENTRIES_MAX && link->versions.is_agreed) {
        (void)list_recent(e, link, &count);
    }
    return count;
}

/* The buckets whose fingerprints differ from ours; their participants into scratch. */
static uint32_t list_differing(gb_engine *e, const gb_digest *digest, uint32_t *buckets,
                               uint32_t *bucket_count)
{
    uint32_t total = 1u << digest->bucket_bits;
    uint32_t count = 0;
    bucket_set wanted;
    memset(&wanted, 0, sizeof wanted);
    *bucket_count = 0;
    uint64_t *ours = gb_alloc_array(e->allocator, total, sizeof *ours);
    if (ours == NULL) {
        return 0;
    }
    gb_map_fingerprints(e->map, digest->bucket_bits, ours);
    for (uint32_t i = 0; i < total; i++) {
        if (ours[i] != gb_digest_fingerprint(digest, i)) {
            buckets[*bucket_count] = i;
            (*bucket_count)++;
            wanted.bits[i / 8] |= (uint8_t)(1u << (i % 8));
        }
    }
    gb_free(e->allocator, ours);
    list_bucket(e, digest->bucket_bits, wanted.bits, &count);
    return count;
}

static void answer_syn(gb_engine *e, gb_link *link, const gb_digest *digest,
                       const bucket_set *theirs, uint32_t request_id)
{
    gb_digest_plan plan = {.frame_type = GB_FRAME_SYN_ACK, .request_id = request_id};
    uint32_t *buckets = NULL;
    uint32_t count;
    if (digest->has_fingerprints) {
        buckets = gb_alloc_array(e->allocator, (size_t)1 << digest->bucket_bits, sizeof *buckets);
        if (buckets == NULL) {
            return;
        }
        count = list_differing(e, digest, buckets, &plan.bucket_count);
        plan.bits = digest->bucket_bits;
        plan.buckets = buckets;
    } else {
        count = list_answer(e, link, digest, theirs, true);
    }
    (void)gossip_send(e, link, &plan, count);
    gb_free(e->allocator, buckets);
    e->stats.exchanges_answered++;
}

/* What a digest that is being processed speaks of. */
typedef struct digest_names {
    const bucket_set *buckets;
    uint8_t bits;
} digest_names;

static bool is_named(const gb_engine *e, const gb_participant *p, const void *user)
{
    const digest_names *names = user;
    return e->digest.stamps[p->slot] == e->digest.stamp ||
           (names->buckets->is_any && set_has(names->buckets, p, names->bits));
}

/* The answer names every difference: what it does not name, and did not change here since the SYN,
 * the peer knows as we do. */
static void learn_silence(gb_engine *e, gb_link *link, const gb_digest *digest,
                          const bucket_set *theirs)
{
    const digest_names names = {.buckets = theirs, .bits = digest->bucket_bits};
    know_raise(e, link, link->exchange.exchange_change_no, is_named, &names);
}

static void answer_syn_ack(gb_engine *e, gb_link *link, const gb_digest *digest,
                           const bucket_set *theirs, uint32_t request_id)
{
    learn_silence(e, link, digest, theirs);
    gb_digest_plan plan = {.frame_type = GB_FRAME_ACK, .request_id = request_id};
    uint32_t count = list_answer(e, link, digest, theirs, false);
    (void)gossip_send(e, link, &plan, count);
    gossip_ended(e, link);
}

void gossip_digest(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_digest digest;
    gb_err err = gb_digest_decode(frame->payload, &digest);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed digest");
        return;
    }
    if (frame->type == GB_FRAME_SYN_ACK &&
        (link->exchange.exchange_no == 0 || frame->request_id != link->exchange.exchange_no)) {
        e->stats.frames_ignored++; /* the answer to an exchange that was given up */
        return;
    }
    bucket_set theirs;
    read_buckets(&digest, &theirs);
    /* Deltas of a direct exchange come by themselves. */
    uint32_t pull_max = digest.is_direct ? 0 : digest.entries.left * GB_LANE_COUNT;
    uint32_t *pulls = gb_alloc_array(e->allocator, pull_max + 1, sizeof *pulls);
    if (pulls == NULL) {
        link_fail(e, link, GB_ENOMEM, "out of memory");
        return;
    }
    next_stamp(e);
    if (frame->type == GB_FRAME_SYN && (digest.has_fingerprints || digest.has_buckets)) {
        link->exchange.comparison_count++;
    }
    uint32_t pull_count = learn_digest(e, link, &digest, &theirs, pulls, pull_max);
    link->exchange.exchange_pulls += pull_count;
    if (digest.is_direct) {
        paper_digest(e, link, frame, &digest);
    } else if (frame->type == GB_FRAME_SYN) {
        answer_syn(e, link, &digest, &theirs, frame->request_id);
    } else if (frame->type == GB_FRAME_SYN_ACK) {
        answer_syn_ack(e, link, &digest, &theirs, frame->request_id);
    } else {
        link->exchange.was_exchanged = true;
    }
    if (pull_count > 0 && !link->is_doomed) {
        pull_send(e, link, pulls, pull_count);
    }
    gb_free(e->allocator, pulls);
    if (digest.map_hash == gb_map_hash(e->map)) {
        know_agreed(e, link);
    }
}
