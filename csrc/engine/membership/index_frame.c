/* SPDX-License-Identifier: Apache-2.0 */
/* index_frame.c: handling a received INDEX frame. */
#include "engine/membership/index_frame.h"

#include "codec/hello.h"
#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/name_index.h"
#include "engine/core/peer.h"
#include "engine/membership/forget.h"
#include "engine/membership/members.h"
#include "engine/membership/own_accusations.h"
#include "engine/membership/retention.h"
#include "platform/hash.h"
#include "state/map.h"

/* The departure age that marks an entry as a notice for the named member alone. */
#define OUTDATED_DEPARTED (FORGET_DEPARTED - 1)

/* Somebody holds a life of ours that we are not: see engine_settle. */
static void note_conflict(gb_engine *e, const gb_link *link, uint64_t generation)
{
    if (generation > e->own.conflict_generation && generation <= ENGINE_LIFE_MAX &&
        generation - e->self->generation <= 2 * ENGINE_GENERATION_LEAP_MAX) {
        e->own.conflict_generation = generation;
        e->own.conflict_link = link->id;
        e->own.conflict_retry_at = e->now;
    }
}

/* After its clock was set back, a process can run with a generation below that of its tombstone. A
 * REJECT would tell it, but it may be unable to dial any node that has the tombstone. */
static void send_outdated(gb_engine *e, gb_link *link, gb_slice name, uint64_t generation)
{
    if (link_is_member(link) && (link->features & GB_FEATURE_OUTDATED) != 0) {
        const gb_index_entry notice = {
            .name = name, .generation = generation, .departed = OUTDATED_DEPARTED};
        forget_send_entry(e, link, notice);
    }
}

static void forward_outdated(gb_engine *e, const gb_index_entry *notice)
{
    const gb_participant *p = gb_map_find(e->map, notice->name);
    const gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    if (peer != NULL && peer->link != NULL && peer->generation < notice->generation) {
        send_outdated(e, peer->link, notice->name, notice->generation);
    }
}

/* The peer holds a life that is over and forgotten here, or one before such a life. No lane tells
 * it of that end any more: this does. */
static void tell_grave(gb_engine *e, gb_link *link, const gb_index_entry *held)
{
    uint64_t generation;
    uint64_t incarnation;
    gb_index_entry grave = *held;
    grave.departed = 1 + e->settings.departed_retention_us / ENGINE_MS;
    if (!gb_map_grave(e->map, held->name, &generation, &incarnation) ||
        generation < held->generation) { /* a later life, for which there was no room here */
        return;
    }
    if (generation == held->generation) {
        grave.incarnation = incarnation;
    }
    forget_send_entry(e, link, grave);
    if (held->departed == 0 && generation == held->generation) {
        act_accuse_buried(e, held->name, generation, incarnation);
    } else if (held->departed == 0) {
        send_outdated(e, link, held->name, generation);
    }
}

/* Whether the sender knows only what our tombstone covers, of a member that others report back. */
static bool is_before_refutation(const gb_engine *e, const gb_peer *peer,
                                 const gb_index_entry *entry)
{
    uint64_t generation;
    uint64_t incarnation;
    return peer->awaits_refutation &&
           gb_map_grave(e->map, entry->name, &generation, &incarnation) &&
           entry->incarnation <= incarnation;
}

void know_index(gb_engine *e, gb_link *link, gb_list_cursor *cursor)
{
    gb_index_entry entry;
    while (gb_index_next(cursor, &entry)) {
        if (!rx_reserve(e, link, entry.index)) {
            return;
        }
        rx_clear(link, entry.index);
        gb_loose_index loose = {.generation = entry.generation,
                                .name_hash = gb_fnv1a(GB_FNV1A_BASIS, entry.name),
                                .slot = UINT32_MAX,
                                .index = entry.index};
        if (gb_slice_equal(entry.name, engine_name(e)) && entry.generation > e->self->generation) {
            note_conflict(e, link, entry.generation);
            rx_set_loose(e, link, loose);
            continue;
        }
        if (entry.departed == OUTDATED_DEPARTED) {
            forward_outdated(e, &entry);
            continue;
        }
        if (peer_is_over(e, &entry)) {
            rx_set_loose(e, link, loose);
            continue;
        }
        gb_peer *peer = peer_learn(e, entry.name, entry.generation, entry.incarnation, false);
        if (link->is_doomed || link->state != LINK_OPEN) {
            return; /* it told of a later life of itself */
        }
        if (peer != NULL && is_before_refutation(e, peer, &entry)) {
            rx_set_loose(e, link, loose);
            if (entry.departed <= e->settings.departed_retention_us / ENGINE_MS) {
                tell_grave(e, link, &entry);
            } else {
                peer_note_departed(e, peer, link, &entry); /* a tombstone is never answered */
            }
            continue;
        }
        if (peer != NULL) {
            rx_set(link, entry.index, peer->slot);
            peer_note_departed(e, peer, link, &entry);
            continue;
        }
        e->stats.frames_ignored++;
        const gb_participant *p = gb_map_find(e->map, entry.name);
        loose.slot = p == NULL ? UINT32_MAX : p->slot; /* for know_note_outdated */
        rx_set_loose(e, link, loose);
        if (p == NULL) {
            tell_grave(e, link, &entry);
        }
    }
}
