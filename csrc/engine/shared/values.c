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
#include "engine/shared/marks.h"
#include "engine/shared/storage.h"
#include "platform/alloc.h"
#include "platform/hash.h"
#include "platform/planted.h"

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
        v->key_size_limit = gb_values_limit(e, GB_LIMIT_KEY_SIZE, 0);
        v->group_size_limit = gb_values_limit(e, GB_LIMIT_GROUP_SIZE, 0);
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
    v->lifetimes =
        (gb_lifetimes){.due_at = GB_NO_TIME, .store_at = e->now + GB_LIFETIME_STORE_PAUSE};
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
    v->hidden_count += gb_lifetime_is_hidden(record) ? one : 0;
    if (!gb_write_is_value(&write) || gb_lifetime_is_hidden(record)) {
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
    const gb_record *value = count(v, after, 1);
    /* A value whose times have changed is not reported, unless readers have missed it meanwhile. */
    bool is_visible =
        value != NULL && former_value != NULL
            ? !gb_slice_equal(gb_record_value(value), gb_record_value(former_value)) ||
                  !gb_record_is_visible(former_value, e->now)
            : value != former_value;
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
    event.record =
        after == NULL || gb_lifetime_is_hidden(after) ? NULL : (gb_record *)(uintptr_t)after;
    event.before = former_value;
    effect_notify(e, &event);
}

gb_err gb_values_put(gb_engine *e, gb_shared_entry **entry, const gb_record *record)
{
    gb_record *before = *entry != NULL ? gb_record_ref(gb_shared_record(*entry)) : NULL;
    gb_err err = gb_shared_put(&gb_values_of(e)->table, entry, record);
    if (err == GB_OK) {
        on_change(e, before, record);
    }
    gb_record_release(e->allocator, before);
    return err;
}

static bool has_room_for_purge(const gb_shared_values *v, gb_slice purge)
{
    bool has_room = v->purge_count < GB_SHARED_PURGES_MAX;
    for (uint32_t i = 0; i < v->purge_count && !has_room; i++) {
        has_room = gb_purge_record_names(purge, v->purges[i].id);
    }
    return has_room;
}

static void remove_entry(gb_engine *e, gb_shared_entry *entry)
{
    gb_shared_values *v = gb_values_of(e);
    on_change(e, gb_shared_record(entry), NULL);
    gb_shared_remove(&v->table, entry);
    v->needs_rescan = true; /* it may have hidden a write that is not obsolete */
}

void gb_values_remove_obsolete(gb_engine *e, bool has_all)
{
    gb_shared_values *v = gb_values_of(e);
    v->completeness.obsolete_count = 0;
    gb_table_walk walk = gb_table_walk_start(&v->table.index);
    for (gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        if (write.type == GB_WRITE_PURGE ||
            !(entry->is_obsolete || gb_purge_makes_obsolete(e, &write))) {
            continue;
        }
        if (has_all || !gb_write_is_value(&write)) {
            remove_entry(e, entry);
        } else {
            entry->is_obsolete = true;
            v->completeness.obsolete_count++;
        }
    }
}

static void apply_purge(gb_engine *e, gb_slice purge)
{
    gb_shared_values *v = gb_values_of(e);
    for (uint32_t i = v->purge_count; i-- > 0;) {
        char key[GB_WRITE_OWN_KEY_SIZE];
        if (gb_purge_record_names(purge, v->purges[i].id)) {
            remove_entry(e, gb_shared_find(&v->table, gb_slice_from_str(GB_GROUP_SHARED),
                                           gb_write_own_key(&v->purges[i], key)));
        }
    }
    if (v->completeness.obsolete_count == 0) {
        v->completeness.unsettled_at = e->now;
    }
    v->completeness.look_at = e->now;
    /* A directory does not record removals, so its values may have been gone for long. */
    gb_values_remove_obsolete(e, v->is_restoring);
    gb_purge_cancel(e);
    v->needs_rescan = true;
}

/* ---- Merging --------------------------------------------------------------------------------- */

gb_err gb_values_open_record(const gb_engine *e, const gb_delta *delta, gb_record **out)
{
    gb_err err = gb_record_open(e->allocator, delta, out);
    if (err == GB_OK) {
        (*out)->hash = gb_map_key_hash(e->map, delta->group, delta->key);
    }
    return err;
}

gb_err gb_values_derive(gb_engine *e, gb_slice group, gb_slice key, const gb_write *write,
                        gb_shared_entry *entry)
{
    uint8_t bytes[GB_WRITE_HEADER_SIZE_MAX + GB_MARK_SIZE_MAX];
    const gb_delta delta = {
        .type = GB_VALUE_BYTES, .group = group, .key = key, .value = gb_write_encode(write, bytes)};
    gb_record *record = NULL;
    gb_err err = gb_values_open_record(e, &delta, &record);
    if (err == GB_OK) {
        err = gb_values_put(e, &entry, record);
    }
    if (err == GB_OK) {
        gb_holders_note(e, &gb_values_of(e)->table, entry, NULL, NULL);
    }
    gb_record_release(e->allocator, record);
    return err;
}

