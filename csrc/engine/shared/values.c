/* SPDX-License-Identifier: Apache-2.0 */
/* values.c: merges the deltas that carry shared values, and reports changes to the host. */
#include "engine/shared/values.h"

#include <goferbroke/cluster_config.h>

#include "engine/core/effects.h"
#include "engine/core/peer.h"
#include "engine/core/watch.h"
#include "engine/replication/admission.h"
#include "engine/shared/config_keys.h"
#include "engine/shared/holders.h"
#include "engine/shared/storage.h"
#include "platform/alloc.h"
#include "platform/hash.h"

/* How long a purge record of another member waits for transfers to end. */
#define PURGE_WAIT_MAX (10 * ENGINE_S)

static bool holds_shared(const gb_peer *peer)
{
    return peer->holds_shared;
}

static const gb_shared_rules rules = {
    .lane = GB_LANE_SYSTEM,
    .count_max = GB_SHARED_ENTRIES_MAX,
    .entry_size = sizeof(gb_shared_entry),
    .can_hold = holds_shared,
    .is_spread = true,
    .delay_us = 100 * ENGINE_MS,
};

void gb_engine_keep_shared(gb_engine *e)
{
    e->shared.is_kept = true;
    e->own.is_publish_due = true;
}

void gb_engine_set_clock(gb_engine *e, gb_time_us now, uint64_t wall_us)
{
    e->shared.clock_offset = earlier(wall_us, GB_STAMP_MAX / 2) - now;
}

void gb_shared_observe(gb_engine *e, gb_shared_observer *observer, void *user)
{
    e->shared.observer = observer;
    e->shared.observer_user = user;
}

uint32_t gb_values_process_tag(uint64_t instance)
{
    return (uint32_t)gb_hash_mix(instance);
}

uint64_t gb_values_limit(const gb_engine *e, const char *key, uint32_t own)
{
    double number = own;
    if (!gb_engine_config_number(e, key, &number) && own == 0) {
        const gb_config_key *known = gb_cluster_key_find(gb_slice_from_str(key));
        (void)gb_key_read(known, gb_slice_from_str(known->initial), &number);
    }
    return (uint64_t)number;
}

void gb_values_follow_config(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    if (v != NULL) {
        v->key_limit = gb_values_limit(e, GB_LIMIT_KEYS, e->shared.own_limits.keys);
        v->bytes_limit = gb_values_limit(e, GB_LIMIT_SIZE, e->shared.own_limits.bytes);
        v->tombstone_limit =
            gb_values_limit(e, GB_LIMIT_TOMBSTONES, e->shared.own_limits.tombstones);
    }
}

void gb_values_set_limits(gb_engine *e, const gb_shared_limits *limits)
{
    e->shared.own_limits = *limits;
    gb_values_follow_config(e);
}

gb_err gb_values_open(gb_engine *e)
{
    if (gb_values_of(e) != NULL) {
        return GB_OK;
    }
    gb_shared_values *v = gb_alloc_zeroed(e->allocator, sizeof *v);
    if (v == NULL) {
        return GB_ENOMEM;
    }
    gb_shared_init(&v->table, e, &rules);
    v->needs_rescan = e->shared.is_used; /* an earlier attempt has failed */
    v->plan.at = GB_NO_TIME;
    v->purge_waits_since = GB_NO_TIME;
    v->completeness.partial_at = GB_NO_TIME;
    v->restored_expiry = GB_NO_TIME;
    e->shared.is_used = true;
    atomic_store(&e->shared.values, v);
    gb_map_exempt_system_lane(e->map);
    gb_values_follow_config(e);
    return GB_OK;
}

void gb_values_close(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    if (v != NULL) {
        gb_purge_cancel(e);
        gb_record_release(e->allocator, v->completeness.stored);
        gb_shared_deinit(&v->table);
        gb_free(e->allocator, v);
        atomic_store(&e->shared.values, NULL);
        e->shared.is_kept = false;
    }
}

/* ---- Changes of the table -------------------------------------------------------------------- */

