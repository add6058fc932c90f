/* SPDX-License-Identifier: Apache-2.0 */
/* peers.c: members beside their deltas: records, status, accusations, life and departure. */
#include "engine/internal.h"

#include "platform/planted.h"
#include "platform/utf8.h"

#include <string.h>

gb_slice peer_name(const gb_engine *e, const gb_peer *peer)
{
    const gb_participant *p = gb_map_at(e->map, peer->slot);
    GB_ASSERT(p != NULL);
    return gb_participant_name(p);
}

bool peer_is_self(const gb_engine *e, const gb_peer *peer)
{
    return e->self != NULL && peer->slot == e->self->slot;
}

bool peer_is_live(const gb_peer *peer)
{
    return peer->status == GB_STATUS_ALIVE || peer->status == GB_STATUS_SUSPECT;
}

void peer_free(gb_engine *e, gb_peer *peer)
{
    gb_list_remove(&peer->accuser_node);
    gb_free(e->allocator, peer->addresses);
    gb_free(e->allocator, peer->pulls);
    gb_free(e->allocator, peer);
}

/* ---- Telling the host
 * ---------------------------------------------------------------------------- */

void peer_fill_member(const gb_engine *e, const gb_peer *peer, gb_member *out)
{
    memset(out, 0, sizeof *out);
    out->name = peer_name(e, peer);
    out->generation = peer->generation;
    out->incarnation = peer->incarnation;
    out->status = peer->status;
    out->accusers = peer->accuser_count;
    bool is_self = peer_is_self(e, peer);
    bool has_detector =
        is_self ? e->has_detector : (peer->record_flags & GB_NODE_RECORD_HAS_DETECTOR) != 0;
    out->flags = (has_detector ? GB_MEMBER_HAS_DETECTOR : 0) |
                 (peer->is_diallable ? GB_MEMBER_IS_DIALLABLE : 0) |
                 (is_self ? GB_MEMBER_IS_SELF : 0) | (peer->link != NULL ? GB_MEMBER_IS_LINKED : 0);
    gb_node_record memory;
    const gb_address *addresses = e->addresses;
    uint8_t count = is_self ? e->address_count : peer_addresses(e, peer, &memory, &addresses);
    if (count > 0) {
        out->host = addresses[0].host;
        out->port = addresses[0].port;
    }
}

void peer_notify(gb_engine *e, gb_peer *peer, uint8_t change)
{
    gb_member member;
    peer_fill_member(e, peer, &member);
    gb_event event = event_make(e, GB_EVENT_MEMBER);
    event.name = member.name;
    event.generation = member.generation;
    event.incarnation = member.incarnation;
    event.status = member.status;
    event.flags = member.flags;
    event.change = change;
    event.host = member.host;
    event.port = member.port;
    effect_notify(e, &event);
}

void peer_proved_diallable(gb_engine *e, gb_peer *peer)
{
    if (peer->is_diallable) {
        return;
    }
    peer->is_diallable = true;
    if (peer->is_announced) {
        peer_notify(e, peer, GB_CHANGE_UPDATED);
    }
}

/* Not at once: what is over by now is seen to in the next turn. */
static void plan_forgetting(gb_engine *e, const gb_peer *peer)
{
    uint64_t age = e->now - peer->departed_at;
    uint64_t most = e->settings.departed_retention_us;
    gb_time_us at = e->now + (age < most ? most - age : ENGINE_MS);
    e->departed_check_at = at < e->departed_check_at ? at : e->departed_check_at;
}

void peer_put_status(gb_engine *e, gb_peer *peer, uint8_t status)
{
    e->member_counts[peer->status] -= peer->is_announced;
    peer->status = status & 7u;
    e->member_counts[peer->status] += peer->is_announced;
}

void peer_set_status(gb_engine *e, gb_peer *peer, uint8_t status)
{
    if (peer->status == status) {
        return;
    }
    bool was_live = peer_is_live(peer);
    peer_put_status(e, peer, status);
    bool is_live = peer_is_live(peer);
    e->departed_count += (was_live ? 1u : 0u) - (is_live ? 1u : 0u);
    if (was_live && !is_live) {
        join_somebody_departed(e);
    }
    gb_participant *p = peer_participant(e, peer);
    GB_ASSERT(p != NULL);
    if (was_live != is_live) {
        if (is_live) {
            peer->departed_at = GB_NO_TIME;
        } else if (peer->departed_at == GB_NO_TIME) {
            peer->departed_at = e->now;
        }
        gb_map_set_departed(e->map, p, !is_live);
        if (!is_live) {
            plan_forgetting(e, peer);
        }
        if (peer->is_announced && is_live) {
            ring_joined(e, peer);
        } else if (peer->is_announced) {
            ring_left(e, peer);
        }
    }
    if (peer->is_announced) {
        peer_notify(e, peer, GB_CHANGE_STATUS);
    }
}

/* When others' verdict counts. Where packets are lost a refutation comes late, and so does what
 * tells that the accused runs: two heartbeats on a link to it, or the answer to one of some dials.
 */
static gb_time_us verdict_due(const gb_engine *e, const gb_peer *peer)
{
    const gb_verdict *verdict = &e->verdicts[peer->slot];
    gb_time_us at = verdict->since + ENGINE_VERDICT_AGE;
    if (peer->link != NULL) {
        gb_time_us silent_at = peer->link->heard_at + e->settings.heartbeat_interval_us * 5 / 2;
        return silent_at > at ? silent_at : at;
    }
    if (peer->dialling != NULL && peer->dialling->state == LINK_HELLO_SENT) {
        /* Its host answers, it does not. That dial may be older than the verdict. */
        gb_time_us silent_at = peer->dialling->opened_at + ENGINE_VERDICT_AGE;
        return silent_at > at ? silent_at : at;
    }
    bool is_looked_for = peer->dialling != NULL || verdict->dial_count < ENGINE_VERDICT_DIALS;
    return is_looked_for ? e->now + ENGINE_VERDICT_AGE : at;
}

