/* SPDX-License-Identifier: Apache-2.0 */
/* continuity.c: see continuity.h. */
#include "engine/session/continuity.h"

#include "codec/inventory.h"
#include "engine/core/overload.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/messaging/sync.h"
#include "engine/replication/own_copy.h"
#include "engine/replication/push.h"
#include "engine/shared/inventory.h"
#include "engine/shared/reissue.h"
#include "engine/shared/values.h"
#include "platform/assert.h"

#include <string.h>

/* Between two PINGs for own writes. A write that precedes a snapshot by less than this, plus a
 * round trip, counts as made after the revert. */
#define CONFIRM_PAUSE (100 * ENGINE_MS)
/* The first PING takes one link. After this, all others get it too. */
#define REPEAT_PAUSE (500 * ENGINE_MS)
/* A needless break costs a comparison and a process id, and may cost a reissue. Own values that are
 * held do not wait that long. */
#define VOUCH_PATIENCE (2 * ENGINE_S)
#define VOUCH_PATIENCE_WITH_VALUES (250 * ENGINE_MS)

/* A node that is alone for good must review its table again some time. */
#define UNCHECKED_TIME (600 * ENGINE_S)
/* After a broken adoption, the new generation waits so long for another link. */
#define ADOPTION_PATIENCE (60 * ENGINE_S)

static bool is_checked(const gb_link *link)
{
    gb_link_check check = link->continuity.check;
    return link_is_member(link) && (check == CHECK_COMPARED || check == CHECK_VOUCHED);
}

/* The checked link that was heard last, apart from `except`; or NULL. */
static gb_link *find_witness(const gb_engine *e, const gb_link *except)
{
    gb_link *best = NULL;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (is_checked(link) && link != except &&
            (best == NULL || link->heard_at > best->heard_at)) {
            best = link;
        }
    }
    return best;
}

static bool is_vouched_for(const gb_engine *e, const gb_link *link)
{
    return link->established_at <= e->continuity.confirmed_at && e->continuity.confirmed_at != 0;
}

void gb_continuity_link_opened(gb_engine *e, gb_link *link)
{
    link->continuity = (gb_link_continuity){.check = CHECK_OPEN};
    e->continuity.has_open_checks = true;
    e->continuity.is_in_doubt = true;
}

/* A check has no result, so the node protects its ids as if it had gone back in time. */
static void assume_revert(gb_engine *e)
{
    if (e->continuity.timeline == TIMELINE_STEADY) {
        e->continuity.timeline = TIMELINE_RECOVERING;
    }
    e->continuity.has_open_checks = true;
    gb_reissue_begin(e, GB_REISSUE_SENT);
}

static void note_broken_adoption(gb_engine *e, const gb_link *link)
{
    gb_continuity *c = &e->continuity;
    bool is_adopting = (link->continuity.compared_lanes & GB_LANE_BIT(GB_LANE_USER)) != 0;
    uint64_t version = gb_own_copy_version(e, link, GB_LANE_USER);
    if (is_adopting && version > c->adopt_until) {
        c->adopt_until = version;
    }
    if (is_adopting && link->continuity.compared_to[GB_LANE_USER] > c->adopted_to) {
        c->adopted_to = link->continuity.compared_to[GB_LANE_USER];
    }
    if (is_adopting) {
        c->adopt_by = e->now + ADOPTION_PATIENCE;
    }
}

void gb_continuity_link_lost(gb_engine *e, const gb_link *link)
{
    gb_link_check check = link->continuity.check;
    bool has_brought_data =
        check == CHECK_COMPARING || (check == CHECK_OPEN && !link_awaits_members(link));
    if (has_brought_data && !is_vouched_for(e, link)) {
        e->continuity.unchecked_until = e->now + UNCHECKED_TIME;
    }
    if (e->continuity.timeline == TIMELINE_FORKED) {
        note_broken_adoption(e, link);
    }
    e->continuity.is_dirty = e->continuity.has_open_checks;
    /* What the node writes alone can be in no other table, and keeps its ids. */
    if (link->continuity.check != CHECK_OPEN && find_witness(e, link) == NULL) {
        gb_reissue_change_process(e);
    }
}