/* Adds a winner to the counts, or with `sign` -1 takes it out. Returns it if it is a value. */
static gb_record *count(gb_shared_values *v, const gb_record *record, int sign)
{
    if (record == NULL) {
        return NULL;
    }
    const gb_write write = gb_write_view(record);
    uint64_t one = (uint64_t)(int64_t)sign;
    v->tombstone_count += write.type == GB_VALUE_TOMBSTONE ? one : 0;
    v->mark_count += write.type == GB_WRITE_MARK ? one : 0;
    if (write.type == GB_WRITE_PURGE && sign > 0) {
        v->purges[v->purge_count++] = write;
        v->purged_until = write.stamp > v->purged_until ? write.stamp : v->purged_until;
    }
    for (uint32_t i = 0; write.type == GB_WRITE_PURGE && sign < 0 && i < v->purge_count; i++) {
        if (v->purges[i].value.base == write.value.base) {
            v->purges[i] = v->purges[--v->purge_count];
        }
    }
    if (!gb_write_is_value(&write)) {
        return NULL;
    }
    v->key_count += one;
    v->bytes +=
        one * (record->group_size - GB_SHARED_PREFIX_SIZE + record->key_size + write.value.len);
    return (gb_record *)(uintptr_t)record; /* events take references, and write nothing else */
}

/* Either may be NULL. */
static void on_change(gb_engine *e, const gb_record *before, const gb_record *after)
{
    gb_shared_values *v = gb_values_of(e);
    gb_record *former_value = count(v, before, -1);
    bool is_visible = count(v, after, 1) != NULL || former_value != NULL;
    if (after != NULL && e->shared.observer != NULL) {
        e->shared.observer(e->shared.observer_user, after);
    }
    if (!is_visible || v->is_restoring || (watched_bits(e) & gb_shared_watch_bit()) == 0) {
        return;
    }
    if (e->output.effect_count >= GB_EVENTS_MAX) {
        e->output.events_lost++;
        return;
    }
    gb_event event = event_make(e, GB_EVENT_SHARED);
    event.record = (gb_record *)(uintptr_t)after;
    event.before = former_value;
    effect_notify(e, &event);
}

static gb_err put(gb_engine *e, gb_shared_entry **entry, const gb_record *record)
{
    gb_record *before = *entry != NULL ? gb_record_ref(gb_shared_record(*entry)) : NULL;
    gb_err err = gb_shared_put(&gb_values_of(e)->table, entry, record);
    if (err == GB_OK) {
        on_change(e, before, record);
    }
    gb_record_release(e->allocator, before);
    return err;
}

static bool is_obsolete(const gb_shared_values *v, const gb_write *write)
{
    for (uint32_t i = 0; i < v->purge_count; i++) {
        if (gb_purge_record_makes_obsolete(v->purges[i].value, write)) {
            return true;
        }
    }
    return false;
}

static bool has_room_for_purge(const gb_shared_values *v, gb_slice purge)
{
    bool has_room = v->purge_count < GB_SHARED_PURGES_MAX;
    for (uint32_t i = 0; i < v->purge_count && !has_room; i++) {
        has_room = gb_purge_record_makes_obsolete(purge, &v->purges[i]);
    }
    return has_room;
}

static void apply_purge(gb_engine *e, gb_slice purge)
{
    gb_shared_values *v = gb_values_of(e);
    gb_table_walk walk = gb_table_walk_start(&v->table.index);
    for (gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        if (gb_purge_record_makes_obsolete(purge, &write)) {
            on_change(e, gb_shared_record(entry), NULL);
            gb_shared_remove(&v->table, entry);
        }
    }
    gb_purge_cancel(e);
    v->needs_rescan = true; /* a removed entry may have hidden a write that is not obsolete */
}

/* ---- Merging --------------------------------------------------------------------------------- */

/* A record that is in no lane. Errors: GB_ENOMEM. */
static gb_err open_record(const gb_engine *e, const gb_delta *delta, gb_record **out)
{
    gb_err err = gb_record_open(e->allocator, delta, out);
    if (err == GB_OK) {
        (*out)->hash = gb_map_key_hash(e->map, delta->group, delta->key);
    }
    if (err == GB_OK && delta->ttl_ms != 0) {
        gb_record_set_expires_us(*out, e->now + delta->ttl_ms * ENGINE_MS);
    }
    return err;
}