void peer_was_heard(gb_engine *e, const gb_peer *peer, gb_time_us at)
{
    if (!e->has_detector && at > e->verdicts[peer->slot].since) {
        e->verdicts[peer->slot].since = at;
        e->verdicts[peer->slot].dial_count = 0;
    }
}

gb_time_us peer_dial_timeout(const gb_engine *e, const gb_link *link)
{
    gb_time_us whole = e->settings.dial_timeout_us;
    if (e->has_detector || link == NULL || link->expected_slot == UINT64_MAX) {
        return whole;
    }
    uint8_t dial_count = e->verdicts[link->expected_slot].dial_count;
    return dial_count == 0                     ? whole
           : dial_count < ENGINE_VERDICT_DIALS ? whole / (2 * (ENGINE_VERDICT_DIALS - 1))
                                               : whole / 2;
}

void peer_was_not_found(gb_engine *e, const gb_peer *peer, uint8_t cause)
{
    if (e->has_detector || e->verdicts[peer->slot].since == GB_NO_TIME) {
        return;
    }
    if (cause == GB_CLOSE_REFUSED || cause == GB_CLOSE_UNREACHABLE) {
        e->verdicts[peer->slot].dial_count = ENGINE_VERDICT_DIALS;
    }
    e->verdict_check_at = e->now + ENGINE_MS;
}

/* Without a detector of its own a node takes the word of those who have one. */
static void adopt_verdicts(gb_engine *e, gb_peer *peer)
{
    if (e->has_detector || peer->status == GB_STATUS_LEFT || peer_is_self(e, peer)) {
        return;
    }
    gb_verdict *verdict = &e->verdicts[peer->slot];
    bool is_condemned = peer->verdict_count > 0 || verdict->is_buried;
    if (!is_condemned) {
        *verdict = (gb_verdict){.since = GB_NO_TIME};
    } else if (verdict->since == GB_NO_TIME) {
        verdict->since = e->now;
        e->verdict_check_at = e->now; /* it is dialled first */
    } else if (peer->link != NULL) {
        peer_was_heard(e, peer, peer->link->heard_at);
    }
    bool is_dead = is_condemned && (peer->status == GB_STATUS_DEAD || verdict->is_proved ||
                                    e->now >= verdict_due(e, peer));
    peer_set_status(e, peer,
                    is_dead                   ? GB_STATUS_DEAD
                    : peer->accuser_count > 0 ? GB_STATUS_SUSPECT
                                              : GB_STATUS_ALIVE);
}

gb_time_us peer_believe_verdicts(gb_engine *e)
{
    gb_time_us next = GB_NO_TIME;
    for (uint32_t slot = 0; slot < e->peer_count; slot++) {
        gb_peer *peer = e->peers[slot];
        if (peer == NULL || e->verdicts[slot].since == GB_NO_TIME || !peer_is_live(peer)) {
            continue;
        }
        gb_verdict *verdict = &e->verdicts[slot];
        if (verdict->dial_count < ENGINE_VERDICT_DIALS && peer->link == NULL &&
            peer->dialling == NULL) {
            /* If it runs it hears on that link what is said of it. */
            verdict->since = verdict->dial_count == 0 ? e->now : verdict->since;
            verdict->dial_count++;
            if (!ring_dial(e, peer, PURPOSE_VISIT)) {
                verdict->dial_count = ENGINE_VERDICT_DIALS;
            }
        }
        adopt_verdicts(e, peer);
        if (peer_is_live(peer) && verdict->since != GB_NO_TIME) {
            next = earlier(next, verdict_due(e, peer));
        }
    }
    return next;
}

/* ---- Learning of lives
 * --------------------------------------------------------------------------- */

static void peer_begin_life(gb_engine *e, gb_peer *peer, uint64_t generation)
{
    pull_forget(e, peer);
    peer->accuse_count = 0;
    gb_list_remove(&peer->accuser_node);
    peer->generation = generation;
    peer->instance = 0;
    peer->incarnation = 0;
    peer->record_flags = 0;
    peer->has_record = false;
    peer->is_diallable = false;
    peer->is_link_lost = false;
    e->departed_count -= peer_is_live(peer) ? 0 : 1;
    peer_put_status(e, peer, GB_STATUS_ALIVE);
    peer->departed_at = GB_NO_TIME;
    peer->known_since = e->now;
    peer->dial_at = e->now;
    peer->dial_failures = 0;
    peer->parent_link = 0;
    peer->accuser_count = 0;
    peer->verdict_count = 0;
    peer->accused_most = 0;
    if (!e->has_detector) {
        e->verdicts[peer->slot] = (gb_verdict){.since = GB_NO_TIME};
    }
}

/* Names that records point at before their life is known here (accusations) are looked up later. */
static void recount_accusations(gb_engine *e, gb_peer *peer);
static void incarnation_grew(gb_engine *e, gb_peer *peer);

static bool is_heard_of(const gb_participant *p)
{
    for (uint8_t lane = 0; lane < GB_LANE_COUNT; lane++) {
        uint64_t version;
        uint64_t floor;
        if (gb_map_version(p, (gb_lane)lane) > 0 ||
            gb_map_staged(p, (gb_lane)lane, &version, &floor)) {
            return true;
        }
    }
    return false;
}

