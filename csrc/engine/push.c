/* SPDX-License-Identifier: Apache-2.0 */
/* push.c: eager push along a spanning tree per origin, repaired by I-HAVE, GRAFT and PRUNE.
 *
 * After Leitão, Pereira, Rodrigues, "Epidemic Broadcast Trees" (2007), with two changes: trees are
 * per origin, and what is pushed is state (a contiguous range of a lane), so that a lost message
 * needs no retransmission: the next one says where it begins, and a gap is asked about. */
#include "engine/internal.h"

#include "platform/planted.h"

#include <string.h>

/* In gb_know.told_soon, beside the bits of lanes. */
#define TOLD_PRUNE GB_LANE_BIT(GB_LANE_COUNT)
/* So many versions that a peer lacks are weighed with each change. */
#define WEIGHED_LAG_MAX 256

/* System facts are never pushed: they are not worth a message each. */
static bool lane_is_pushed(const gb_engine *e, gb_lane lane)
{
    /* Who is accused must hear of it in time to refute, however slowly data may spread. */
    bool is_for_rounds = (engine_is_paper(e) || e->settings.is_push_disabled) && lane_is_data(lane);
    return lane != GB_LANE_SYSTEM && !is_for_rounds;
}

static bool i_have_push(gb_engine *e, gb_link *link, uint32_t slot)
{
    if (link->i_have_count == link->i_have_capacity) {
        uint32_t capacity = link->i_have_capacity == 0 ? 16 : link->i_have_capacity * 2;
        uint32_t *slots =
            gb_realloc_array(e->allocator, link->i_have_slots, capacity, sizeof *slots);
        if (slots == NULL) {
            return false;
        }
        link->i_have_slots = slots;
        link->i_have_capacity = capacity;
    }
    if (link->i_have_count == 0) {
        /* Both ends hear the same news: of two, the lesser name tells, and the other has nothing to
         * say then. */
        bool is_second =
            link->peer != NULL && gb_slice_compare(engine_name(e), peer_name(e, link->peer)) > 0;
        link->i_have_at = e->now + (is_second ? 3 : 2) * ENGINE_I_HAVE_DELAY / 2;
        e->i_have_at = earlier(e->i_have_at, link->i_have_at);
        e->next_due = earlier(e->next_due, e->i_have_at); /* a flush may be what tells it */
    }
    link->i_have_slots[link->i_have_count] = slot;
    link->i_have_count++;
    return true;
}

void push_tell_soon(gb_engine *e, gb_link *link, uint32_t slot, uint8_t what)
{
    gb_know *know = know_at(e, link, slot);
    if (know == NULL) {
        return;
    }
    if (know->told_soon == 0 && !i_have_push(e, link, slot)) {
        link_doom(link, GB_CLOSE_BY_US);
        return;
    }
    know->told_soon |= what;
}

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
    return (lane == GB_LANE_USER && is_told_soon && before - known > WEIGHED_LAG_MAX) ||
           gb_map_bytes_after(p, lane, known) > GB_CHUNK_SIZE / 2;
}

static void push_on_link(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane,
                         uint64_t before)
{
    uint64_t known;
    bool is_known = know_version(link, p, lane, &known);
    if (is_known && known >= gb_map_version(p, lane)) {
        return;
    }
    bool is_newcomer = lane == GB_LANE_MEMBERSHIP && before == 0; /* whom all wait for */
    if (!is_known || (know_is_lazy(link, p->slot) && !is_newcomer) ||
        (known < gb_map_floor(p, lane) && known > 0) || lacks_much(link, p, lane, known, before)) {
        push_tell_soon(e, link, p->slot, GB_LANE_BIT(lane));
        return;
    }
    (void)feed_enqueue(e, link, p, lane, false, 0);
}

/* A lane that was at version `before`, to all but where its news came from. */
static void push_changed(gb_engine *e, const gb_participant *p, gb_lane lane, uint64_t before,
                         const gb_link *source)
{
    if (!lane_is_pushed(e, lane)) {
        return;
    }
    GB_LIST_EACH(node, &e->links)
    {
        gb_link *link = link_of(node);
        if (link != source && link_is_member(link)) {
            push_on_link(e, link, p, lane, before);
        }
    }
}