/* ---- Confirming ------------------------------------------------------------------------------ */

void gb_continuity_pong(gb_engine *e, const gb_link *link, uint32_t request_id)
{
    gb_continuity *c = &e->continuity;
    if (c->ping == 0 || request_id != c->ping || c->timeline == TIMELINE_FORKED ||
        c->generation != e->self->generation || !is_checked(link)) {
        return;
    }
    c->ping = 0;
    c->unchecked_until = 0;
    c->confirmed_at = c->asked_at;
    memcpy(c->confirmed, c->asked, sizeof c->confirmed);
    gb_reissue_confirm(e);
}

static bool awaits_voucher(const gb_engine *e)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link_is_member(link) && link->continuity.check == CHECK_OPEN &&
            !is_vouched_for(e, link)) {
            return true;
        }
    }
    return false;
}

static void send_ping(gb_engine *e, gb_link *link)
{
    link->continuity.ping = e->continuity.ping;
    (void)link_encoded(e, link, gb_empty_encode(&link->out, GB_FRAME_PING, e->continuity.ping));
}

static gb_time_us repeat_ping(gb_engine *e)
{
    gb_continuity *c = &e->continuity;
    if (e->now >= c->asked_at + REPEAT_PAUSE) {
        GB_LIST_EACH(node, &e->table.links)
        {
            /* A link that has it already answers it, or is closed for its silence. */
            gb_link *link = link_of(node);
            if (is_checked(link) && link->continuity.ping != c->ping) {
                send_ping(e, link);
            }
        }
        return GB_NO_TIME;
    }
    return c->asked_at + REPEAT_PAUSE;
}

gb_time_us gb_continuity_confirm(gb_engine *e)
{
    gb_continuity *c = &e->continuity;
    if (e->is_leaving || c->timeline == TIMELINE_FORKED || c->generation != e->self->generation) {
        return GB_NO_TIME;
    }
    gb_time_us mark_at = e->shared.is_used ? gb_reissue_mark(e) : GB_NO_TIME;
    if (c->ping != 0) {
        return earlier(mark_at, repeat_ping(e));
    }
    bool has_writes = gb_map_version(e->self, GB_LANE_USER) > c->confirmed[GB_LANE_USER] ||
                      (e->shared.is_used && gb_reissue_is_unconfirmed(e));
    bool is_urgent = c->has_open_checks && awaits_voucher(e);
    if (!is_urgent && !has_writes) {
        return mark_at;
    }
    if (!is_urgent && e->now < c->asked_at + CONFIRM_PAUSE) {
        return earlier(mark_at, c->asked_at + CONFIRM_PAUSE);
    }
    gb_link *witness = find_witness(e, NULL);
    if (witness == NULL) {
        return mark_at;
    }
    c->ping = engine_request_no(e);
    c->asked_at = e->now;
    for (gb_lane lane = 0; lane < (gb_lane)GB_LANE_COUNT; lane++) {
        c->asked[lane] = gb_map_version(e->self, lane);
    }
    gb_reissue_ask(e);
    send_ping(e, witness);
    return earlier(mark_at, e->now + REPEAT_PAUSE);
}

/* ---- Checking a link ------------------------------------------------------------------------- */

/* The first members that the node meets may lack the other timeline's changes. So each of the
 * others is sampled when it next becomes a neighbour. */
static void note_break(gb_engine *e)
{
    gb_continuity *c = &e->continuity;
    gb_reissue_change_process(e);
    memcpy(c->before_break, c->confirmed, sizeof c->before_break);
    for (uint32_t slot = 0; c->confirmed_at != 0 && slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && (peer->link == NULL || peer->link->continuity.check == CHECK_OPEN)) {
            peer->is_unsampled = true;
        }
    }
}

/* A peer that has forgotten this node has no copy of its lanes, but may have its shared values. A
 * new member looks the same, so the node asks whether the peer's table has ids in doubt. */
static void ask_for_ids(gb_engine *e, gb_link *link)
{
    if (gb_own_copy_version(e, link, GB_LANE_SYSTEM) > 0 || !gb_reissue_has_sent_ids(e)) {
        return;
    }
    if ((link->features & GB_FEATURE_INVENTORY) == 0) {
        link->continuity.is_inconclusive = link->peer->holds_shared || !link->peer->has_record;
        return;
    }
    gb_inventory_ask_for_ids(e, link);
    link->continuity.compared_lanes |= COMPARED_IDS;
    link->continuity.check = CHECK_COMPARING;
}