static gb_peer *peer_add(gb_engine *e, gb_participant *p)
{
    if (engine_reserve_slots(e, p->slot + 1) != GB_OK) {
        return NULL;
    }
    gb_peer *peer = gb_alloc_zeroed(e->allocator, sizeof *peer);
    if (peer == NULL) {
        return NULL;
    }
    peer->slot = (uint16_t)p->slot;
    e->peers[p->slot] = peer;
    know_forget_slot(e, p->slot);
    peer_begin_life(e, peer, p->generation);
    return peer;
}

/* Take it out of everything; the participant goes too. */
static void peer_remove(gb_engine *e, gb_peer *peer)
{
    gb_participant *p = peer_participant(e, peer);
    GB_ASSERT(p != NULL);
    peer_unsay_accusations(e, peer);
    pull_forget(e, peer);
    know_forget_slot(e, peer->slot);
    know_life_ends(e, p);
    e->is_ring_dirty = e->is_ring_dirty || (peer->is_announced && peer_is_live(peer));
    e->departed_count -= peer_is_live(peer) ? 0 : 1;
    e->member_counts[peer->status] -= peer->is_announced;
    e->peers[peer->slot] = NULL;
    gb_map_remove(e->map, p);
    peer_free(e, peer);
}

/* Names that were mentioned and of which nothing ever came make room. false: there are none. */
static bool forget_unheard(gb_engine *e)
{
    bool was_any = false;
    if (e->now < e->unheard_look_at) {
        return false; /* a moment ago there were none, and a frame may name thousands */
    }
    for (uint32_t slot = 0; slot < e->peer_count; slot++) {
        gb_peer *peer = e->peers[slot];
        if (peer == NULL || peer->is_announced || peer_is_self(e, peer) || peer->link != NULL ||
            peer->dialling != NULL || e->now < peer->known_since + ENGINE_UNHEARD_AGE ||
            is_heard_of(peer_participant(e, peer))) {
            continue;
        }
        peer_remove(e, peer);
        was_any = true;
    }
    e->unheard_look_at = was_any ? 0 : e->now + ENGINE_S;
    return was_any;
}

static bool forget(gb_engine *e, gb_peer *peer);

static bool may_give_way(const gb_engine *e, const gb_peer *peer)
{
    return peer != NULL && !peer_is_live(peer) && !peer_is_self(e, peer) && peer->link == NULL &&
           peer->dialling == NULL;
}

/* Those who departed longest ago make room, before their time: their graves keep them from coming
 * back. Some at a time and once a second, since all members are looked through: a frame may name
 * thousands. false: there are none, or it is too early. */
static bool forget_eldest(gb_engine *e)
{
    if (e->now < e->eldest_look_at) {
        return false;
    }
    e->eldest_look_at = e->now + ENGINE_S;
    uint64_t eldest = 0;
    uint64_t youngest = UINT64_MAX;
    for (uint32_t slot = 0; slot < e->peer_count; slot++) {
        const gb_peer *peer = e->peers[slot];
        if (may_give_way(e, peer)) {
            uint64_t age = e->now - peer->departed_at;
            eldest = age > eldest ? age : eldest;
            youngest = age < youngest ? age : youngest;
        }
    }
    uint32_t wanted = gb_map_participant_count(e->map) / ENGINE_GIVING_WAY_PART;
    uint32_t count = 0;
    for (uint64_t span = (eldest - youngest) / 8; youngest <= eldest; span *= 2) {
        for (uint32_t slot = 0; slot < e->peer_count; slot++) {
            gb_peer *peer = e->peers[slot];
            if (may_give_way(e, peer) && e->now - peer->departed_at >= eldest - span) {
                count += forget(e, peer) ? 1 : 0;
            }
        }
        if (count > wanted || span == 0 || span >= eldest - youngest) {
            break;
        }
    }
    return count > 0;
}

static gb_peer *peer_add_unknown(gb_engine *e, gb_slice name, uint64_t generation)
{
    gb_participant *p;
    gb_err err = gb_map_add(e->map, name, generation, &p);
    if (err == GB_EPARTICIPANTS && (forget_unheard(e) || forget_eldest(e))) {
        err = gb_map_add(e->map, name, generation, &p);
    }
    if (err == GB_EPARTICIPANTS && e->now >= e->limit_told_at) {
        e->limit_told_at = e->now + 60 * ENGINE_S;
        gb_event event = event_make(e, GB_EVENT_LIMIT);
        event.code = err;
        event.name = name;
        event.text = gb_slice_from_str("no room for another participant in the cluster map");
        effect_notify(e, &event);
    }
    if (err != GB_OK) {
        return NULL;
    }
    gb_peer *peer = peer_add(e, p);
    if (peer == NULL) {
        gb_map_remove(e->map, p);
        return NULL;
    }
    know_rebind(e, p);
    return peer;
}

gb_err peer_renew(gb_engine *e, gb_peer *peer, uint64_t generation)
{
    gb_participant *p = peer_participant(e, peer);
    GB_ASSERT(p != NULL && generation > p->generation);
    know_life_ends(e, p);
    peer_keep_addresses(e, peer, NULL);
    peer_unsay_accusations(e, peer);
    gb_err err = gb_map_renew(e->map, &p, generation);
    if (err != GB_OK) {
        peer_say_accusations(e, peer);
        return err;
    }
    /* The end of its link names the later life on others, which must inherit neither. */
    peer->incarnation = 0;
    peer->departed_at = GB_NO_TIME;
    if (peer->link != NULL) {
        ENGINE_EACH_LINK(e, link)
        {
            if (link->peer == peer) {
                link_bye(e, link, GB_CLOSE_REPLACED, GB_EREPLACED,
                         "a later life of this name is known");
            }
        }
    }
    if (peer->dialling != NULL) {
        peer->dialling->expected_generation = generation;
    }
    know_forget_slot(e, peer->slot);
    gb_map_set_departed(e->map, p, false);
    peer_begin_life(e, peer, generation);
    e->is_ring_dirty = true;
    recount_accusations(e, peer);
    /* What we said of its former life is taken back when others have heard of this one. */
    e->departed_check_at = earlier(e->departed_check_at, e->now + ENGINE_RETRACT_PAUSE);
    if (peer->is_announced) {
        peer_notify(e, peer, GB_CHANGE_RESTARTED);
    }
    return GB_OK;
}