void push_own(gb_engine *e, gb_lane lane)
{
    uint64_t version = gb_map_version(e->self, lane);
    push_changed(e, e->self, lane, version > 0 ? version - 1 : 0, NULL);
}

/* ---- DELTAS
 * --------------------------------------------------------------------------------------- */

static void raise_known(gb_engine *e, gb_link *link, uint32_t slot, gb_lane lane, uint64_t version)
{
    gb_know *know = know_at(e, link, slot);
    if (know == NULL) {
        return;
    }
    uint8_t bit = GB_LANE_BIT(lane);
    if ((know->known & bit) == 0 || know_stated(know, lane) < version) {
        (void)know_state(e, link, know, lane, version);
    }
}

/* Once a second at most: what was under way meanwhile is no reason to say it again. */
static bool prune_is_due(const gb_engine *e, gb_know *know)
{
    uint8_t second = (uint8_t)(e->now / ENGINE_S % UINT8_MAX + 1);
    bool is_due = know->pruned_in != second;
    know->pruned_in = second;
    return is_due;
}

/* Another round of pushes has been asked for: a duplicate is a reason again. */
static void allow_prune(gb_link *link, uint32_t slot)
{
    gb_know *know = know_find(link, slot);
    if (know != NULL) {
        know->pruned_in = 0;
    }
}

/* The clock of gb_peer.news_ms, which begins anew each minute. */
static uint16_t short_ms(const gb_engine *e)
{
    return (uint16_t)(e->now / ENGINE_MS);
}

/* Nobody is nearer than the owner itself, unless its path is a slow one. */
static bool is_near_owner(const gb_engine *e, const gb_link *link, const gb_peer *peer)
{
    return link->peer == peer && (uint16_t)(short_ms(e) - peer->news_ms) <= ENGINE_OWNER_LATE_MS;
}

static void on_duplicate(gb_engine *e, gb_link *link, const gb_participant *p,
                         const gb_deltas *deltas)
{
    e->stats.deltas_duplicate++;
    if ((deltas->flags & GB_DELTAS_PULLED) != 0 || deltas->to == deltas->from ||
        deltas->lane == GB_LANE_SYSTEM) {
        return;
    }
    uint32_t slot = p->slot;
    if (!p->is_self) {
        gb_peer *peer = peer_at(e, slot);
        gb_link *parent = peer == NULL ? NULL : link_find(e, peer->parent_link);
        bool is_parent = parent == NULL || parent == link || !link_is_member(parent);
        if (is_parent || is_near_owner(e, link, peer)) {
            /* An exchange was faster, which is no way that the next news will come. */
            if (peer != NULL) {
                peer->parent_link = link->id;
                link->is_parent = true;
            }
            if (is_parent) {
                return;
            }
            link = parent;
        }
        know_set_lazy(e, link, slot, true);
    }
    /* That we are lazy already says nothing of the other end: each begins as it sees the rings.
     * With the next I-HAVE, so that it holds up no news that is on its way. */
    gb_know *know = know_at(e, link, slot);
    if (know != NULL && prune_is_due(e, know)) {
        push_tell_soon(e, link, slot, TOLD_PRUNE);
    }
}

static void on_gap(gb_engine *e, gb_link *link, gb_peer *peer, gb_lane lane)
{
    e->stats.gaps++;
    const gb_pull_state *pull = pull_state(peer, lane);
    if (pull->link != 0) {
        peer->pulls[lane].gap_link = link->id;
        return;
    }
    if (e->now < pull->refused_until) {
        return;
    }
    gb_know *know = know_at(e, link, peer->slot);
    gb_know_wide *wide = know == NULL ? NULL : know_widen(e, link, know);
    if (wide == NULL) {
        return;
    }
    if (wide->gap_asked != 0 && e->now < wide->gap_asked + ENGINE_GAP_PAUSE) {
        /* The answer may be on its way, or this may be another gap: whoever is still behind then
         * asks. */
        push_graft_later(e, link, peer);
        return;
    }
    wide->gap_asked = e->now;
    push_send_graft(e, link, &(uint32_t){peer->slot}, 1);
}

