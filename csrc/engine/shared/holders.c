/* SPDX-License-Identifier: Apache-2.0 */
/* holders.c: chooses which members publish the entries of a shared table. */
#include "engine/shared/holders.h"

#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/replication/admission.h"
#include "platform/planted.h"

#define HOLDERS_WANTED 2u
/* The member whose turn it is may not know the entry, so each later one waits this much longer. */
#define HOLDER_TURN ENGINE_S
#define HOLDER_TURNS_MAX 30u

static bool is_copy(const gb_shared_entry *entry, const gb_record *record)
{
    return gb_slice_equal(gb_record_value(record), gb_record_value(entry->record));
}

static void count_lane(gb_shared_table *table, const gb_participant *p, bool can_hold,
                       bool is_before)
{
    for (const gb_record *r = gb_map_first(p, table->lane); r != NULL; r = r->newer) {
        gb_shared_entry *entry =
            gb_shared_covers(table, r) ? gb_shared_find(table, gb_record_key(r)) : NULL;
        if (entry != NULL && is_copy(entry, r)) {
            entry->has_copy = true;
            entry->holders = (uint16_t)(entry->holders + can_hold);
            entry->holders_before = (uint16_t)(entry->holders_before + is_before);
        }
    }
}

void gb_holders_count(const gb_engine *e, gb_shared_table *table)
{
    table->candidates_before = 0;
    for (uint32_t i = 0; i < table->count; i++) {
        table->entries[i].holders = 0;
        table->entries[i].holders_before = 0;
        table->entries[i].has_copy = false;
    }
    for (uint32_t slot = 0; table->count > 0 && slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer == NULL || peer_is_self(e, peer)) {
            continue;
        }
        bool can_hold = peer_is_live(peer) && table->can_hold(peer);
        bool is_before = can_hold && gb_slice_compare(peer_name(e, peer), engine_name(e)) < 0;
        table->candidates_before += is_before ? 1 : 0;
        count_lane(table, peer_participant(e, peer), can_hold, is_before);
    }
}

/* NULL: this node publishes nothing under the entry's key. */
static const gb_record *own_record(const gb_engine *e, const gb_shared_table *table,
                                   const gb_shared_entry *entry)
{
    const gb_record *own =
        gb_map_get(e->self, table->lane, table->group, gb_record_key(entry->record));
    return own != NULL && !gb_record_is_tombstone(own) ? own : NULL;
}

static gb_err publish(gb_engine *e, const gb_shared_table *table, const gb_shared_entry *entry)
{
    return self_set(e, table->lane, table->group, gb_record_key(entry->record), GB_VALUE_BYTES,
                    gb_record_value(entry->record), 0);
}

/* Whether a peer has yet to learn what this node has, and may be a member that is joining. */
static bool has_new_link(const gb_engine *e)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link_is_member(link) && !link->exchange.was_exchanged && !link->versions.is_agreed) {
            return true;
        }
    }
    return false;
}

/* When this node has to publish an entry that lacks holders. The first candidates by name that do
 * not hold it yet go at once. */
static gb_time_us turn_at(const gb_engine *e, const gb_shared_table *table,
                          const gb_shared_entry *entry)
{
    uint32_t place = table->candidates_before - entry->holders_before;
    if (GB_PLANTED(GB_PLANTED_CONFIG_NOT_HELD)) {
        return entry->holders > 0 ? GB_NO_TIME : entry->short_since + (place + 1) * HOLDER_TURN;
    }
    uint32_t missing = HOLDERS_WANTED - entry->holders;
    /* A joining member must not conclude that the key has no value. */
    if (place < missing || (!entry->has_copy && has_new_link(e))) {
        return e->now;
    }
    return entry->short_since + earlier(place - missing + 1, HOLDER_TURNS_MAX) * HOLDER_TURN;
}

static gb_time_us act_on(gb_engine *e, const gb_shared_table *table, gb_shared_entry *entry)
{
    const gb_record *own = own_record(e, table, entry);
    bool is_holder = own != NULL && is_copy(entry, own);
    gb_err err = GB_OK;
    if (is_holder || entry->holders >= HOLDERS_WANTED) {
        entry->short_since = GB_NO_TIME;
        /* The first two holders by name never withdraw, so not all can withdraw at once. */
        if (own != NULL && (!is_holder || entry->holders_before >= HOLDERS_WANTED)) {
            err = self_delete(e, table->lane, table->group, gb_record_key(entry->record));
        }
    } else {
        entry->short_since = earlier(entry->short_since, e->now);
        gb_time_us at = turn_at(e, table, entry);
        if (at > e->now) {
            return at;
        }
        err = publish(e, table, entry);
    }
    return err == GB_OK ? GB_NO_TIME : e->now + HOLDER_TURN;
}

gb_time_us gb_holders_act(gb_engine *e, gb_shared_table *table)
{
    gb_time_us at = GB_NO_TIME;
    for (uint32_t i = 0; i < table->count; i++) {
        at = earlier(at, act_on(e, table, &table->entries[i]));
    }
    return at;
}

void gb_holders_hand_over(gb_engine *e, gb_shared_table *table)
{
    gb_holders_count(e, table);
    for (uint32_t i = 0; i < table->count && !GB_PLANTED(GB_PLANTED_CONFIG_NOT_HELD); i++) {
        const gb_shared_entry *entry = &table->entries[i];
        const gb_record *own = own_record(e, table, entry);
        if (entry->holders == 0 && (own == NULL || !is_copy(entry, own))) {
            (void)publish(e, table, entry); /* a leave cannot wait for memory */
        }
    }
}