/* Makes a write without a value the winner. Every node derives the same bytes by itself. */
static gb_err derive(gb_engine *e, gb_slice group, gb_slice key, const gb_write *write,
                     gb_shared_entry **entry)
{
    uint8_t bytes[GB_WRITE_HEADER_SIZE_MAX];
    const gb_delta delta = {
        .type = GB_VALUE_BYTES, .group = group, .key = key, .value = gb_write_encode(write, bytes)};
    gb_record *record = NULL;
    gb_err err = open_record(e, &delta, &record);
    if (err == GB_OK) {
        err = put(e, entry, record);
    }
    if (err == GB_OK) {
        gb_holders_note(e, &gb_values_of(e)->table, *entry, NULL, NULL);
    }
    gb_record_release(e->allocator, record);
    return err;
}

gb_err gb_values_mark(gb_engine *e, gb_write_id replaced, gb_shared_entry **mark)
{
    const gb_shared_values *v = gb_values_of(e);
    const gb_write write = {.stamp = replaced.number,
                            .writer = gb_slice_from_str("-"),
                            .type = GB_WRITE_MARK,
                            .id = replaced};
    char buffer[GB_WRITE_OWN_KEY_SIZE];
    gb_slice group = gb_slice_from_str(GB_GROUP_SHARED);
    gb_slice key = gb_write_own_key(&write, buffer);
    gb_shared_entry *entry = gb_shared_find(&v->table, group, key);
    bool is_new = entry != NULL ? gb_shared_winner(entry).stamp < write.stamp : true;
    gb_err err = is_new && !is_obsolete(v, &write) ? derive(e, group, key, &write, &entry) : GB_OK;
    if (mark != NULL) {
        *mark = entry;
    }
    return err;
}

/* An expired value must go on beating older ones, so it becomes a deletion with the same stamp. */
static gb_err expire(gb_engine *e, gb_shared_entry *entry)
{
    const gb_record *record = gb_shared_record(entry);
    gb_write write = gb_write_view(record);
    write.type = GB_VALUE_TOMBSTONE;
    write.value = gb_slice_make(NULL, 0);
    return derive(e, gb_record_group(record), gb_record_key(record), &write, &entry);
}

/* Two processes of one name can choose the same stamp. The process decides then, because the order
 * of the bytes would change when one of the two values expires. */
static bool beats(const gb_record *record, const gb_write *write, const gb_shared_entry *entry)
{
    if (entry == NULL) {
        return true;
    }
    const gb_write held = gb_write_view(gb_shared_record(entry));
    if (held.stamp == write->stamp && held.id.process != write->id.process &&
        gb_slice_equal(held.writer, write->writer)) {
        return write->id.process > held.id.process;
    }
    const gb_stamped stamped = gb_stamped_view(gb_record_value(record));
    return gb_shared_wins(entry, &stamped);
}

/* `*entry` is the entry of the record's key, or NULL. Errors: GB_EMALFORMED, GB_EKEYS, GB_ENOMEM.
 */
static gb_err merge(gb_engine *e, const gb_record *record, gb_shared_entry **entry)
{
    gb_shared_values *v = gb_values_of(e);
    if (*entry != NULL &&
        gb_slice_equal(gb_record_value(record), gb_record_value(gb_shared_record(*entry)))) {
        return GB_OK;
    }
    if (!gb_write_is_valid(record)) {
        return GB_EMALFORMED;
    }
    const gb_write write = gb_write_view(record);
    bool is_purge = write.type == GB_WRITE_PURGE;
    if (is_purge && (*entry != NULL || !gb_purge_record_is_valid(write.value) ||
                     gb_purge_record_makes_obsolete(write.value, &write))) {
        return GB_EMALFORMED;
    }
    if (is_obsolete(v, &write)) {
        return GB_OK;
    }
    if (is_purge && !has_room_for_purge(v, write.value)) {
        return GB_EKEYS;
    }
    if (is_purge && !v->is_restoring && !v->takes_purges) {
        v->purge_waits_since = earlier(v->purge_waits_since, e->now);
        return GB_OK;
    }
    bool wins = beats(record, &write, *entry);
    gb_err err = GB_OK;
    if (*entry != NULL) {
        /* A planned purge may not cover the loser, so it must keep this entry. */
        (*entry)->is_marked = false;
        gb_write_id held = gb_write_view(gb_shared_record(*entry)).id;
        if (held.process != write.id.process) {
            err = gb_values_mark(e, wins ? held : write.id, NULL);
        }
    }
    if (err != GB_OK || !wins || (err = put(e, entry, record)) != GB_OK) {
        return err;
    }
    if (write.stamp > v->clock && write.stamp <= gb_values_wall_us(e) + GB_SHARED_CLOCK_LEAD_MAX) {
        v->clock = write.stamp;
    }
    if (is_purge) {
        apply_purge(e, write.value);
    }
    return GB_OK;
}