static void on_refused(gb_engine *e, gb_peer *peer, gb_lane lane, gb_err err)
{
    if (e->now >= pull_state(peer, lane)->refused_until) {
        gb_pull_state *pull = pull_state_at(e, peer, lane);
        if (pull != NULL) { /* without memory it comes, and is told, again */
            pull->refused_until = e->now + ENGINE_REFUSED_PAUSE;
        }
        gb_event event = event_make(e, GB_EVENT_LIMIT);
        event.code = err;
        event.name = peer_name(e, peer);
        event.text = gb_slice_from_str(gb_strerror(err));
        effect_notify(e, &event);
    }
    pull_finished(e, peer, lane);
}

/* A reset that nobody asked for is taken like a pull from that link, so that no second one starts;
 * but for one that brings nothing, whose sender may stop in the middle once it knows. */
static bool takes_reset(gb_engine *e, gb_link *link, gb_peer *peer, const gb_deltas *deltas)
{
    uint64_t asked = pull_state(peer, (gb_lane)deltas->lane)->link;
    if ((deltas->flags & GB_DELTAS_RESET) == 0 || asked == link->id ||
        deltas->version <= gb_map_version(peer_participant(e, peer), (gb_lane)deltas->lane)) {
        return true;
    }
    if (asked != 0) {
        return false;
    }
    gb_pull_state *pull = pull_state_at(e, peer, (gb_lane)deltas->lane);
    if (pull == NULL) {
        link_doom(link, GB_CLOSE_BY_US);
        return false;
    }
    pull->link = link->id;
    pull->is_unasked = true;
    link->pull_count++;
    link->pull_at = e->now;
    e->stall_at = earlier(e->stall_at, e->now + e->settings.pull_stall_us);
    return true;
}

static void on_own_lane(gb_engine *e, gb_link *link, const gb_participant *p,
                        const gb_deltas *deltas)
{
    if (deltas->to > gb_map_version(p, (gb_lane)deltas->lane)) {
        /* A restored snapshot: the cluster knows later versions of this very generation. */
        engine_want_generation(e, e->self->generation + 1);
        return;
    }
    raise_known(e, link, p->slot, (gb_lane)deltas->lane, deltas->to);
    on_duplicate(e, link, p, deltas);
}

static void after_apply(gb_engine *e, gb_link *link, gb_peer *peer, gb_participant *p,
                        const gb_deltas *deltas, const gb_apply_result *result)
{
    gb_lane lane = (gb_lane)deltas->lane;
    e->stats.deltas_applied += result->record_count;
    if ((deltas->flags & GB_DELTAS_RESET) != 0) {
        e->stats.resets_received++;
    }
    if (result->is_staging && result->version_after == result->version_before) {
        return;
    }
    raise_known(e, link, p->slot, lane, deltas->to);
    if ((deltas->flags & GB_DELTAS_PULLED) == 0) {
        peer->parent_link = link->id;
        peer->news_ms = short_ms(e);
        link->is_parent = true;
    }
    push_changed(e, p, lane, result->version_before, link);
    const gb_pull_state *pull = pull_state(peer, lane);
    uint64_t staged_version;
    uint64_t staged_floor;
    if (pull->link != 0 && pull->is_unasked &&
        !gb_map_staged(p, lane, &staged_version, &staged_floor)) {
        pull_finished(e, peer, lane); /* the reset is done, or was overtaken */
    }
}