static bool is_peer_ahead(const gb_engine *e, const gb_link *link)
{
    for (gb_lane lane = 0; lane < (gb_lane)GB_LANE_COUNT; lane++) {
        if (gb_own_copy_version(e, link, lane) > gb_map_version(e->self, lane)) {
            return true;
        }
    }
    return link->continuity.is_ahead;
}

static bool has_had_break(const gb_engine *e)
{
    return e->continuity.before_break[GB_LANE_MEMBERSHIP] > 0;
}

/* Until when an older link may still vouch for this one; 0 if there is none. */
static gb_time_us voucher_due_at(gb_engine *e, const gb_link *link)
{
    uint64_t patience =
        gb_own_copy_holds(e, link, GB_LANE_USER) ? VOUCH_PATIENCE_WITH_VALUES : VOUCH_PATIENCE;
    return find_witness(e, link) != NULL ? overload_extend(e, link->established_at + patience) : 0;
}

static void accept_vouched(gb_engine *e, gb_link *link)
{
    link->continuity.check = CHECK_VOUCHED;
    if (link->peer->is_unsampled && link->peer->is_wanted && has_had_break(e)) {
        link->continuity.is_sample = true;
        gb_own_copy_request(e, link);
    }
}

/* Returns when to look at the link again. */
static gb_time_us advance_open(gb_engine *e, gb_link *link)
{
    gb_continuity *c = &e->continuity;
    bool is_ahead = is_peer_ahead(e, link);
    if (!is_ahead && link_awaits_members(link)) {
        return GB_NO_TIME;
    }
    if (c->timeline != TIMELINE_FORKED) {
        /* If an older link vouches for a peer that is ahead, the revert was an earlier break. */
        bool is_new_break = is_ahead && !has_had_break(e);
        if (is_new_break || !is_vouched_for(e, link)) {
            gb_time_us until = is_new_break ? 0 : voucher_due_at(e, link);
            if (e->now < until) {
                return until;
            }
            note_break(e);
        } else if (!is_ahead) {
            accept_vouched(e, link);
            return GB_NO_TIME;
        }
    }
    if (is_ahead && c->timeline != TIMELINE_FORKED) {
        c->timeline = TIMELINE_FORKED;
        c->is_dirty = true;
    }
    gb_own_copy_request(e, link);
    ask_for_ids(e, link);
    return GB_NO_TIME;
}

static gb_time_us advance_comparing(gb_engine *e, gb_link *link)
{
    if (e->now < link->continuity.until) {
        return link->continuity.until;
    }
    /* Without evidence the next link asks again. With it, the new generation must not wait. */
    if (e->continuity.timeline == TIMELINE_FORKED) {
        link->continuity.compared_lanes = 0;
        link->continuity.check = CHECK_COMPARED;
    } else {
        link_doom(link, GB_CLOSE_TIMED_OUT);
    }
    return GB_NO_TIME;
}

/* ---- The timeline ---------------------------------------------------------------------------- */

/* The new generation replaces the user lane everywhere, so it first takes the other timeline's
 * values from some peer. */
static gb_time_us advance_fork(gb_engine *e)
{
    const gb_continuity *c = &e->continuity;
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link_is_member(link) &&
            (link->continuity.compared_lanes & GB_LANE_BIT(GB_LANE_USER)) != 0) {
            return GB_NO_TIME;
        }
    }
    if (c->adopt_until > c->finished_at_version && e->now < c->adopt_by) {
        return c->adopt_by;
    }
    engine_want_generation(e, e->self->generation + 1);
    return GB_NO_TIME;
}

/* Any new generation may follow a revert: the other timeline may have restarted. */
static void follow_generation(gb_engine *e)
{
    gb_continuity *c = &e->continuity;
    *c = (gb_continuity){.timeline = TIMELINE_RECOVERING,
                         .generation = e->self->generation,
                         .has_open_checks = true,
                         .has_forked = c->has_forked || c->timeline == TIMELINE_FORKED,
                         .has_unconfirmed_ids = c->has_unconfirmed_ids,
                         .is_store_outdated = c->is_store_outdated,
                         .edition = c->edition + 1};
    gb_reissue_begin(e, GB_REISSUE_ALL);
    engine_look_at_calls(e);
}