bool life_is_credible(const gb_engine *e, gb_slice name, uint64_t generation, bool is_answering)
{
    const gb_participant *p = gb_map_find(e->map, name);
    const gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    uint64_t known = e->self == NULL ? 0 : e->self->generation;
    known = p != NULL && p->generation > known ? p->generation : known;
    if (generation <= known || generation > ENGINE_LIFE_MAX) {
        return generation <= known;
    }
    uint64_t leap = generation - known;
    if (is_answering) {
        return leap <= 4 * ENGINE_GENERATION_LEAP_MAX;
    }
    bool is_settled = peer == NULL || e->now >= peer->known_since + ENGINE_LEAP_PAUSE;
    return leap <= (is_settled ? ENGINE_GENERATION_LEAP_MAX : ENGINE_GENERATION_STEP_MAX);
}

gb_peer *peer_learn(gb_engine *e, gb_slice name, uint64_t generation, uint64_t incarnation,
                    bool is_answering)
{
    gb_participant *p = gb_map_find(e->map, name);
    if (p != NULL) {
        gb_peer *peer = peer_at(e, p->slot);
        if (peer == NULL) {
            return peer_add(e, p); /* self, while the engine opens */
        }
        if (generation == p->generation) {
            return peer;
        }
        if (generation < p->generation || peer_is_self(e, peer) ||
            !life_is_credible(e, name, generation, is_answering) ||
            peer_renew(e, peer, generation) != GB_OK) {
            return NULL;
        }
        return peer;
    }
    uint64_t grave_generation;
    uint64_t grave_incarnation;
    bool is_buried = gb_map_grave(e->map, name, &grave_generation, &grave_incarnation);
    bool is_newer = generation > grave_generation ||
                    (generation == grave_generation && incarnation > grave_incarnation);
    if ((is_buried && !is_answering && !is_newer) ||
        !life_is_credible(e, name, generation, is_answering)) {
        return NULL;
    }
    gb_peer *peer = peer_add_unknown(e, name, generation);
    if (peer != NULL && is_buried) {
        gb_map_open_grave(e->map, name);
    }
    if (peer != NULL) {
        recount_accusations(e, peer);
    }
    return peer;
}

static void announce(gb_engine *e, gb_peer *peer, bool is_changed)
{
    if (peer->is_announced) {
        if (is_changed) {
            peer_notify(e, peer, GB_CHANGE_UPDATED);
        }
        return;
    }
    if (e->has_detector && peer_is_live(peer) && peer->departed_at != GB_NO_TIME) {
        /* Who told of it holds it for dead: it is not made known as one that lives, to die at once.
         * If it does live it refutes. */
        peer_set_status(e, peer, GB_STATUS_DEAD);
    }
    peer->is_announced = true;
    e->member_counts[peer->status]++;
    if (!peer_is_self(e, peer) && peer_is_live(peer)) {
        ring_joined(e, peer); /* the rings go by who is announced */
    }
    peer_notify(e, peer, GB_CHANGE_JOINED);
}

void peer_hello(gb_engine *e, gb_peer *peer, const gb_hello *hello)
{
    if (hello->address_count > 0) {
        peer_take_addresses(e, peer, hello->addresses, hello->address_count);
    }
    peer->instance = hello->instance;
    if (peer_is_live(peer)) {
        peer->departed_at = GB_NO_TIME; /* whoever held it for dead is wrong */
    }
    uint8_t flags = (hello->flags & GB_HELLO_HAS_DETECTOR) != 0 ? GB_NODE_RECORD_HAS_DETECTOR : 0;
    if (!peer->has_record && flags != peer->record_flags) {
        peer->record_flags = flags;
        if (peer->is_announced) {
            e->is_ring_dirty = true;
            peer_notify(e, peer, GB_CHANGE_UPDATED);
        }
    }
    /* Who was dead and speaks again is alive to a node without detector; a detector decides itself.
     */
    if (!e->has_detector && peer->status != GB_STATUS_LEFT) {
        e->verdicts[peer->slot].is_buried = false;
        peer_set_status(e, peer, GB_STATUS_ALIVE);
    }
    /* Who is known by its greeting alone is known to nobody else: if it ended now, no judge would
     * ever share our word. It is a member when its record comes, with its first exchange. */
    if (peer->has_record) {
        announce(e, peer, false);
    }
}

/* ---- Records of the membership lane
 * --------------------------------------------------------------- */

static void on_own_record(gb_engine *e, gb_peer *peer, const gb_record *after)
{
    if (!peer->is_announced) {
        announce(e, peer, false);
    }
    (void)after;
}