/* Two processes of one name can choose the same stamp. The process decides then, because the order
 * of the bytes would change when one of the two values expires. */
static bool beats(const gb_record *record, const gb_write *write, const gb_shared_entry *entry)
{
    const gb_write held = gb_write_view(gb_shared_record(entry));
    if (held.stamp == write->stamp && held.id.process != write->id.process &&
        gb_slice_equal(held.writer, write->writer)) {
        return write->id.process > held.id.process;
    }
    const gb_stamped stamped = gb_stamped_view(gb_record_value(record));
    return gb_shared_wins(entry, &stamped);
}

/* Whether the writer of `write` may have known `other`, which beats it, to be purged. */
static bool may_follow_purge_of(const gb_write *write, const gb_write *other)
{
    uint32_t depth = gb_process_depth(write->id.process);
    return depth == GB_PROCESS_DEPTH_MAX || depth > gb_process_depth(other->id.process);
}

/* A node that lacks a purge record lets a write from a wrong clock win that the loser's writer knew
 * to be purged. So such a loser is marked only by its own writer, or if the depths rule that out.
 * The clock is checked too, because a purge by release 0.3 sets no bounds. */
static gb_err mark_loser(gb_engine *e, const gb_write *loser, const gb_write *winner)
{
    bool is_sure = gb_process_depth(loser->id.process) == 0 ||
                   (uint32_t)loser->id.process == gb_values_process_tag(e->instance) ||
                   (!may_follow_purge_of(loser, winner) &&
                    winner->stamp <= gb_values_wall_us(e) + GB_SHARED_CLOCK_LEAD_MAX);
    return is_sure ? gb_marks_add(e, loser, winner) : GB_OK;
}

static gb_err merge_write(gb_engine *e, const gb_record *record, const gb_write *write,
                          gb_lifetime life, gb_shared_entry **entry)
{
    gb_shared_values *v = gb_values_of(e);
    bool has_rival = *entry != NULL && !(*entry)->is_obsolete;
    /* A member that lacked this mark may have purged the deletion. */
    if (!has_rival && !v->is_restoring && write->stamp <= v->purged_until &&
        gb_marks_naming(e, write->id) != NULL) {
        v->has_refused_marked = true;
        return GB_OK;
    }
    /* An obsolete value waits for its replacement, which an earlier write cannot be. The rescan
     * after the value has gone merges that write again. */
    if (*entry != NULL && !has_rival && !beats(record, write, *entry)) {
        const gb_write obsolete = gb_write_view(gb_shared_record(*entry));
        if (!gb_write_is_value(write) || !may_follow_purge_of(write, &obsolete)) {
            return GB_OK;
        }
        v->needs_rescan = true;
    }
    const gb_write rival = has_rival ? gb_write_view(gb_shared_record(*entry)) : *write;
    bool wins = !has_rival || beats(record, write, *entry);
    gb_err err = GB_OK;
    if (wins) {
        bool has_own_times = life.hides_at != gb_record_expires_us(record);
        err = has_own_times ? gb_lifetime_put(e, entry, record, life)
                            : gb_values_put(e, entry, record);
    }
    if (err != GB_OK || gb_write_id_equal(rival.id, write->id)) {
        return err;
    }
    return wins ? mark_loser(e, &rival, write) : mark_loser(e, write, &rival);
}

static gb_err merge_purge(gb_engine *e, const gb_record *record, const gb_write *write,
                          gb_shared_entry **entry)
{
    if (*entry != NULL || !gb_purge_record_is_valid(write->value) ||
        gb_purge_record_names(write->value, write->id)) {
        return GB_EMALFORMED;
    }
    gb_err err = has_room_for_purge(gb_values_of(e), write->value) ? gb_values_put(e, entry, record)
                                                                   : GB_EKEYS;
    if (err == GB_OK) {
        apply_purge(e, write->value);
    }
    return err;
}

/* Merges a valid write. `*entry` is the entry of its key, or NULL.
 * Errors: GB_EMALFORMED, GB_EKEYS, GB_ENOMEM. */