static void end_recovery(gb_engine *e)
{
    if (e->continuity.has_forked && (e->own.kept != NULL || gb_reissue_above_floors(e) != GB_OK)) {
        return; /* the next flush tries again */
    }
    e->continuity.has_forked = false;
    e->continuity.timeline = TIMELINE_STEADY;
    e->continuity.edition++;
    engine_look_at_calls(e);
}

static gb_time_us check_links(gb_engine *e)
{
    gb_continuity *c = &e->continuity;
    gb_time_us due_at = GB_NO_TIME;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link_is_member(link) && link->continuity.check == CHECK_OPEN) {
            due_at = earlier(due_at, advance_open(e, link));
        }
        if (link_is_member(link) && link->continuity.check == CHECK_COMPARING) {
            due_at = earlier(due_at, advance_comparing(e, link));
        }
        if (link->continuity.is_inconclusive && !link->continuity.is_sample) {
            link->continuity.is_inconclusive = false;
            assume_revert(e);
        }
    }
    if (c->timeline == TIMELINE_FORKED) {
        due_at = earlier(due_at, advance_fork(e));
    }
    return due_at;
}

/* Sums up the links. */
static void take_stock(gb_engine *e)
{
    gb_continuity *c = &e->continuity;
    bool has_open_checks = false;
    bool is_in_doubt = c->timeline == TIMELINE_FORKED;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link_is_member(link) && !is_checked(link)) {
            has_open_checks = true;
            is_in_doubt = is_in_doubt || link->continuity.check == CHECK_COMPARING ||
                          !is_vouched_for(e, link);
        }
    }
    if (c->timeline == TIMELINE_RECOVERING && !has_open_checks && find_witness(e, NULL) != NULL &&
        !gb_sync_is_arriving(e, GB_LANE_SYSTEM)) {
        end_recovery(e);
    }
    if (c->is_in_doubt && !is_in_doubt) {
        engine_look_at_calls(e);
    }
    c->is_in_doubt = is_in_doubt;
    c->has_open_checks = has_open_checks || c->timeline != TIMELINE_STEADY || c->is_reissuing;
}

gb_time_us gb_continuity_work(gb_engine *e)
{
    gb_continuity *c = &e->continuity;
    if (c->generation != e->self->generation) {
        follow_generation(e);
    }
    c->is_dirty = false;
    if (!c->has_open_checks) {
        return GB_NO_TIME;
    }
    gb_time_us due_at = e->is_leaving ? GB_NO_TIME : check_links(e);
    if (c->is_reissuing && gb_reissue_unconfirmed(e) != GB_OK) {
        due_at = earlier(due_at, e->now + ENGINE_RETRY);
    }
    take_stock(e);
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_own_copy_release(e, link_of(node));
    }
    return due_at;
}

void gb_continuity_check(const gb_engine *e)
{
    const gb_continuity *c = &e->continuity;
    bool is_current = c->generation == e->self->generation;
    for (gb_lane lane = 0; is_current && lane < GB_LANE_COUNT; lane++) {
        GB_ASSERT(c->before_break[lane] <= c->confirmed[lane]);
        GB_ASSERT(c->confirmed[lane] <= gb_map_version(e->self, lane));
    }
    GB_ASSERT(c->has_open_checks || (c->timeline == TIMELINE_STEADY && !c->is_in_doubt));
    GB_ASSERT(!c->is_reissuing || c->has_unconfirmed_ids);
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        const gb_link_continuity *own = &link->continuity;
        GB_ASSERT((own->check == CHECK_COMPARING) == (own->compared_lanes != 0));
        GB_ASSERT((own->held_pulls & ~own->held_lanes) == 0);
        /* Otherwise nothing would finish the check, or send the held lanes. */
        GB_ASSERT(!link_is_member(link) || c->has_open_checks ||
                  (is_checked(link) && own->held_lanes == 0));
    }
}
