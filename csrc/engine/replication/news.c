/* SPDX-License-Identifier: Apache-2.0 */
/* news.c: spreading joins, leaves and accusations on rings.
 *
 * Such news comes once from each of many origins, just when the members change, so a tree for each
 * origin never repays its PRUNE and I-HAVE frames. All news floods the trunk instead, which is the
 * links of the first two rings. The other ring links are spares. */
#include "engine/replication/news.h"

#include "codec/hello.h"
#include "engine/core/base.h"
#include "engine/core/overload.h"
#include "engine/core/peer_versions.h"
#include "engine/replication/push.h"
#include "engine/replication/send_queue.h"
#include "platform/list.h"

/* A leaky bucket limits the rate of batches. Each batch adds BATCH_DEBT to a debt that falls in
 * real time, and batches leave without a pause while the debt is at most FREE_DEBT. */
#define BATCH_DEBT (100 * ENGINE_MS)
#define FREE_DEBT (3 * BATCH_DEBT)
/* The pause between batches grows with the debt beyond the free part, up to these limits. */
#define EXCESS_MAX (10 * BATCH_DEBT)
#define ACCUSATION_PAUSE_MAX (40 * ENGINE_MS)
#define JOIN_PAUSE_MAX (80 * ENGINE_MS)
#define FACTS_PAUSE_MAX (200 * ENGINE_MS)
/* Facts also pause for this fraction of the overload that remains. */
#define OVERLOAD_PER_PAUSE 3u
#define SPARE_DELAY (200 * ENGINE_MS)
#define TRUNK_LINKS_MIN 3u
/* The host sets its facts one by one, so the node waits this long and sends them in one frame. */
#define OWN_FACTS_DELAY (20 * ENGINE_MS)

static bool is_in_group(const gb_record *record, const char *group)
{
    return gb_slice_equal(gb_record_group(record), gb_slice_from_str(group));
}

static gb_news read_accusation(const gb_engine *e, const gb_record *record)
{
    gb_accusation accusation;
    const gb_participant *p = gb_map_find(e->map, gb_record_key(record));
    const gb_peer *target = p == NULL || p->is_self ? NULL : peer_at(e, p->slot);
    if (target == NULL || gb_record_is_tombstone(record) ||
        gb_accusation_decode(gb_record_value(record), &accusation) != GB_OK) {
        return (gb_news){.kind = NEWS_SUSPICION};
    }
    if (accusation.reason == GB_ACCUSE_CRASHED) {
        return (gb_news){.kind = NEWS_FAILURE, .crashed = target};
    }
    if ((accusation.flags & GB_ACCUSE_VERDICT) != 0) {
        return (gb_news){.kind = NEWS_FAILURE};
    }
    return (gb_news){.kind = target->accuser_count == 1 ? NEWS_ALARM : NEWS_SUSPICION};
}

static gb_news read_membership(const gb_engine *e, const gb_participant *p, uint64_t before)
{
    if (before == 0) {
        return (gb_news){.kind = NEWS_JOIN};
    }
    gb_news news = {.kind = NEWS_NONE};
    for (gb_record *r = gb_map_after(p, GB_LANE_MEMBERSHIP, before); r != NULL; r = r->newer) {
        if (is_in_group(r, "node")) {
            /* A refutation must not wait, and needs the I-HAVEs of all links. */
            bool has_left = peer_at(e, p->slot)->status == GB_STATUS_LEFT;
            return (gb_news){.kind = has_left ? NEWS_LEAVE : NEWS_NONE};
        }
        if (is_in_group(r, "accuse")) {
            gb_news next = read_accusation(e, r);
            news.crashed = news.kind == NEWS_NONE ? next.crashed : NULL;
            news.kind = next.kind > news.kind ? next.kind : news.kind;
        }
    }
    return news;
}

gb_news gb_news_read(const gb_engine *e, const gb_participant *p, gb_lane lane, uint64_t before)
{
    if (!gb_news_is_used(e)) {
        return (gb_news){.kind = NEWS_NONE};
    }
    if (lane == GB_LANE_MEMBERSHIP) {
        return read_membership(e, p, before);
    }
    /* A member's first facts count as news if they are small. Their lane is not pushed otherwise,
     * so every node would need an exchange to get them. */
    bool are_facts = before == 0 && !lane_uses_trees(e, lane) && lane_is_pushed(e, GB_LANE_USER) &&
                     gb_map_bytes_after(p, lane, 0) <= NEWS_FIRST_SIZE_MAX;
    return (gb_news){.kind = are_facts ? NEWS_FACTS : NEWS_NONE};
}

static uint64_t time_until(const gb_engine *e, gb_time_us at)
{
    return at > e->now ? at - e->now : 0;
}

bool gb_news_is_busy(const gb_engine *e)
{
    return time_until(e, e->news.debt_until) > FREE_DEBT;
}