static void on_node_record(gb_engine *e, gb_peer *peer, const gb_record *before,
                           const gb_record *after)
{
    gb_node_record record;
    if (after == NULL || gb_node_record_decode(gb_record_value(after), &record) != GB_OK) {
        e->stats.protocol_errors += after != NULL ? 1 : 0;
        peer_keep_addresses(e, peer, before);
        return; /* its owner's mistake; what was known of it stays */
    }
    bool is_changed = !peer->has_record || peer->record_flags != record.flags ||
                      peer->incarnation != record.incarnation;
    is_changed = peer_adopt_addresses(e, peer, before, &record) || is_changed;
    bool is_later = record.incarnation > peer->incarnation;
    bool is_other = record.incarnation != peer->incarnation;
    bool was_detector = (peer->record_flags & GB_NODE_RECORD_HAS_DETECTOR) != 0;
    peer->has_record = true;
    peer->instance = record.instance;
    peer->record_flags = record.flags;
    peer->incarnation = record.incarnation;
    if (peer->is_announced && was_detector != ((record.flags & GB_NODE_RECORD_HAS_DETECTOR) != 0)) {
        e->is_ring_dirty = true;
    }
    if (is_later) {
        know_redefine(e, peer->slot);
    }
    if (is_later) {
        incarnation_grew(e, peer);
    } else if (is_other) {
        recount_accusations(e, peer); /* a faulty owner goes back */
    }
    if ((record.flags & GB_NODE_RECORD_LEFT) != 0) {
        peer_set_status(e, peer, GB_STATUS_LEFT);
        announce(e, peer, false);
        return;
    }
    if (is_later && peer_is_live(peer)) {
        peer->departed_at = GB_NO_TIME; /* it refuted */
    }
    announce(e, peer, is_changed);
}

static bool accusation_read(const gb_record *record, gb_accusation *accusation)
{
    return record != NULL && !gb_record_is_tombstone(record) &&
           gb_accusation_decode(gb_record_value(record), accusation) == GB_OK &&
           accusation->reason != GB_ACCUSE_RETRACTED;
}

/* Is this accusation about the present life and incarnation of `peer`? */
static bool accusation_stands(const gb_peer *peer, const gb_record *record,
                              gb_accusation *accusation)
{
    return accusation_read(record, accusation) && accusation->generation == peer->generation &&
           accusation->incarnation >= peer->incarnation &&
           incarnation_is_credible(peer->incarnation, accusation->incarnation);
}

/* Somebody began or ceased to accuse it, or its life or incarnation is another. */
static void accusers_counted(gb_engine *e, gb_peer *peer, bool was_accused)
{
    if (was_accused && peer->accuser_count == 0 && peer_is_live(peer)) {
        peer->departed_at = GB_NO_TIME;
    }
    adopt_verdicts(e, peer);
}

/* What stands against somebody. */
typedef struct gb_accused {
    uint16_t accusers;
    uint16_t verdicts;
    uint64_t most; /* incarnation that one of them names */
    bool is_proved;
} gb_accused;

static void accused_by_one_more(gb_accused *accused, const gb_accusation *accusation)
{
    bool is_verdict = (accusation->flags & GB_ACCUSE_VERDICT) != 0;
    accused->accusers++;
    accused->verdicts = (uint16_t)(accused->verdicts + (is_verdict ? 1 : 0));
    accused->most =
        accusation->incarnation > accused->most ? accusation->incarnation : accused->most;
    accused->is_proved =
        accused->is_proved || (is_verdict && accusation->reason == GB_ACCUSE_CRASHED);
}

static void note_proof(gb_engine *e, const gb_peer *peer, bool is_proved)
{
    if (!e->has_detector && is_proved) {
        e->verdicts[peer->slot].is_proved = true;
    }
}

/* An accuser that has gone still counts: the accused refutes it if it lives. */
static gb_accused look_for_accusers(const gb_engine *e, const gb_peer *peer)
{
    gb_slice name = peer_name(e, peer);
    gb_slice group = gb_slice_from_str("accuse");
    gb_accused found = {0};
    GB_LIST_EACH(node, &e->accusers)
    {
        const gb_peer *accuser = GB_CONTAINER_OF(node, gb_peer, accuser_node);
        const gb_participant *p = peer_participant(e, accuser);
        if (accuser == peer) {
            continue; /* nobody accuses itself */
        }
        gb_accusation accusation;
        if (accusation_stands(peer, gb_map_get(p, GB_LANE_MEMBERSHIP, group, name), &accusation)) {
            accused_by_one_more(&found, &accusation);
        }
    }
    return found;
}

static void recount_accusations(gb_engine *e, gb_peer *peer)
{
    bool was_accused = peer->accuser_count > 0;
    gb_accused found = look_for_accusers(e, peer);
    peer->accuser_count = found.accusers;
    peer->verdict_count = found.verdicts;
    peer->accused_most = found.most;
    note_proof(e, peer, found.is_proved);
    accusers_counted(e, peer, was_accused);
}

/* It refuted, as a rule all that was said: when a large split heals, that goes for thousands, each
 * of whom thousands accuse. */
static void incarnation_grew(gb_engine *e, gb_peer *peer)
{
    if (!e->has_detector) {
        e->verdicts[peer->slot].is_buried = false;
    }
    if (peer->accuser_count > 0 && peer->accused_most >= peer->incarnation) {
        recount_accusations(e, peer);
        return;
    }
    bool was_accused = peer->accuser_count > 0;
    peer->accuser_count = 0;
    peer->verdict_count = 0;
    accusers_counted(e, peer, was_accused);
}

void peer_check_accusers(const gb_engine *e, const gb_peer *peer)
{
    gb_accused found = look_for_accusers(e, peer);
    GB_ASSERT(peer_is_self(e, peer) || found.most <= peer->accused_most);
    GB_ASSERT(peer_is_self(e, peer) || found.accusers == peer->accuser_count);
    GB_ASSERT(peer_is_self(e, peer) || found.verdicts == peer->verdict_count);
}