/* Only what a running member publishes of its own writes shows its clock. */
static void watch_clock(gb_engine *e, const gb_participant *publisher, const gb_record *record)
{
    gb_shared_values *v = gb_values_of(e);
    const gb_peer *peer = peer_at(e, publisher->slot);
    const gb_write write = gb_write_view(record);
    if (peer == NULL || publisher->is_self || record->group_size == GB_SHARED_PREFIX_SIZE ||
        (uint32_t)write.id.process != gb_values_process_tag(peer->instance)) {
        return;
    }
    if (write.written_ms * 1000 > gb_values_wall_us(e) + GB_SHARED_CLOCK_LEAD_MAX) {
        v->ahead_slot = publisher->slot;
        v->ahead_generation = publisher->generation;
        v->ahead_written_us = write.written_ms * 1000;
    } else if (v->ahead_slot == publisher->slot) {
        v->ahead_generation = 0;
    }
}

void gb_values_note(gb_engine *e, const gb_participant *publisher, const gb_record *before,
                    const gb_record *after)
{
    if (gb_values_open(e) != GB_OK) {
        e->shared.is_used = true;
        return;
    }
    gb_shared_values *v = gb_values_of(e);
    gb_shared_entry *entry = gb_shared_find_for(&v->table, after != NULL ? after : before);
    gb_err err =
        after != NULL && !publisher->is_self ? gb_completeness_note_arrival(e, publisher) : GB_OK;
    err = err == GB_OK && after != NULL ? merge(e, after, &entry) : err;
    if (after != NULL && err == GB_OK) {
        watch_clock(e, publisher, after);
    }
    if (entry != NULL) {
        gb_holders_note(e, &v->table, entry, publisher, after);
    }
    /* The map reports when a copy expires, so the table needs no timers. */
    if (entry != NULL && !gb_record_is_visible(gb_shared_record(entry), e->now)) {
        (void)expire(e, entry); /* without memory, the next copy that expires tries again */
        entry->has_own_copy_expired = publisher->is_self;
    }
    v->needs_rescan = v->needs_rescan || err == GB_ENOMEM;
}

gb_err gb_engine_restore_shared(gb_engine *e, gb_time_us now, const gb_delta *delta,
                                bool has_expired)
{
    engine_at(e, now);
    if (!e->shared.is_kept) {
        return GB_EINVAL;
    }
    if (gb_completeness_is_stored_as(delta)) {
        return gb_values_open(e) == GB_OK ? gb_completeness_restore(e, delta) : GB_ENOMEM;
    }
    if (!gb_is_shared_group(delta->group) || delta->group.len > GB_GROUP_SIZE_MAX ||
        delta->key.len > GB_KEY_SIZE_MAX || delta->value.len > GB_VALUE_SIZE_MAX ||
        delta->ttl_ms > UINT32_MAX) {
        return GB_EMALFORMED;
    }
    gb_delta copy = *delta;
    copy.ttl_ms = has_expired ? 1 : copy.ttl_ms;
    gb_record *record = NULL;
    if (gb_values_open(e) != GB_OK || open_record(e, &copy, &record) != GB_OK) {
        return GB_ENOMEM;
    }
    gb_shared_values *v = gb_values_of(e);
    gb_shared_entry *entry = gb_shared_find_for(&v->table, record);
    v->is_restoring = true;
    v->completeness.is_restored = true;
    if (record->has_ttl) {
        v->restored_expiry = earlier(v->restored_expiry, e->now + copy.ttl_ms * ENGINE_MS);
    }
    gb_err err = merge(e, record, &entry);
    if (err == GB_OK && entry != NULL) {
        gb_holders_note(e, &v->table, entry, NULL, NULL);
        err = has_expired && gb_shared_record(entry) == record ? expire(e, entry) : GB_OK;
    }
    v->is_restoring = false;
    gb_record_release(e->allocator, record);
    return err;
}

/* ---- Each flush ------------------------------------------------------------------------------ */

static bool is_published_write(const gb_engine *e, const gb_record *record)
{
    return gb_record_is_visible(record, e->now) && gb_is_shared_group(gb_record_group(record));
}