static uint64_t pause_before(const gb_engine *e, gb_news_kind kind)
{
    uint64_t excess = gb_news_is_busy(e) ? time_until(e, e->news.debt_until) - FREE_DEBT : 0;
    uint64_t overload = time_until(e, e->overloaded_until) / OVERLOAD_PER_PAUSE;
    switch (kind) {
    case NEWS_FACTS:
        return excess * FACTS_PAUSE_MAX / EXCESS_MAX + overload;
    case NEWS_JOIN:
        return excess * JOIN_PAUSE_MAX / EXCESS_MAX;
    case NEWS_FAILURE:
    case NEWS_SUSPICION:
        return excess * ACCUSATION_PAUSE_MAX / EXCESS_MAX;
    case NEWS_ALARM:
    case NEWS_LEAVE: /* the next relay may be about to leave too */
    case NEWS_NONE:
        break;
    }
    return 0;
}

/* Adds news to the open batch or to a new one, and returns when that leaves. */
static gb_time_us enter_batch(gb_engine *e, gb_news_kind kind)
{
    if (e->news.batch_at < e->now) {
        uint64_t debt = time_until(e, e->news.debt_until) + BATCH_DEBT;
        e->news.debt_until = e->now + earlier(debt, FREE_DEBT + EXCESS_MAX);
        e->news.previous_at = e->news.batch_at;
        e->news.batch_at = GB_NO_TIME;
    }
    uint64_t wait = time_until(e, e->news.previous_at + pause_before(e, kind));
    e->news.batch_at = earlier(e->news.batch_at, e->now + wait);
    return e->news.batch_at;
}

static bool is_trunk_sound(const gb_engine *e)
{
    uint32_t count = 0;
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link_is_member(link) && link->peer->is_on_trunk && link->peer->accuser_count == 0) {
            count++;
        }
    }
    return count >= TRUNK_LINKS_MIN;
}

/* Whether the peer can be expected to get news over its own trunk links. */
static bool is_spare(const gb_link *link)
{
    const gb_peer *peer = link->peer;
    return peer->is_wanted && !peer->is_on_trunk && peer->accuser_count == 0 &&
           !peer->is_behind_nat && !link->tree.wants_all &&
           (link->features & GB_FEATURE_QUIET_LINKS) != 0;
}

/* When to send the update on a spare link. Only a suspicion or a burst suggests that several trunk
 * links may have failed. Otherwise it returns GB_NO_TIME, and the link carries nothing. */
static gb_time_us spare_time(const gb_engine *e, const gb_link *link, gb_news_kind kind)
{
    bool is_silent = kind == NEWS_SUSPICION || kind == NEWS_ALARM;
    if (kind == NEWS_FACTS || (!is_silent && !gb_news_is_busy(e))) {
        return GB_NO_TIME;
    }
    /* The lesser name sends first, so that the other end has nothing left to send. */
    bool is_first = gb_slice_compare(engine_name(e), peer_name(e, link->peer)) < 0;
    return e->now + (is_first ? SPARE_DELAY : 2 * SPARE_DELAY) + time_until(e, e->overloaded_until);
}

/* Whether to push the lane to this peer. It queues an I-HAVE instead, except for facts, if the
 * peer's version is unknown, the peer needs a reset, or it still waits for the member list. */
static bool offer(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane,
                  gb_news_kind kind)
{
    uint64_t known;
    bool is_known = know_version(link, p, lane, &known);
    if (is_known && known >= gb_map_version(p, lane)) {
        return false;
    }
    bool needs_reset = known > 0 && known < gb_map_floor(p, lane);
    bool is_first = kind == NEWS_JOIN || kind == NEWS_FACTS;
    bool is_premature = is_first && link_awaits_members(link);
    if (is_first && !is_premature && !is_known) {
        /* The peer has never named this lane, so it can be assumed to lack all of it. */
        raise_known(e, link, p->slot, lane, 0);
        is_known = true;
    }
    if (is_known && !needs_reset && !is_premature) {
        return true;
    }
    if (kind != NEWS_FACTS) {
        push_tell_soon(e, link, p->slot, GB_LANE_BIT(lane));
    }
    return false;
}

void gb_news_spread(gb_engine *e, const gb_participant *p, gb_news_kind kind)
{
    gb_lane lane = kind == NEWS_FACTS ? GB_LANE_SYSTEM : GB_LANE_MEMBERSHIP;
    gb_time_us own_at = e->now + (kind == NEWS_FACTS ? OWN_FACTS_DELAY : 0);
    gb_time_us batch_at = p->is_self ? own_at : enter_batch(e, kind);
    bool has_spares = (!p->is_self || kind == NEWS_FAILURE) && is_trunk_sound(e);
    /* Under overload each hop waits for the CPU, and the trunk's paths are almost twice as long. */
    bool takes_all_links = kind >= NEWS_FAILURE && !p->is_self && overload_defers_work(e);
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (!link_is_member(link) || !offer(e, link, p, lane, kind)) {
            continue;
        }
        if (takes_all_links) {
            push_tell_soon(e, link, p->slot, TOLD_BATCH);
            continue;
        }
        gb_time_us at = has_spares && is_spare(link) ? spare_time(e, link, kind) : batch_at;
        if (at == GB_NO_TIME) {
            link->delta_at = e->now; /* a brief difference of the hashes needs no exchange */
        } else if (at == e->now) {
            (void)feed_enqueue(e, link, p, lane, false, 0);
        } else {
            gb_push_tell_by(e, link, p->slot, kind == NEWS_FACTS ? TOLD_FACTS : TOLD_BATCH, at);
        }
    }
}