static gb_err merge(gb_engine *e, const gb_record *record, gb_lifetime life,
                    gb_shared_entry **entry)
{
    gb_shared_values *v = gb_values_of(e);
    if (*entry != NULL &&
        gb_slice_equal(gb_record_value(record), gb_record_value(gb_shared_record(*entry)))) {
        return gb_lifetime_merge(e, *entry, life);
    }
    const gb_write write = gb_write_view(record);
    if (write.type == GB_WRITE_MARK && !gb_mark_is_valid(&write)) {
        return GB_EMALFORMED;
    }
    if (gb_purge_makes_obsolete(e, &write)) {
        return GB_OK;
    }
    if (write.stamp > v->clock && write.stamp <= gb_values_wall_us(e) + GB_SHARED_CLOCK_LEAD_MAX) {
        v->clock = write.stamp;
    }
    if (write.type == GB_WRITE_PURGE || (write.type == GB_WRITE_MARK && write.value.len == 0)) {
        gb_departed_note(e);
    }
    switch (write.type) {
    case GB_WRITE_MARK:
        return *entry != NULL ? gb_marks_merge(e, &write, *entry) : gb_values_put(e, entry, record);
    case GB_WRITE_PURGE:
        return merge_purge(e, record, &write, entry);
    default:
        return merge_write(e, record, &write, life, entry);
    }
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
    gb_err err = after != NULL && gb_write_is_valid(after)
                     ? merge(e, after, gb_lifetime_of_copy(publisher, after), &entry)
                     : GB_EMALFORMED;
    if (err == GB_OK) {
        watch_clock(e, publisher, after);
    }
    const gb_peer *peer = peer_at(e, publisher->slot);
    if (peer != NULL && !peer_is_live(peer)) {
        gb_departed_note(e);
    }
    if (entry != NULL) {
        gb_holders_note(e, &v->table, entry, publisher, after);
    }
    /* The map reports when a copy expires, so the table needs no timers. */
    if (entry != NULL && gb_lifetime_end(e, entry)) {
        entry->has_own_copy_expired = publisher->is_self;
    }
    v->needs_rescan = v->needs_rescan || err == GB_ENOMEM;
}

static gb_lifetime stored_lifetime(const gb_engine *e, const gb_delta *delta, bool has_expired)
{
    if (delta->ttl_ms == 0 && !has_expired) {
        return (gb_lifetime){GB_NO_TIME, GB_NO_TIME};
    }
    uint64_t left_ms = has_expired ? 0 : delta->ttl_ms;
    bool may_be_longer = delta->version > left_ms && !GB_PLANTED(GB_PLANTED_STORED_EXPIRY_TRUSTED);
    uint64_t most_ms = may_be_longer ? earlier(delta->version, UINT32_MAX) : left_ms;
    return (gb_lifetime){e->now + left_ms * ENGINE_MS, e->now + most_ms * ENGINE_MS};
}

gb_err gb_engine_restore_shared(gb_engine *e, gb_time_us now, const gb_delta *delta,
                                bool has_expired)
{
    engine_at(e, now);
    if (!e->shared.is_kept) {
        return GB_EINVAL;
    }
    /* Release 0.3 stored one of its flags. */
    if (gb_slice_equal(delta->group, gb_slice_from_str(GB_SHARED_FLAG_GROUP))) {
        return GB_OK;
    }
    if (!gb_is_shared_group(delta->group) || delta->group.len > GB_GROUP_SIZE_MAX ||
        delta->key.len > GB_KEY_SIZE_MAX || delta->value.len > GB_VALUE_SIZE_MAX ||
        delta->ttl_ms > UINT32_MAX) {
        return GB_EMALFORMED;
    }
    gb_delta copy = *delta;
    copy.ttl_ms = has_expired ? 1 : copy.ttl_ms;
    gb_record *record = NULL;
    if (gb_values_open(e) != GB_OK || gb_values_open_record(e, &copy, &record) != GB_OK) {
        return GB_ENOMEM;
    }
    gb_shared_values *v = gb_values_of(e);
    gb_shared_entry *entry = gb_shared_find_for(&v->table, record);
    v->is_restoring = true;
    v->completeness.is_restored = true;
    gb_err err = gb_write_is_valid(record)
                     ? merge(e, record, stored_lifetime(e, delta, has_expired), &entry)
                     : GB_EMALFORMED;
    if (err == GB_OK && entry != NULL) {
        gb_holders_note(e, &v->table, entry, NULL, NULL);
        (void)gb_lifetime_end(e, entry); /* or in the next walk */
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
    v->has_refused_marked = false;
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
        if (is_published_write(e, r) && gb_shared_find_for(&v->table, r) == NULL &&
            gb_write_is_valid(r)) {
            gb_err err = self_delete(e, GB_LANE_SYSTEM, gb_record_group(r), gb_record_key(r));
            v->needs_rescan = err == GB_ENOMEM;
        }
        gb_record_release(e->allocator, r);
    }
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
    gb_departed_announce(e);
    if (v->needs_rescan) {
        rescan(e);
    }
    if (v->needs_rescan) {
        return e->now + ENGINE_RETRY;
    }
    gb_time_us at = gb_lifetime_work(e);
    /* Until then it would publish what other members hold, or have deleted. */
    if (has_lanes) {
        at = earlier(at, gb_holders_act(e, &v->table));
    }
    at = earlier(at, gb_completeness_work(e, has_lanes));
    if (!has_lanes) {
        gb_purge_cancel(e);
        return at;
    }
    at = earlier(at, gb_departed_work(e));
    at = earlier(at, gb_purge_work(e));
    /* Withdraws what a purge has just removed, before the links are fed. */
    if (v->needs_rescan) {
        rescan(e);
    }
    return earlier(at, v->table.changed_at);
}

void gb_values_hand_over(gb_engine *e)
{
    if (gb_values_of(e) != NULL && e->own.kept == NULL) {
        gb_holders_hand_over(e, &gb_values_of(e)->table);
    }
}