void push_deltas(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_deltas deltas;
    gb_err err = gb_deltas_decode(frame->payload, &deltas);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed DELTAS");
        return;
    }
    e->stats.deltas_received += deltas.entries.left;
    link->delta_at = e->now;
    if ((deltas.flags & GB_DELTAS_PULLED) != 0) {
        e->stats.bulk_bytes_received += frame->payload.len + GB_FRAME_HEADER_SIZE;
    }
    gb_participant *p = know_participant(e, link, deltas.index);
    gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    if (peer == NULL) {
        e->stats.frames_ignored++;
        return;
    }
    gb_lane lane = (gb_lane)deltas.lane;
    if (p->is_self) {
        on_own_lane(e, link, p, &deltas);
        return;
    }
    if (!takes_reset(e, link, peer, &deltas)) {
        return;
    }
    if (deltas.to > gb_map_version(p, lane)) {
        know_before_change(e, p);
    }
    gb_apply_result result = {0};
    err = gb_map_apply(e->map, p, &deltas, e->now, &result);
    bool is_end = (deltas.flags & GB_DELTAS_END) != 0;
    switch (err) {
    case GB_OK:
        if (pull_state(peer, lane)->link == link->id) {
            link->pull_at = e->now; /* by nothing less is the next source put off */
        }
        after_apply(e, link, peer, p, &deltas, &result);
        break;
    case GB_EDUPLICATE:
        raise_known(e, link, p->slot, lane, deltas.to);
        on_duplicate(e, link, p, &deltas);
        break;
    case GB_EGAP:
        raise_known(e, link, p->slot, lane, deltas.to);
        on_gap(e, link, peer, lane);
        break;
    case GB_EKEYS:
    case GB_EKEY_SIZE:
    case GB_EVALUE_SIZE:
        on_refused(e, peer, lane, err);
        return;
    default:
        link_fail(e, link, err,
                  gb_strerror(err)); /* GB_ENOMEM, or an entry that no owner may have */
        return;
    }
    if (is_end && pull_state(peer, lane)->link == link->id &&
        (deltas.flags & (GB_DELTAS_PULLED | GB_DELTAS_RESET)) != 0) {
        pull_finished(e, peer, lane);
    }
}

/* ---- PRUNE, I-HAVE, GRAFT
 * ---------------------------------------------------------------------------- */

void push_prune(gb_engine *e, gb_link *link, gb_list_cursor *cursor)
{
    uint32_t index;
    while (gb_prune_next(cursor, &index)) {
        gb_participant *p = know_participant(e, link, index);
        if (p != NULL) {
            know_set_lazy(e, link, p->slot, true);
        }
    }
}

void push_graft_later(gb_engine *e, const gb_link *link, gb_peer *peer)
{
    if (peer->is_graft_pending) {
        return;
    }
    if (e->graft_count == e->graft_capacity) {
        uint32_t capacity = e->graft_capacity == 0 ? 16 : e->graft_capacity * 2;
        gb_pending_graft *grafts =
            capacity > GB_PARTICIPANTS_MAX
                ? NULL
                : gb_realloc_array(e->allocator, e->grafts, capacity, sizeof *grafts);
        if (grafts == NULL) {
            return; /* the next heartbeat finds the difference */
        }
        e->grafts = grafts;
        e->graft_capacity = capacity;
    }
    e->grafts[e->graft_count] = (gb_pending_graft){.slot = peer->slot,
                                                   .generation = peer->generation,
                                                   .link = link->id,
                                                   .at = e->now + ENGINE_GRAFT_DELAY};
    e->graft_count++;
    peer->is_graft_pending = true;
}

void push_i_have(gb_engine *e, gb_link *link, gb_list_cursor *cursor)
{
    gb_lane_entry entry;
    while (gb_lane_list_next(GB_FRAME_I_HAVE, cursor, &entry)) {
        gb_participant *p = know_participant(e, link, entry.index);
        gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
        if (peer == NULL) {
            continue;
        }
        gb_lane lane = (gb_lane)entry.lane;
        if (p->is_self) {
            continue; /* our own news on their way back; a restored snapshot shows in DELTAS */
        }
        raise_known(e, link, p->slot, lane, entry.version);
        if (entry.version <= gb_map_version(p, lane)) {
            continue;
        }
        if (pull_wanted(e, link, peer, lane)) {
            push_graft_later(e, link, peer);
        } else if (pull_state(peer, lane)->link != 0) {
            /* What is asked for may end before that, and nobody says it again. */
            peer->pulls[lane].gap_link = link->id;
        }
    }
}

void push_graft(gb_engine *e, gb_link *link, gb_list_cursor *cursor)
{
    gb_digest_entry entry;
    while (gb_graft_next(cursor, &entry)) {
        gb_participant *p = know_participant(e, link, entry.index);
        gb_know *know = p == NULL ? NULL : know_at(e, link, p->slot);
        if (know == NULL) {
            continue;
        }
        know_set_lazy(e, link, p->slot, false);
        /* What an agreement implied is void for this participant: its word counts. */
        know_write_down(e, link, p);
        know->is_apart = true;
        for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
            uint8_t bit = GB_LANE_BIT(lane);
            if ((entry.lane_mask & bit) == 0) {
                continue;
            }
            if (!know_state(e, link, know, (gb_lane)lane, entry.version[lane])) {
                return;
            }
            know->resetting &= (uint8_t)~bit;
            if (entry.version[lane] < gb_map_version(p, (gb_lane)lane) &&
                lane_is_pushed(e, (gb_lane)lane)) {
                (void)feed_enqueue(e, link, p, (gb_lane)lane, false, 0);
            }
        }
    }
}