/* One accusation of it is another now; all others are as they were counted. */
static void count_accuser(gb_engine *e, gb_peer *peer, const gb_record *before,
                          const gb_record *after)
{
    bool was_accused = peer->accuser_count > 0;
    gb_accusation accusation;
    if (accusation_stands(peer, before, &accusation)) {
        if (peer->accuser_count == 0) {
            recount_accusations(e, peer); /* what peers say must never end this process */
            return;
        }
        peer->accuser_count--;
        if ((accusation.flags & GB_ACCUSE_VERDICT) != 0) {
            peer->verdict_count--;
        }
    }
    if (accusation_stands(peer, after, &accusation)) {
        gb_accused accused = {peer->accuser_count, peer->verdict_count, peer->accused_most, false};
        accused_by_one_more(&accused, &accusation);
        peer->accuser_count = accused.accusers;
        peer->verdict_count = accused.verdicts;
        peer->accused_most = accused.most;
        note_proof(e, peer, accused.is_proved);
    }
    accusers_counted(e, peer, was_accused);
}

static void count_accusation(gb_engine *e, gb_peer *accuser, const gb_record *before,
                             const gb_record *after)
{
    gb_accusation accusation;
    bool is_said = accusation_read(after, &accusation);
    bool was_said = accusation_read(before, &accusation);
    if (is_said && !was_said) {
        accuser->accuse_count++;
        if (accuser->accuse_count == 1) {
            gb_list_push_back(&e->accusers, &accuser->accuser_node);
        }
    } else if (was_said && !is_said && accuser->accuse_count > 0) {
        accuser->accuse_count--;
        if (accuser->accuse_count == 0) {
            gb_list_remove(&accuser->accuser_node);
        }
    }
}

/* Whom a record of its membership lane accuses; NULL: nobody known here. */
static gb_peer *accused_by(const gb_engine *e, const gb_peer *accuser, const gb_record *record)
{
    if (!gb_slice_equal(gb_record_group(record), gb_slice_from_str("accuse"))) {
        return NULL;
    }
    const gb_participant *target = gb_map_find(e->map, gb_record_key(record));
    gb_peer *peer = target == NULL ? NULL : peer_at(e, target->slot);
    return peer == NULL || peer == accuser || peer_is_self(e, peer) ? NULL : peer;
}

