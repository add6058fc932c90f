/* SPDX-License-Identifier: Apache-2.0 */
/* accusations.c: counting the suspicion reports that other members publish. */
#include "engine/membership/accusations.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/peer.h"
#include "engine/membership/verdicts.h"
#include "platform/assert.h"
#include "platform/hash.h"
#include "platform/list.h"
#include "platform/planted.h"
#include "platform/utf8.h"
#include "state/map.h"

/* After this many additions, the outdated hashes are removed from `accused_hashes`. */
#define NEW_HASHES_MAX 1024

bool accusation_read(const gb_record *record, gb_accusation *accusation)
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
    peer_mark_changed(e, peer);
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
        e->adoption.verdicts[peer->slot].is_proved = true;
    }
}

/* An accuser that has gone still counts: the accused refutes it if it lives. */
static gb_accused look_for_accusers(const gb_engine *e, const gb_peer *peer)
{
    gb_slice name = peer_name(e, peer);
    gb_slice group = gb_slice_from_str("accuse");
    gb_accused found = {0};
    GB_LIST_EACH(node, &e->members.accusers)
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

void recount_accusations(gb_engine *e, gb_peer *peer)
{
    bool was_accused = peer->accuser_count > 0;
    gb_accused found = look_for_accusers(e, peer);
    peer->accuser_count = found.accusers & 0x7fffu;
    peer->verdict_count = found.verdicts & 0x7fffu;
    peer->accused_most = found.most;
    note_proof(e, peer, found.is_proved);
    accusers_counted(e, peer, was_accused);
}

static uint32_t accused_hash(gb_slice name, uint64_t generation)
{
    return (uint32_t)(gb_hash_bytes(generation, name) % GB_PARTICIPANTS_MAX);
}

static void add_accused_hash(gb_engine *e, const gb_record *record, uint64_t generation)
{
    uint32_t hash = accused_hash(gb_record_key(record), generation);
    e->members.new_hash_count += gb_slot_set_has(&e->members.accused_hashes, hash) ? 0 : 1;
    gb_slot_set_add(&e->members.accused_hashes, hash);
}

static void rebuild_accused_hashes(gb_engine *e)
{
    gb_slot_set_clear(&e->members.accused_hashes);
    GB_LIST_EACH(node, &e->members.accusers)
    {
        const gb_participant *p = peer_participant(e, GB_CONTAINER_OF(node, gb_peer, accuser_node));
        for (const gb_record *r = gb_map_first(p, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
            gb_accusation accusation;
            if (gb_slice_equal(gb_record_group(r), gb_slice_from_str("accuse")) &&
                accusation_read(r, &accusation)) {
                add_accused_hash(e, r, accusation.generation);
            }
        }
    }
    e->members.new_hash_count = 0;
}

void gb_count_early_accusations(gb_engine *e, gb_peer *peer)
{
    GB_ASSERT(peer->accuser_count == 0);
    if (e->members.new_hash_count > NEW_HASHES_MAX) {
        rebuild_accused_hashes(e);
    }
    uint32_t hash = accused_hash(peer_name(e, peer), peer->generation);
    if (gb_slot_set_has(&e->members.accused_hashes, hash)) {
        recount_accusations(e, peer);
    } else {
        accusers_counted(e, peer, false);
    }
}

void incarnation_grew(gb_engine *e, gb_peer *peer)
{
    if (!e->has_detector) {
        e->adoption.verdicts[peer->slot].is_buried = false;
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
    bool was_suspicion = false;
    bool is_verdict = false;
    gb_accusation accusation;
    if (accusation_stands(peer, before, &accusation)) {
        if (peer->accuser_count == 0) {
            recount_accusations(e, peer); /* what peers say must never end this process */
            return;
        }
        peer->accuser_count--;
        was_suspicion = (accusation.flags & GB_ACCUSE_VERDICT) == 0;
        if (!was_suspicion) {
            peer->verdict_count--;
        }
    }
    if (accusation_stands(peer, after, &accusation)) {
        gb_accused accused = {peer->accuser_count, peer->verdict_count, peer->accused_most, false};
        accused_by_one_more(&accused, &accusation);
        peer->accuser_count = accused.accusers & 0x7fffu;
        peer->verdict_count = accused.verdicts & 0x7fffu;
        peer->accused_most = accused.most;
        note_proof(e, peer, accused.is_proved);
        is_verdict = (accusation.flags & GB_ACCUSE_VERDICT) != 0;
    }
    accusers_counted(e, peer, was_accused);
    if (was_suspicion && is_verdict) {
        verdict_is_current(e, peer);
    }
}

static void count_accusation(gb_engine *e, gb_peer *accuser, const gb_record *before,
                             const gb_record *after)
{
    gb_accusation accusation;
    bool is_said = accusation_read(after, &accusation);
    if (is_said) {
        add_accused_hash(e, after, accusation.generation);
    }
    bool was_said = accusation_read(before, &accusation);
    if (is_said && !was_said) {
        accuser->accuse_count++;
        if (accuser->accuse_count == 1) {
            gb_list_push_back(&e->members.accusers, &accuser->accuser_node);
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
            e->adoption.verdicts[peer->slot].is_buried =
                true; /* its judge's end brings nobody back */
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

void on_accusation(gb_engine *e, const gb_participant *accuser, const gb_record *before,
                   const gb_record *after)
{
    count_accusation(e, e->members.peers[accuser->slot], before, after);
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
                      accusation.incarnation >= e->own.incarnation && !accuser->is_self;
        if (stands && incarnation_is_credible(e->own.incarnation, accusation.incarnation)) {
            if (!GB_PLANTED(GB_PLANTED_REFUTATION_LOST)) {
                self_refute(e, accusation.incarnation);
            }
            gb_event event = event_make(e, GB_EVENT_SELF_ACCUSED);
            event.accuser = gb_participant_name(accuser);
            event.incarnation = e->own.refute_incarnation;
            effect_notify(e, &event);
        }
        return;
    }
    count_accuser(e, peer, before, after);
}