static uint32_t fill_graft_entries(gb_engine *e, const uint32_t *slots, uint32_t count,
                                   gb_digest_entry *entries)
{
    uint32_t filled = 0;
    for (uint32_t i = 0; i < count; i++) {
        const gb_participant *p = gb_map_at(e->map, slots[i]);
        if (p == NULL) {
            continue;
        }
        gb_digest_entry *entry = &entries[filled];
        entry->index = slots[i];
        entry->lane_mask = 0;
        const gb_peer *peer = peer_at(e, slots[i]);
        for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
            entry->version[lane] = 0;
            /* A lane that is being pulled is fed by its source. */
            if (lane != GB_LANE_SYSTEM && peer != NULL &&
                pull_state(peer, (gb_lane)lane)->link == 0) {
                entry->lane_mask |= GB_LANE_BIT(lane);
                entry->version[lane] = gb_map_version(p, (gb_lane)lane);
            }
        }
        filled++;
    }
    return filled;
}

void push_send_graft(gb_engine *e, gb_link *link, const uint32_t *slots, uint32_t count)
{
    if (GB_PLANTED(GB_PLANTED_PRUNE_WITHOUT_GRAFT)) {
        return;
    }
    gb_digest_entry entries[ENGINE_LIST_ENTRIES];
    if (!know_define(e, link, slots, count)) {
        return;
    }
    for (uint32_t at = 0; at < count; at += ENGINE_LIST_ENTRIES) {
        uint32_t part = count - at < ENGINE_LIST_ENTRIES ? count - at : ENGINE_LIST_ENTRIES;
        uint32_t filled = fill_graft_entries(e, slots + at, part, entries);
        if (filled == 0) {
            continue;
        }
        if (!link_encoded(e, link, gb_graft_encode(&link->out, entries, filled))) {
            return;
        }
        e->stats.grafts_sent++;
        for (uint32_t i = 0; i < filled; i++) {
            know_set_lazy(e, link, entries[i].index, false);
            allow_prune(link, entries[i].index);
        }
    }
}

/* Who may go on to feed us with a participant's news. The owner itself, or one of those who do
 * without ours: they have them from elsewhere. Whom we feed has nothing to give. */
static gb_link *next_parent(gb_engine *e, const gb_link *lost, const gb_peer *peer)
{
    gb_link *found = NULL;
    uint32_t lazy_count = 0;
    GB_LIST_EACH(node, &e->links)
    {
        gb_link *link = link_of(node);
        if (link == lost || link->id == peer->parent_link || !link_is_member(link)) {
            continue;
        }
        if (link->peer == peer) {
            return link;
        }
        bool is_lazy = know_is_lazy(link, peer->slot);
        lazy_count += is_lazy ? 1 : 0;
        if (found == NULL || (is_lazy && gb_rng_below(&e->rng, lazy_count) == 0)) {
            found = link;
        }
    }
    return found;
}

/* Asks another link for the news of each of `count` participants in `scratch`. Returns for how many
 * there was one: those are left there. */
static uint32_t find_parents(gb_engine *e, const gb_link *lost, uint32_t count)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++) {
        gb_peer *peer = e->peers[e->scratch[i]];
        gb_link *next = next_parent(e, lost, peer);
        if (next != NULL) {
            next->is_parent = true;
            peer->parent_link = next->id;
            e->scratch[found] = e->scratch[i];
            found++;
        }
    }
    GB_LIST_EACH(node, &e->links)
    {
        gb_link *link = link_of(node);
        uint32_t slots[ENGINE_LIST_ENTRIES];
        uint32_t asked = 0;
        for (uint32_t i = 0; i < found && link != lost; i++) {
            if (e->peers[e->scratch[i]]->parent_link == link->id) {
                slots[asked] = e->scratch[i];
                asked++;
            }
            if (asked == ENGINE_LIST_ENTRIES || (asked > 0 && i + 1 == found)) {
                push_send_graft(e, link, slots, asked);
                asked = 0;
            }
        }
    }
    return found;
}