void peer_unsay_accusations(gb_engine *e, gb_peer *accuser)
{
    if (accuser->accuse_count == 0) {
        return;
    }
    accuser->accuse_count = 0;
    gb_list_remove(&accuser->accuser_node);
    const gb_participant *p = peer_participant(e, accuser);
    for (gb_record *r = gb_map_first(p, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        gb_peer *peer = accused_by(e, accuser, r);
        if (peer == NULL) {
            continue;
        }
        gb_accusation accusation;
        if (!e->has_detector && peer->status == GB_STATUS_DEAD &&
            accusation_stands(peer, r, &accusation) &&
            (accusation.flags & GB_ACCUSE_VERDICT) != 0) {
            e->verdicts[peer->slot].is_buried = true; /* its judge's end brings nobody back */
        }
        count_accuser(e, peer, r, NULL);
    }
}

void peer_say_accusations(gb_engine *e, gb_peer *accuser)
{
    const gb_participant *p = peer_participant(e, accuser);
    for (gb_record *r = gb_map_first(p, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        if (gb_slice_equal(gb_record_group(r), gb_slice_from_str("accuse"))) {
            count_accusation(e, accuser, NULL, r);
        }
        gb_peer *peer = accused_by(e, accuser, r);
        if (peer != NULL) {
            count_accuser(e, peer, NULL, r);
        }
    }
}

static void notify_accusation(gb_engine *e, const gb_participant *accuser, gb_slice target,
                              const gb_accusation *accusation)
{
    bool is_retraction = accusation == NULL || accusation->reason == GB_ACCUSE_RETRACTED;
    gb_event event = event_make(e, is_retraction ? GB_EVENT_RETRACTION : GB_EVENT_ACCUSATION);
    event.name = target;
    event.accuser = gb_participant_name(accuser);
    event.accuser_generation = accuser->generation;
    if (accusation != NULL) {
        event.generation = accusation->generation;
        event.incarnation = accusation->incarnation;
        event.reason = accusation->reason;
        event.flags = accusation->flags;
    }
    effect_notify(e, &event);
}

static void on_accusation(gb_engine *e, const gb_participant *accuser, const gb_record *before,
                          const gb_record *after)
{
    count_accusation(e, e->peers[accuser->slot], before, after);
    const gb_record *named = after != NULL ? after : before;
    gb_slice target_name = gb_record_key(named);
    if (gb_slice_equal(target_name, gb_participant_name(accuser))) {
        return; /* it means nothing */
    }
    gb_participant *target = gb_map_find(e->map, target_name);
    gb_peer *peer = target == NULL ? NULL : peer_at(e, target->slot);
    gb_accusation accusation;
    bool is_valid =
        after != NULL && gb_name_validate(target_name) == GB_OK &&
        gb_accusation_decode(gb_record_value(after), &accusation) == GB_OK &&
        incarnation_is_credible(peer == NULL ? 0 : peer->incarnation, accusation.incarnation);
    if (after != NULL && !is_valid) {
        e->stats.protocol_errors++; /* it stands nowhere */
    } else if (e->has_detector) {
        notify_accusation(e, accuser, target_name, is_valid ? &accusation : NULL);
    }
    if (peer == NULL) {
        return;
    }
    if (peer_is_self(e, peer)) {
        bool stands = is_valid && accusation.reason != GB_ACCUSE_RETRACTED &&
                      accusation.generation == e->self->generation &&
                      accusation.incarnation >= e->incarnation && !accuser->is_self;
        if (stands && incarnation_is_credible(e->incarnation, accusation.incarnation)) {
            if (!GB_PLANTED(GB_PLANTED_REFUTATION_LOST)) {
                self_refute(e, accusation.incarnation);
            }
            gb_event event = event_make(e, GB_EVENT_SELF_ACCUSED);
            event.accuser = gb_participant_name(accuser);
            event.incarnation = e->refute_incarnation;
            effect_notify(e, &event);
        }
        return;
    }
    count_accuser(e, peer, before, after);
}

uint64_t gb_watch_bit(gb_lane lane, gb_slice group)
{
    uint64_t hash = gb_hash_mix(gb_fnv1a(GB_FNV1A_BASIS + lane, group));
    return UINT64_C(1) << (lane == GB_LANE_CONFIG ? 0 : 1 + hash % 63);
}

void gb_engine_watch(gb_engine *e, uint64_t bits)
{
    atomic_store(&e->watched, bits);
}

static bool is_watched(gb_engine *e, gb_lane lane, const gb_record *record)
{
    /* The record was published before this, and whoever began to watch reads after that: one of the
     * two sees the other. */
    atomic_thread_fence(memory_order_seq_cst);
    uint64_t bits = atomic_load_explicit(&e->watched, memory_order_relaxed);
    return bits == UINT64_MAX ||
           (bits != 0 && (bits & gb_watch_bit(lane, gb_record_group(record))) != 0);
}

void peer_on_change(void *user, const gb_participant *participant, gb_lane lane,
                    const gb_record *before, const gb_record *after)
{
    gb_engine *e = user;
    gb_peer *peer = peer_at(e, participant->slot);
    if (lane != GB_LANE_MEMBERSHIP) {
        if (!is_watched(e, lane, after != NULL ? after : before)) {
            return;
        }
        if (e->effect_count >= GB_EVENTS_MAX) {
            e->events_lost++; /* a lane of a million keys went at one stroke: no host takes that */
            return;
        }
        gb_event event = event_make(e, GB_EVENT_DELTA);
        event.name = gb_participant_name(participant);
        event.generation = participant->generation;
        event.lane = (uint8_t)lane;
        /* The queue takes references of its own; the records themselves are never written. */
        event.record = (gb_record *)(uintptr_t)after;
        event.before = (gb_record *)(uintptr_t)before;
        effect_notify(e, &event);
        return;
    }
    if (peer == NULL) {
        return;
    }
    const gb_record *named = after != NULL ? after : before;
    gb_slice group = gb_record_group(named);
    if (gb_slice_equal(group, gb_slice_from_str("node"))) {
        if (!gb_slice_equal(gb_record_key(named), gb_slice_from_str("self"))) {
            return;
        }
        if (!participant->is_self && !peer_is_self(e, peer)) {
            on_node_record(e, peer, before, after);
        } else if (after != NULL) {
            on_own_record(e, peer, after);
        }
    } else if (gb_slice_equal(group, gb_slice_from_str("accuse"))) {
        on_accusation(e, participant, before, after);
    }
}

/* ---- Departure
 * ------------------------------------------------------------------------------------ */

static gb_err bury(gb_engine *e, gb_slice name, uint64_t generation, uint64_t incarnation)
{
    uint64_t time = GB_PLANTED(GB_PLANTED_GRAVE_FORGOTTEN)
                        ? 1
                        : 2 * e->settings.departed_retention_us + ENGINE_GRAVE_MORE;
    return gb_map_bury(e->map, name, generation, incarnation, e->now + time);
}

bool peer_is_over(gb_engine *e, const gb_index_entry *entry)
{
    if (entry->departed <= e->settings.departed_retention_us / ENGINE_MS ||
        gb_map_find(e->map, entry->name) != NULL) {
        return false;
    }
    uint64_t generation;
    uint64_t incarnation;
    if (gb_map_grave(e->map, entry->name, &generation, &incarnation) &&
        life_is_credible(e, entry->name, entry->generation, false) &&
        incarnation_is_credible(incarnation, entry->incarnation)) {
        (void)bury(e, entry->name, entry->generation, entry->incarnation);
    }
    return true;
}

static bool forget(gb_engine *e, gb_peer *peer)
{
    gb_participant *p = peer_participant(e, peer);
    GB_ASSERT(p != NULL);
    if (bury(e, gb_participant_name(p), peer->generation, peer->incarnation) != GB_OK) {
        return false; /* no memory */
    }
    if (!peer->is_announced && is_heard_of(p)) {
        /* Without its record it was no member, but its values have been told. */
        peer_set_status(e, peer, GB_STATUS_DEAD);
        announce(e, peer, false);
    }
    if (peer->is_announced) {
        peer_notify(e, peer, GB_CHANGE_FORGOTTEN);
    }
    ENGINE_EACH_LINK(e, link)
    {
        if (link->peer == peer) {
            link_close(e, link, GB_CLOSE_BY_US);
        }
    }
    if (peer->dialling != NULL) {
        link_close(e, peer->dialling, GB_CLOSE_BY_US);
    }
    peer_remove(e, peer);
    return true;
}

/* When our accusation of a life may be taken back; GB_NO_TIME: not for any time that passes. Of one
 * that is forgotten not before its grave ends: to others, who forget a little later, it would say
 * that we heard from it. */
static gb_time_us retractable_at(const gb_engine *e, const gb_record *accusation)
{
    gb_accusation said;
    if (!accusation_read(accusation, &said)) {
        return GB_NO_TIME;
    }
    gb_slice name = gb_record_key(accusation);
    const gb_participant *p = gb_map_find(e->map, name);
    if (p == NULL) {
        uint64_t generation;
        uint64_t incarnation;
        return gb_map_grave(e->map, name, &generation, &incarnation) ? GB_NO_TIME : e->now;
    }
    const gb_peer *peer = e->peers[p->slot];
    return said.generation < peer->generation ? peer->known_since + ENGINE_RETRACT_PAUSE
                                              : GB_NO_TIME;
}

bool peer_is_former(const gb_engine *e, gb_slice name)
{
    const gb_record *r = gb_map_get(e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str("accuse"), name);
    const gb_participant *p = gb_map_find(e->map, name);
    gb_accusation said;
    return p != NULL && accusation_read(r, &said) && said.generation < p->generation;
}

/* What we said of lives that are over for all. Returns when the next one is. */
static gb_time_us retract_outdated(gb_engine *e)
{
    gb_time_us next = GB_NO_TIME;
    gb_record *newer;
    for (gb_record *r = gb_map_first(e->self, GB_LANE_MEMBERSHIP); r != NULL; r = newer) {
        newer = r->newer;
        if (!gb_slice_equal(gb_record_group(r), gb_slice_from_str("accuse"))) {
            continue;
        }
        gb_time_us at = retractable_at(e, r);
        if (at > e->now) {
            next = earlier(next, at);
            continue;
        }
        (void)gb_record_ref(r); /* the name lies in it */
        act_retract(e, gb_record_key(r));
        gb_record_release(e->allocator, r);
    }
    return next;
}

uint64_t peer_departed(const gb_engine *e, const gb_peer *peer)
{
    if (peer_is_live(peer) || peer->departed_at == GB_NO_TIME) {
        return 0;
    }
    return 1 + (e->now - peer->departed_at) / ENGINE_MS;
}

/* Nobody else would ever judge this life. `teller` has forgotten it; empty: its record came from
 * nobody. */
static void leave_to_us(gb_engine *e, gb_peer *peer, gb_slice teller)
{
    if (e->has_detector) {
        gb_event event = event_make(e, GB_EVENT_BURIED);
        event.name = peer_name(e, peer);
        event.generation = peer->generation;
        event.incarnation = peer->incarnation;
        event.accuser = teller;
        effect_notify(e, &event);
        return;
    }
    e->verdicts[peer->slot].is_buried = true;
    adopt_verdicts(e, peer);
}

/* Others have forgotten this life, which lives here. If it is linked it refutes that itself. */
static void note_buried(gb_engine *e, gb_peer *peer, const gb_link *link)
{
    if (peer->link == NULL) {
        peer->departed_at = e->now - e->settings.departed_retention_us;
        leave_to_us(e, peer, peer_name(e, link->peer));
    }
}

/* A later life of a member, which somebody named who ended before its record came: others may never
 * have heard of it. Returns when to look again. */
static gb_time_us doubt_unrecorded(gb_engine *e, gb_peer *peer)
{
    if (!peer_is_live(peer) || !peer->is_announced || peer->has_record) {
        return GB_NO_TIME;
    }
    if (peer->link != NULL) {
        return e->now + ENGINE_RECORD_PATIENCE; /* the link may end without having brought it */
    }
    if (e->now >= peer->known_since + ENGINE_RECORD_PATIENCE) {
        leave_to_us(e, peer, gb_slice_make(NULL, 0));
        return e->now + ENGINE_RECORD_PATIENCE;
    }
    return peer->known_since + ENGINE_RECORD_PATIENCE;
}

void peer_note_departed(gb_engine *e, gb_peer *peer, const gb_link *link,
                        const gb_index_entry *entry)
{
    if (entry->departed == 0 || peer_is_self(e, peer)) {
        return;
    }
    uint64_t most = e->settings.departed_retention_us;
    bool is_over = entry->departed - 1 >= most / ENGINE_MS;
    uint64_t age = is_over ? most : (entry->departed - 1) * ENGINE_MS;
    if (peer_is_live(peer) && peer->has_record) {
        /* Accusations say that it departed, as long as it is remembered. */
        if (is_over && entry->incarnation >= peer->incarnation) {
            note_buried(e, peer, link);
        }
        return;
    }
    if (!peer->has_record && entry->incarnation > peer->incarnation &&
        incarnation_is_credible(peer->incarnation, entry->incarnation)) {
        /* It is told of as dead in this one: its record may be of a later one already. */
        peer->incarnation = entry->incarnation;
        incarnation_grew(e, peer);
        if (peer->is_announced) {
            peer_notify(e, peer, GB_CHANGE_UPDATED); /* what is judged of an older one is void */
        }
    }
    if (peer->departed_at == GB_NO_TIME || age > e->now - peer->departed_at) {
        peer->departed_at = e->now - age;
        plan_forgetting(e, peer);
    }
}

/* Here, or as others have it who named it: when they have forgotten it, its record will never come,
 * whatever else of it did. */
static bool has_departed(const gb_peer *peer)
{
    return !peer_is_live(peer) ||
           (peer->departed_at != GB_NO_TIME && peer->link == NULL && !peer->has_record);
}

gb_time_us peer_forget_departed(gb_engine *e)
{
    /* Graves end at times of their own. */
    gb_time_us next = earlier(retract_outdated(e), e->now + e->settings.departed_retention_us);
    for (uint32_t slot = 0; slot < e->peer_count; slot++) {
        gb_peer *peer = e->peers[slot];
        if (peer == NULL || peer_is_self(e, peer)) {
            continue;
        }
        if (!has_departed(peer)) {
            next = earlier(next, doubt_unrecorded(e, peer));
            continue;
        }
        uint64_t age = e->now - peer->departed_at;
        gb_time_us at = e->now;
        if (age < e->settings.departed_retention_us) {
            at += e->settings.departed_retention_us - age;
        } else if (!forget(e, peer)) {
            at += ENGINE_S;
        }
        if (at > e->now && at < next) {
            next = at;
        }
    }
    return next;
}
