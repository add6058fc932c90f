/* SPDX-License-Identifier: Apache-2.0 */
/* members.c: adding members and starting their new generations. */
#include "engine/membership/members.h"

#include "engine/core/addresses.h"
#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/name_index.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/core/transfer.h"
#include "engine/core/upcalls.h"
#include "engine/membership/accusations.h"
#include "engine/membership/retention.h"
#include "engine/membership/status.h"
#include "engine/overlay/rings.h"
#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/list.h"
#include "state/map.h"

static void peer_begin_life(gb_engine *e, gb_peer *peer, uint64_t generation)
{
    gb_transfer_forget(e, peer);
    peer->accuse_count = 0;
    gb_list_remove(&peer->accuser_node);
    peer->generation = generation;
    peer->instance = 0;
    peer->incarnation = 0;
    peer->record_flags = 0;
    peer->keeps_no_config = false;
    peer->holds_config = false;
    peer->has_record = false;
    peer->is_generation_shown = false;
    peer->is_transfer_open = false;
    peer->recipient_state = RECIPIENT_AWAITED;
    peer->was_dialled_to_leave = false;
    peer->is_diallable = false;
    peer->answered_at = 0;
    peer->is_link_lost = false;
    peer->is_behind_nat = false;
    peer->is_forget_requested = false;
    peer->awaits_refutation = false;
    peer->is_unconfirmed = false;
    e->members.departed_count -= peer_is_live(peer) ? 0 : 1;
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
        e->adoption.verdicts[peer->slot] = (gb_verdict){.since = GB_NO_TIME};
    }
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
    peer->slot = p->slot & 0x7fffu;
    /* This node may have forgotten it since the break, with the mark. */
    peer->is_unsampled = gb_timeline_has_had_break(&e->timeline);
    e->members.peers[p->slot] = peer;
    know_forget_slot(e, p->slot);
    peer_begin_life(e, peer, p->generation);
    return peer;
}

static gb_peer *peer_add_unknown(gb_engine *e, gb_slice name, uint64_t generation)
{
    gb_participant *p;
    gb_err err = gb_map_add(e->map, name, generation, &p);
    if (err == GB_EPARTICIPANTS && (forget_unheard(e) || forget_eldest(e))) {
        err = gb_map_add(e->map, name, generation, &p);
    }
    if (err == GB_EPARTICIPANTS && e->now >= e->members.limit_told_at) {
        e->members.limit_told_at = e->now + 60 * ENGINE_S;
        gb_event event = event_make(e, GB_EVENT_LIMIT);
        event.code = err;
        event.name = name;
        event.text = gb_slice_from_str("member table is full (MaxNumberOfNodes)");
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
                         "a newer process with the same name is known");
            }
        }
    }
    if (peer->dialling != NULL) {
        peer->dialling->dial.expected_generation = generation;
    }
    know_forget_slot(e, peer->slot);
    const gb_peer before = *peer;
    peer_begin_life(e, peer, generation);
    peer->has_restarted = true;
    gb_ring_member_changed(e, &before, peer);
    gb_count_early_accusations(e, peer);
    /* What we said of its former life is taken back when others have heard of this one. */
    engine_plan(e, JOB_REAP, e->now + ENGINE_RETRACT_PAUSE);
    if (peer->is_announced) {
        peer_notify(e, peer, e->reports_restart_early ? GB_CHANGE_RESTARTED : GB_CHANGE_UPDATED);
    }
    return GB_OK;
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
    uint64_t grave_generation = 0;
    uint64_t grave_incarnation = 0;
    bool is_buried = gb_map_grave(e->map, name, &grave_generation, &grave_incarnation);
    bool is_newer = generation > grave_generation ||
                    (generation == grave_generation && incarnation > grave_incarnation);
    if ((is_buried && !is_answering && !is_newer) ||
        !life_is_credible(e, name, generation, is_answering)) {
        return NULL;
    }
    gb_peer *peer = peer_add_unknown(e, name, generation);
    if (peer == NULL) {
        return NULL;
    }
    peer->has_restarted = is_buried;
    /* Otherwise the tombstone stays, in case this entry is removed before its record arrives. */
    if (is_buried && generation < grave_generation) {
        gb_map_open_grave(e->map, name);
    }
    /* The reported refutation may never arrive. Until it does, the tombstone still applies to peers
     * that have not named a greater incarnation, or they would bring the old record back. */
    peer->awaits_refutation = is_buried && generation == grave_generation && !is_answering;
    if (!peer->awaits_refutation) {
        know_rebind(e, peer_participant(e, peer));
    }
    gb_count_early_accusations(e, peer);
    return peer;
}

void peer_has_returned(gb_engine *e, gb_peer *peer)
{
    if (peer->awaits_refutation) {
        peer->awaits_refutation = false;
        know_rebind(e, peer_participant(e, peer));
    }
}

void peer_hello(gb_engine *e, gb_peer *peer, const gb_hello *hello)
{
    if (hello->address_count > 0) {
        peer_take_addresses(e, peer, hello->addresses, hello->address_count);
    }
    peer->instance = hello->instance;
    peer_has_returned(e, peer);
    if (peer_is_live(peer)) {
        peer->departed_at = GB_NO_TIME; /* whoever held it for dead is wrong */
    }
    uint8_t flags = (hello->flags & GB_HELLO_HAS_DETECTOR) != 0 ? GB_NODE_RECORD_HAS_DETECTOR : 0;
    if (!peer->has_record && flags != peer->record_flags) {
        peer->record_flags = flags & 7u;
        if (peer->is_announced) {
            e->rings.is_ring_dirty = true;
            peer_notify(e, peer, GB_CHANGE_UPDATED);
        }
    }
    /* Who was dead and speaks again is alive to a node without detector; a detector decides itself.
     */
    if (!e->has_detector && peer->status != GB_STATUS_LEFT) {
        e->adoption.verdicts[peer->slot].is_buried = false;
        peer_set_status(e, peer, GB_STATUS_ALIVE);
    }
    /* Who is known by its greeting alone is known to nobody else: if it ended now, no judge would
     * ever share our word. It is a member when its record comes, with its first exchange. */
    if (peer->has_record) {
        announce(e, peer, false);
    }
}