/* The same of all others. */
static void ask_all(gb_engine *e, const gb_link *lost, const uint32_t *slots, uint32_t count)
{
    GB_LIST_EACH(node, &e->links)
    {
        gb_link *link = link_of(node);
        if (count > 0 && link != lost && link_is_member(link)) {
            push_send_graft(e, link, slots, count);
        }
    }
}

void push_link_lost(gb_engine *e, const gb_link *lost)
{
    /* From the front of `scratch` on: whose news come often; from its end on: the others. */
    uint32_t flowing = 0;
    uint32_t quiet = 0;
    for (uint32_t slot = 0; lost->is_parent && slot < e->peer_count; slot++) {
        gb_peer *peer = e->peers[slot];
        if (peer == NULL || peer->parent_link != lost->id) {
            continue;
        }
        peer->parent_link = 0;
        if ((uint16_t)(short_ms(e) - peer->news_ms) < ENGINE_FLOWING_MS) {
            e->scratch[flowing] = slot;
            flowing++;
        } else {
            quiet++;
            e->scratch[e->scratch_capacity - quiet] = slot;
        }
    }
    if (e->is_stopped) {
        return;
    }
    /* Whoever is itself fed by us has nothing to give, and nobody sees who that is. All are asked
     * where each moment counts, and the duplicates that follow pruned. Of who is quiet none would
     * follow, and its next change would come along all links: two are asked, and if both are fed by
     * us an I-HAVE of somebody else shows it. */
    ask_all(e, lost, e->scratch, flowing);
    memmove(e->scratch, e->scratch + e->scratch_capacity - quiet, quiet * sizeof *e->scratch);
    quiet = find_parents(e, lost, quiet);
    (void)find_parents(e, lost, quiet);
}

/* ---- What is due
 * ------------------------------------------------------------------------------------ */

/* What was gathered for a link. Names that it needs go before it, in a frame of their own. */
typedef struct told {
    gb_lane_entry news[ENGINE_LIST_ENTRIES];
    uint32_t slots[ENGINE_LIST_ENTRIES]; /* of `news` */
    uint32_t count;
    uint32_t pruned[ENGINE_LIST_ENTRIES];
    uint32_t prune_count;
} told;

static void tell(gb_engine *e, gb_link *link, told *all)
{
    if (all->prune_count > 0 && know_define(e, link, all->pruned, all->prune_count) &&
        link_encoded(e, link, gb_prune_encode(&link->out, all->pruned, all->prune_count))) {
        e->stats.prunes_sent++;
    }
    if (all->count > 0 && know_define(e, link, all->slots, all->count) &&
        link_encoded(e, link,
                     gb_lane_list_encode(&link->out, GB_FRAME_I_HAVE, all->news, all->count))) {
        e->stats.i_haves_sent++;
    }
    all->count = 0;
    all->prune_count = 0;
}

/* Did it bring somebody's news first, or was it asked for them, after the duplicate that was to be
 * its last? */
static bool feeds_us(const gb_engine *e, const gb_link *link, uint32_t slot)
{
    const gb_peer *peer = peer_at(e, slot);
    return peer != NULL && !peer_is_self(e, peer) &&
           (peer->parent_link == link->id || !know_is_lazy(link, slot));
}

static void send_told(gb_engine *e, gb_link *link)
{
    told all; /* clearing its lists would cost more than what is told, most of the time */
    all.count = 0;
    all.prune_count = 0;
    uint32_t slot_count = link->i_have_count;
    link->i_have_count = 0;
    for (uint32_t i = 0; i < slot_count && !link->is_doomed; i++) {
        uint32_t slot = link->i_have_slots[i];
        gb_know *know = know_find(link, slot);
        uint8_t what = know == NULL ? 0 : know->told_soon;
        const gb_participant *p = gb_map_at(e->map, slot);
        if (what == 0 || p == NULL) {
            continue; /* its life is over */
        }
        know->told_soon = 0;
        if ((what & TOLD_PRUNE) != 0 && !feeds_us(e, link, slot)) {
            all.pruned[all.prune_count] = slot;
            all.prune_count++;
        }
        for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
            uint64_t version = gb_map_version(p, (gb_lane)lane);
            uint64_t known;
            if ((what & GB_LANE_BIT(lane)) == 0 ||
                (know_version(link, p, (gb_lane)lane, &known) && known >= version)) {
                continue; /* it told of it first */
            }
            all.news[all.count] = (gb_lane_entry){.index = slot, .lane = lane, .version = version};
            all.slots[all.count] = slot;
            all.count++;
        }
        if (all.count > ENGINE_LIST_ENTRIES - GB_LANE_COUNT ||
            all.prune_count == ENGINE_LIST_ENTRIES) {
            tell(e, link, &all);
        }
    }
    tell(e, link, &all);
}

