/* SPDX-License-Identifier: Apache-2.0 */
/* persist.c: a node and its data directory, on the loop. */
#include "node/persist.h"

#include "engine/driver.h"
#include "node/problems.h"
#include "node/sync.h"
#include "platform/err_info.h"
#include "state/map.h"

#include <inttypes.h>
#include <stdio.h>

/* How soon it is looked for somebody to remember, as long as nobody is. */
#define ADDRESSES_FIRST_US ((gb_time_us)1000000)

static void on_store_stopped(void *user)
{
    gb_node_check_gone(user);
}

static void on_store_changed(void *user, int before, int status)
{
    gb_node *node = user;
    gb_err_info result;
    gb_err err = gb_store_describe(node->store, status, &result);
    gb_check_storage(&node->problems, &result);
    if (before == 0) {
        gb_node_notify_limit(node, err, result.text);
    }
}

static void on_dropped_saved(void *user, const gb_drop_report *report)
{
    gb_node *node = user;
    gb_report_dropped(&node->problems, report, node->metrics.data_directory);
}

gb_err gb_node_start_store(gb_node *node)
{
    node->addresses_at = gb_now() + ADDRESSES_FIRST_US;
    static const gb_store_hooks hooks = {.stopped = on_store_stopped,
                                         .changed = on_store_changed,
                                         .synced = gb_node_on_synced,
                                         .saved_dropped = on_dropped_saved};
    return gb_store_start(node->store, node->loop, node->engine, &hooks, node);
}

void gb_node_on_shared(void *user, const gb_record *record)
{
    gb_node *node = user;
    gb_node_note_shared(node);
    if (node->store != NULL) {
        gb_store_shared_changed(node->store, record);
    }
}

void gb_node_on_shared_drops(void *user, gb_record *const *records, size_t count)
{
    gb_node *node = user;
    if (node->store != NULL) {
        gb_store_save_dropped(node->store, records, count);
    } else {
        gb_report_dropped(&node->problems, &(gb_drop_report){.count = count}, NULL);
    }
}

void gb_node_store_generation(gb_node *node, uint64_t generation)
{
    if (node->store == NULL) {
        return;
    }
    /* The one write that the loop waits for: nothing of the new generation may leave before it, and
     * it comes once in a life, if at all. */
    gb_err_info info;
    gb_err err = gb_store_write_generation(node->store, generation, &info);
    if (err != GB_OK) {
        gb_node_notify_limit(node, err, info.text);
    }
}

static uint32_t read_stored_seeds(const gb_node *node, gb_address seeds[GB_SEEDS_MAX])
{
    uint32_t count = 0;
    while (count < GB_SEEDS_MAX &&
           gb_store_address(node->store, count, &seeds[count].host, &seeds[count].port)) {
        seeds[count].scope = GB_SCOPE_PUBLIC;
        count++;
    }
    return count;
}

void gb_node_restore_identity(gb_node *node)
{
    gb_address stored[GB_SEEDS_MAX];
    gb_engine_restore_identity(node->engine, gb_store_cluster_ids(node->store), stored,
                               read_stored_seeds(node, stored));
}

void gb_node_store_identity(gb_node *node)
{
    gb_cluster_ids ids = gb_engine_ids_to_store(node->engine);
    gb_store_set_cluster_ids(node->store, &ids);
}

size_t gb_bridge_save_identity(const gb_engine *engine, uint8_t out[GB_BRIDGE_IDENTITY_SIZE])
{
    gb_cluster_ids ids = gb_engine_ids_to_store(engine);
    return gb_cluster_ids_encode(&ids, out).len;
}

void gb_bridge_restore_identity(gb_engine *engine, gb_slice ids, const gb_address *addresses,
                                uint32_t count)
{
    gb_cluster_ids decoded = {0};
    (void)gb_cluster_ids_decode(ids, &decoded);
    gb_engine_restore_identity(engine, &decoded, addresses, count);
}

void gb_node_dial_stored(gb_node *node, gb_time_us now)
{
    if (node->store != NULL) {
        gb_address seeds[GB_SEEDS_MAX];
        gb_engine_join_stored(node->engine, now, seeds, read_stored_seeds(node, seeds));
    }
}

void gb_node_use_stored_seeds(gb_node *node)
{
    if (node->seeds_are_own || node->store == NULL) {
        return;
    }
    node->seeds_are_own = true; /* once */
    gb_address seeds[GB_SEEDS_MAX];
    uint32_t count = read_stored_seeds(node, seeds);
    if (count > 0) {
        (void)gb_engine_set_seeds(node->engine, gb_now(), seeds, count);
        gb_engine_mark_seeds_stored(node->engine);
        gb_node_mark_dirty(node);
    }
}

void gb_node_store_addresses(gb_node *node, gb_time_us now)
{
    node->addresses_at = now + (gb_time_us)GB_STORED_ADDRESSES_PAUSE_MS * 1000;
    gb_node_store_identity(node);
    const gb_member_list *members = atomic_load(&node->members);
    gb_buf encoded;
    gb_buf_init(&encoded, node->allocator, 64 * GB_KIB);
    uint32_t count = 0;
    const gb_member *member;
    for (uint32_t at = 0;
         count < GB_STORED_ADDRESSES_MAX && (member = gb_member_list_next(members, &at)) != NULL;) {
        bool is_other = (member->flags & GB_MEMBER_IS_SELF) == 0;
        bool is_there = member->status == GB_STATUS_ALIVE || member->status == GB_STATUS_SUSPECT;
        if (is_other && is_there && member->host.len > 0 && member->port != 0) {
            gb_store_encode_address(&encoded, member->host, member->port);
            count++;
        }
    }
    if (count > 0) {
        gb_store_set_addresses(node->store, &encoded, count);
    } else {
        /* Alone: what an earlier life knew is worth more than nothing. Who comes is stored soon, so
         * that a life of less than a pause leaves somebody to start from. */
        node->addresses_at = now + ADDRESSES_FIRST_US;
    }
    gb_buf_deinit(&encoded);
}