/* Merges all lanes again, and withdraws this node's copies of obsolete writes. */
static void rescan(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    v->needs_rescan = false;
    for (uint32_t slot = 0; slot < gb_map_slot_end(e->map); slot++) {
        const gb_participant *p = gb_map_at(e->map, slot);
        const gb_record *first = p != NULL ? gb_map_first(p, GB_LANE_SYSTEM) : NULL;
        for (const gb_record *r = first; r != NULL; r = r->newer) {
            if (is_published_write(e, r)) {
                gb_values_note(e, p, NULL, r);
            }
        }
    }
    gb_record *next = gb_map_first(e->self, GB_LANE_SYSTEM);
    while (next != NULL && !v->needs_rescan) {
        gb_record *r = gb_record_ref(next);
        next = r->newer;
        if (is_published_write(e, r) && gb_shared_find_for(&v->table, r) == NULL) {
            gb_err err = self_delete(e, GB_LANE_SYSTEM, gb_record_group(r), gb_record_key(r));
            v->needs_rescan = err == GB_ENOMEM;
        }
        gb_record_release(e->allocator, r);
    }
}

/* Merges the purge records that have waited in the map. */
static void take_purges(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    v->purge_waits_since = GB_NO_TIME;
    v->takes_purges = true;
    rescan(e);
    v->takes_purges = false;
}

/* The map reports no expiry for a restored value until that is published. */
static gb_time_us expire_restored(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    if (e->now < v->restored_expiry) {
        return v->restored_expiry;
    }
    gb_time_us next = GB_NO_TIME;
    gb_table_walk walk = gb_table_walk_start(&v->table.index);
    for (gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_record *r = gb_shared_record(entry);
        if (r->has_ttl && (gb_record_is_visible(r, e->now) || expire(e, entry) != GB_OK)) {
            next = earlier(next, e->now + gb_record_ttl_left_ms(r, e->now) * ENGINE_MS);
        }
    }
    gb_time_us soonest = e->now + ENGINE_S; /* each look walks the whole table */
    next = next > soonest ? next : soonest;
    v->restored_expiry = v->completeness.is_restored ? next : GB_NO_TIME;
    return v->restored_expiry;
}

/* A purge also removes values that were replaced. If their replacements are still on the way,
 * readers would find those keys deleted. The first sync has waited for them already, and must not
 * be reported before the purge. */
static gb_time_us take_purges_due(gb_engine *e, bool has_lanes)
{
    const gb_shared_values *v = gb_values_of(e);
    if (v->purge_waits_since == GB_NO_TIME || !has_lanes) {
        return GB_NO_TIME;
    }
    gb_time_us until = v->purge_waits_since + PURGE_WAIT_MAX;
    if (e->sync.is_synced && e->now < until &&
        (gb_holders_has_new_link(e) || gb_purge_is_pulling(e))) {
        return until;
    }
    take_purges(e);
    return GB_NO_TIME;
}

gb_time_us gb_values_work(gb_engine *e, bool has_lanes)
{
    /* During a change of generation, the former lane is still being published again. */
    if (gb_values_open(e) != GB_OK || e->own.kept != NULL) {
        return e->now + ENGINE_RETRY;
    }
    gb_shared_values *v = gb_values_of(e);
    if (e->is_leaving) {
        return GB_NO_TIME;
    }
    gb_time_us at = take_purges_due(e, has_lanes);
    if (v->needs_rescan) {
        rescan(e);
    }
    if (v->needs_rescan) {
        return e->now + ENGINE_RETRY;
    }
    at = earlier(at, expire_restored(e));
    /* Until then it would publish what other members hold, or have deleted. */
    if (has_lanes) {
        at = earlier(at, gb_holders_act(e, &v->table));
    }
    at = earlier(at, gb_completeness_work(e, has_lanes));
    if (!has_lanes || v->completeness.partial_at != GB_NO_TIME) {
        gb_purge_cancel(e);
        return at;
    }
    return v->purge_waits_since == GB_NO_TIME ? earlier(at, gb_purge_work(e)) : at;
}

void gb_values_hand_over(gb_engine *e)
{
    if (gb_values_of(e) != NULL && e->own.kept == NULL) {
        if (gb_values_of(e)->purge_waits_since != GB_NO_TIME) {
            take_purges(e);
        }
        gb_holders_hand_over(e, &gb_values_of(e)->table);
    }
}
