/* SPDX-License-Identifier: Apache-2.0 */
/* own_changes.c: the loop gives the host's changes to the engine and the store. */
#include "node/own_changes.h"

#include "engine/driver.h"
#include "state/map.h"
#include "state/own_size.h"

#include <stdio.h>

#define RETRY_PAUSE_US 10000

static void change_failed(gb_node *node, const gb_record *record, gb_err err)
{
    char text[GB_ERROR_TEXT_MAX + 1];
    gb_slice group = gb_record_group(record);
    gb_slice key = gb_record_key(record);
    (void)snprintf(text, sizeof text, "%s %.*s %.*s: %s",
                   gb_record_is_tombstone(record) ? "delete" : "set",
                   (int)(group.len > 60 ? 60 : group.len), (const char *)group.base,
                   (int)(key.len > 100 ? 100 : key.len), (const char *)key.base, gb_strerror(err));
    gb_node_notify_limit(node, err, text);
}

static gb_err change_engine(gb_node *node, const gb_pending_change *change, gb_time_us now)
{
    const gb_record *record = change->record;
    gb_slice group = gb_record_group(record);
    gb_slice key = gb_record_key(record);
    if (gb_record_is_tombstone(record)) {
        return gb_engine_delete(node->engine, now, change->lane, group, key);
    }
    if (change->is_ordered) {
        return gb_engine_set_ordered(node->engine, now, group, key, record->type,
                                     gb_record_value(record), gb_record_ttl_ms(record));
    }
    return gb_engine_set(node->engine, now, change->lane, group, key, record->type,
                         gb_record_value(record), gb_record_ttl_ms(record));
}

static gb_err change_engine_and_store(gb_node *node, const gb_pending_change *change,
                                      gb_time_us now)
{
    gb_transients *transients = gb_store_transients(node->store);
    gb_transient_step step;
    gb_err err = gb_transients_prepare(transients, change, now, &step);
    if (err == GB_OK) {
        err = change_engine(node, change, now);
    }
    if (err != GB_OK) {
        gb_transients_cancel(transients, change->record, step);
        return err;
    }
    gb_transients_commit(transients, change->record, step);
    gb_store_changed(node->store, change->record, step);
    return GB_OK;
}

/* Errors: GB_EAGAIN (later), else it is settled. */
static gb_err apply_change(gb_node *node, const gb_pending_change *change, gb_time_us now)
{
    bool is_stored = node->store != NULL && change->lane == GB_LANE_USER;
    gb_err err =
        is_stored ? change_engine_and_store(node, change, now) : change_engine(node, change, now);
    if (err == GB_EAGAIN || err == GB_EFULL) {
        return GB_EAGAIN;
    }
    if (is_stored && err != GB_OK && err != GB_ENOTFOUND) {
        node->sync.dropped = err;
        node->sync.ever_dropped = err != GB_ECLOSED ? err : node->sync.ever_dropped;
    }
    if (err != GB_OK && err != GB_ECLOSED && err != GB_ENOTFOUND) {
        /* It was checked before; what can still come is memory, or a key too many by a hair. */
        change_failed(node, change->record, err);
    }
    return GB_OK;
}

void gb_node_count_keys(gb_node *node)
{
    gb_pending_note_size(&node->pending, gb_map_own_size(node->map));
    gb_pending_count_keys(&node->pending, gb_map_own_key_count(node->map),
                          gb_map_own_config_key_count(node->map));
}

bool gb_node_apply_pending(gb_node *node, gb_time_us now)
{
    node->retry_at = UINT64_MAX;
    size_t size = 0;
    for (uint32_t i = 0; i < GB_SETS_PER_TURN_MAX && size < GB_SETS_SIZE_PER_TURN_MAX; i++) {
        bool is_busy = false;
        const gb_pending_change *change = gb_pending_next(&node->pending, &is_busy);
        if (change == NULL) {
            return is_busy;
        }
        size += change->record->value_size;
        if (apply_change(node, change, now) != GB_OK) {
            node->retry_at = now + RETRY_PAUSE_US;
            return false;
        }
        /* Before the change is put away: a key counts here or there, never in neither. */
        gb_node_count_keys(node);
        gb_pending_applied(&node->pending);
    }
    return true;
}

bool gb_node_leave_if_drained(gb_node *node, gb_time_us now)
{
    if (!gb_engine_is_drained(node->engine)) {
        return false;
    }
    /* Every change that was accepted is sent and stored, so none is accepted from now on. */
    gb_pending_close(&node->pending);
    while (gb_node_apply_pending(node, now)) {
    }
    gb_engine_leave(node->engine, now);
    return true;
}

void gb_node_drain(gb_node *node, gb_time_us now)
{
    gb_engine_drain(node->engine, now);
    (void)gb_node_leave_if_drained(node, now);
}
