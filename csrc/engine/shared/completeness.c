/* SPDX-License-Identifier: Apache-2.0 */
/* completeness.c: this node's flags, and the stored copy of "partial". */
#include "engine/shared/completeness.h"

#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/replication/admission.h"
#include "engine/shared/holders.h"
#include "engine/shared/values.h"

#define FLAG_GROUP "shared"
#define LOOK_PAUSE ENGINE_S

typedef enum flag { PARTIAL, CUT, RESTORED } flag;
static const char *const flag_keys[] = {
    [PARTIAL] = "partial", [CUT] = "cut", [RESTORED] = "restored"};

static bool has_flag(const gb_engine *e, const gb_peer *peer, flag which)
{
    const gb_record *record =
        gb_map_get(peer_participant(e, peer), GB_LANE_SYSTEM, gb_slice_from_str(FLAG_GROUP),
                   gb_slice_from_str(flag_keys[which]));
    return record != NULL && !gb_record_is_tombstone(record);
}

static gb_err publish(gb_engine *e, gb_completeness *c, flag which, bool is_set)
{
    uint8_t bit = (uint8_t)(1u << which);
    if (is_set == ((c->published & bit) != 0)) {
        return GB_OK;
    }
    gb_slice group = gb_slice_from_str(FLAG_GROUP);
    gb_slice key = gb_slice_from_str(flag_keys[which]);
    gb_err err =
        is_set ? self_set(e, GB_LANE_SYSTEM, group, key, GB_VALUE_BYTES, gb_slice_make(NULL, 0), 0)
               : self_delete(e, GB_LANE_SYSTEM, group, key);
    c->published ^= err == GB_OK ? bit : 0;
    return err;
}

/* ---- The data directory ---------------------------------------------------------------------- */

/* The record has the form of a mark, so that a driver can treat it like any entry. */
static bool is_stored_partial(const gb_completeness *c)
{
    return c->stored != NULL && gb_write_view(c->stored).stamp != 0;
}

static gb_err store(gb_engine *e, gb_completeness *c, bool is_partial)
{
    if (is_partial == is_stored_partial(c)) {
        return GB_OK;
    }
    uint8_t bytes[GB_WRITE_HEADER_SIZE_MAX];
    const gb_write write = {
        .stamp = is_partial, .writer = gb_slice_from_str("-"), .type = GB_WRITE_MARK, .id = {0, 1}};
    const gb_delta delta = {.type = GB_VALUE_BYTES,
                            .group = gb_slice_from_str(FLAG_GROUP),
                            .key = gb_slice_from_str(flag_keys[PARTIAL]),
                            .value = gb_write_encode(&write, bytes)};
    gb_record *record = NULL;
    if (gb_record_open(e->allocator, &delta, &record) != GB_OK) {
        return GB_ENOMEM;
    }
    gb_record_release(e->allocator, c->stored);
    c->stored = record;
    if (e->shared.observer != NULL) {
        e->shared.observer(e->shared.observer_user, record);
    }
    return GB_OK;
}

gb_err gb_completeness_restore(gb_engine *e, const gb_delta *delta)
{
    gb_completeness *c = &gb_values_of(e)->completeness;
    gb_stamped stamped;
    if (!gb_stamped_decode(delta->value, &stamped)) {
        return GB_EMALFORMED;
    }
    c->is_cut = stamped.stamp != 0;
    c->partial_at = c->is_cut ? e->now : GB_NO_TIME;
    return store(e, c, stamped.stamp != 0);
}

bool gb_completeness_is_stored_as(const gb_delta *delta)
{
    return gb_slice_equal(delta->group, gb_slice_from_str(FLAG_GROUP)) &&
           gb_slice_equal(delta->key, gb_slice_from_str(flag_keys[PARTIAL]));
}

/* ---- Transfers ------------------------------------------------------------------------------- */

gb_err gb_completeness_note_arrival(gb_engine *e, const gb_participant *publisher)
{
    gb_completeness *c = &gb_values_of(e)->completeness;
    const gb_peer *peer = peer_at(e, publisher->slot);
    if (!e->sync.is_synced) {
        c->partial_at = e->now;
    }
    /* A crash cuts a pull too, so the directory learns of each one. */
    bool is_pulled = peer != NULL && pull_state(peer, GB_LANE_SYSTEM)->link != 0;
    return is_pulled || c->partial_at != GB_NO_TIME ? store(e, c, true) : GB_OK;
}

/* Whether anti-entropy has brought this node what it lacked at `since`: from a complete neighbour,
 * or from all members if none is complete. Dead members matter only if a transfer was cut. */
static bool has_caught_up(const gb_engine *e, gb_time_us since)
{
    if (!e->join.has_met_member || gb_purge_is_pulling(e) || gb_holders_has_new_link(e)) {
        return false;
    }
    bool reaches_all = true;
    bool has_dead = false;
    bool has_cut = gb_values_of(e)->completeness.is_cut;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer == NULL || peer_is_self(e, peer) || peer->status == GB_STATUS_LEFT) {
            continue;
        }
        has_cut = has_cut || has_flag(e, peer, CUT);
        if (peer->status == GB_STATUS_DEAD) {
            has_dead = true;
            continue;
        }
        bool is_heard = peer->link != NULL && peer->link->heard_at >= since;
        /* A new member has not set its flag yet. */
        if (is_heard && peer->holds_shared && !has_flag(e, peer, PARTIAL) &&
            e->now >= peer->link->established_at + gb_purge_settle_time(e)) {
            return true;
        }
        reaches_all =
            reaches_all && peer->status == GB_STATUS_ALIVE && (is_heard || !peer->is_wanted);
    }
    return reaches_all && !(has_dead && has_cut);
}

gb_time_us gb_completeness_work(gb_engine *e, bool has_lanes)
{
    gb_shared_values *v = gb_values_of(e);
    gb_completeness *c = &v->completeness;
    gb_time_us at = GB_NO_TIME;
    if (e->shared.was_pull_cut) {
        e->shared.was_pull_cut = false;
        c->is_cut = true;
        c->partial_at = e->now;
    }
    if (c->partial_at != GB_NO_TIME) {
        at = c->partial_at + gb_purge_settle_time(e);
        if (e->now >= at && has_lanes && has_caught_up(e, at)) {
            c->partial_at = at = GB_NO_TIME;
            c->is_cut = false;
        } else if (e->now >= at) {
            at = e->now + LOOK_PAUSE;
        }
    }
    c->is_restored = c->is_restored && !(has_lanes && gb_holders_have_all(&v->table));
    bool is_partial = c->partial_at != GB_NO_TIME;
    bool has_failed =
        store(e, c, is_partial || (is_stored_partial(c) && gb_purge_is_pulling(e))) != GB_OK ||
        publish(e, c, PARTIAL, is_partial) != GB_OK || publish(e, c, CUT, c->is_cut) != GB_OK ||
        publish(e, c, RESTORED, c->is_restored) != GB_OK;
    return has_failed ? earlier(at, e->now + LOOK_PAUSE) : at;
}

bool gb_completeness_awaits_member(const gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->holds_shared && peer_is_live(peer) && !peer_is_self(e, peer) &&
            has_flag(e, peer, RESTORED)) {
            return true;
        }
    }
    return false;
}