/* Does the link's peer know more of it than we do, and nobody is asked? */
static bool is_behind(const gb_engine *e, const gb_link *link, const gb_peer *peer)
{
    const gb_participant *p = peer_participant(e, peer);
    for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
        uint64_t known;
        if (pull_state(peer, (gb_lane)lane)->link == 0 &&
            know_version(link, p, (gb_lane)lane, &known) &&
            known > gb_map_version(p, (gb_lane)lane)) {
            return true;
        }
    }
    return false;
}

/* The one who told of it, or where that link has gone, another one who knows. */
static gb_link *graft_source(const gb_engine *e, const gb_pending_graft *graft, const gb_peer *peer)
{
    gb_link *link = link_find(e, graft->link);
    if (link != NULL && link_is_member(link)) {
        return is_behind(e, link, peer) ? link : NULL;
    }
    GB_LIST_EACH(node, &e->links)
    {
        link = link_of(node);
        if (link_is_member(link) && is_behind(e, link, peer)) {
            return link;
        }
    }
    return NULL;
}

/* The eager copy takes some hops, and each a turn of the node there. Where our own turns come late
 * theirs do as well, as a rule: asked for too soon everything comes twice, which makes them later.
 */
static bool graft_is_too_soon(const gb_engine *e, gb_pending_graft *graft)
{
    uint64_t late = e->now - graft->at;
    if (graft->was_late || late < ENGINE_GRAFT_DELAY) {
        return false;
    }
    graft->was_late = true;
    graft->at = e->now + (late < ENGINE_GRAFT_LATE_MAX / 8 ? 8 * late : ENGINE_GRAFT_LATE_MAX);
    return true;
}

static gb_time_us grafts_due(gb_engine *e)
{
    gb_time_us next = GB_NO_TIME;
    uint32_t kept = 0;
    gb_link *asked = NULL; /* what one I-HAVE told of is asked for in one GRAFT */
    uint32_t slots[ENGINE_LIST_ENTRIES];
    uint32_t count = 0;
    for (uint32_t i = 0; i < e->graft_count; i++) {
        gb_pending_graft graft = e->grafts[i];
        if (graft.at > e->now || graft_is_too_soon(e, &graft)) {
            next = graft.at < next ? graft.at : next;
            e->grafts[kept] = graft;
            kept++;
            continue;
        }
        gb_peer *peer = peer_at(e, graft.slot);
        if (peer == NULL) {
            continue;
        }
        peer->is_graft_pending = false;
        gb_link *link = peer->generation == graft.generation ? graft_source(e, &graft, peer) : NULL;
        if (link == NULL) {
            continue;
        }
        if (count > 0 && (link != asked || count == ENGINE_LIST_ENTRIES)) {
            push_send_graft(e, asked, slots, count);
            count = 0;
        }
        asked = link;
        slots[count] = graft.slot;
        count++;
    }
    if (count > 0) {
        push_send_graft(e, asked, slots, count);
    }
    e->graft_count = kept;
    return next;
}

gb_time_us push_due(gb_engine *e)
{
    gb_time_us next = e->graft_count == 0 ? GB_NO_TIME : grafts_due(e);
    if (e->now < e->i_have_at) {
        return earlier(next, e->i_have_at);
    }
    e->i_have_at = GB_NO_TIME;
    GB_LIST_EACH(node, &e->links)
    {
        gb_link *link = link_of(node);
        if (link->i_have_count == 0 || !link_is_member(link)) {
            continue;
        }
        if (link->i_have_at <= e->now) {
            send_told(e, link);
        } else {
            e->i_have_at = earlier(e->i_have_at, link->i_have_at);
        }
    }
    return earlier(next, e->i_have_at);
}
