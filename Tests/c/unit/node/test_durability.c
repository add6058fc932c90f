/* SPDX-License-Identifier: Apache-2.0 */
/* test_durability.c: gb_node_sync, transient keys, and what a node stores when its disk is full. */
#include <goferbroke_backup.h>
#include <goferbroke_bridge.h>

#include "kit/kit.h"
#include "node/node.h"
#include "platform/alloc.h"
#include "platform/limits.h"
#include "store/journal.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

typedef struct stored_node {
    kit kit;
    gb_node *node;
    char journal[96];
    struct rlimit file_size_limit;
} stored_node;

static void stored_open(stored_node *s, gb_test *t, gb_node_options options)
{
    kit_open(&s->kit, t);
    options.data_directory = kit_directory(&s->kit);
    s->node = kit_node(&s->kit, &options);
    (void)snprintf(s->journal, sizeof s->journal, "%s/journal", options.data_directory);
    expect_int(getrlimit(RLIMIT_FSIZE, &s->file_size_limit), 0);
}

static void make_room(stored_node *s)
{
    gb_test *t = s->kit.t;
    expect_int(setrlimit(RLIMIT_FSIZE, &s->file_size_limit), 0);
}

static void stored_close(stored_node *s)
{
    gb_test *t = s->kit.t;
    make_room(s);
    expect_ok(gb_node_close(s->node));
    kit_close(&s->kit);
}

/* A limit on file size stands in for a full disk. The folder prevents compaction, which on a full
 * disk would have no room for a second journal. */
static void leave_room(stored_node *s, size_t room)
{
    gb_test *t = s->kit.t;
    char blocker[128];
    (void)snprintf(blocker, sizeof blocker, "%s.new", s->journal);
    expect_int(mkdir(blocker, 0700), 0);
    struct stat file;
    expect_int(stat(s->journal, &file), 0);
    struct rlimit limit = {(rlim_t)file.st_size + room, s->file_size_limit.rlim_max};
    (void)signal(SIGXFSZ, SIG_IGN);
    expect_int(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

/* Returns the size of the value that a restart after a crash would find now, or -1. */
static long size_on_disk(const stored_node *s, const char *key)
{
    FILE *file = fopen(s->journal, "rb");
    if (file == NULL) {
        return -1;
    }
    gb_journal_content content;
    long size = -1;
    if (gb_journal_load(gb_allocator_default(), file, GB_JOURNAL_OWN, 0, &content, NULL) == GB_OK) {
        for (size_t i = 0; i < content.count; i++) {
            const gb_record *record = content.deltas[i].record;
            if (gb_slice_equal(gb_record_key(record), gb_slice_from_str(key))) {
                size = record->value_size;
            }
        }
    }
    gb_journal_content_deinit(gb_allocator_default(), &content);
    (void)fclose(file);
    return size;
}

static gb_err set_sized(gb_node *node, const char *key, size_t size)
{
    static const uint8_t zeros[GB_MIB];
    return gb_node_set(node, GB_LANE_USER, gb_slice_from_str("test"), gb_slice_from_str(key),
                       GB_VALUE_BYTES, gb_slice_make(zeros, size), 0);
}

static gb_err sync_key(gb_node *node, const char *key)
{
    return gb_node_sync_key(node, gb_slice_from_str("test"), gb_slice_from_str(key), NULL);
}

static gb_err delete_key(gb_node *node, const char *key)
{
    return gb_node_delete(node, GB_LANE_USER, gb_slice_from_str("test"), gb_slice_from_str(key));
}

GB_TEST(durability, sync_needs_a_data_directory)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = kit_join(&k, "a", 0);
    gb_err_info info;
    expect_err(gb_node_sync(node, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "no data directory"));
    expect_ok(gb_node_storage_error(node, NULL));
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

GB_TEST(durability, sync_covers_more_changes_than_one_turn_applies)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(gb_node_sync(s.node, NULL));
    char key[16];
    for (int i = 0; i < 4 * GB_SETS_PER_TURN_MAX; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        expect_ok(set_sized(s.node, key, 1));
    }
    expect_ok(delete_key(s.node, "k0"));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_int(size_on_disk(&s, key), 1);
    expect_int(size_on_disk(&s, "k0"), -1);
    stored_close(&s);
}

typedef struct writer {
    stored_node *stored;
    char key[2];
    int failures;
} writer;

static void *write_and_sync(void *user)
{
    writer *w = user;
    for (long size = 1; size <= 25; size++) {
        bool is_stored = set_sized(w->stored->node, w->key, (size_t)size) == GB_OK &&
                         gb_node_sync(w->stored->node, NULL) == GB_OK &&
                         size_on_disk(w->stored, w->key) == size;
        w->failures += is_stored ? 0 : 1;
    }
    return NULL;
}

GB_TEST(durability, each_of_several_threads_finds_its_change_on_disk)
{
    enum { COUNT = 4 };
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    pthread_t threads[COUNT];
    writer writers[COUNT];
    for (int i = 0; i < COUNT; i++) {
        writers[i] = (writer){.stored = &s, .key = {(char)('a' + i)}};
        expect_int(pthread_create(&threads[i], NULL, write_and_sync, &writers[i]), 0);
    }
    int failures = 0;
    for (int i = 0; i < COUNT; i++) {
        expect_int(pthread_join(threads[i], NULL), 0);
        failures += writers[i].failures;
    }
    expect_int(failures, 0);
    stored_close(&s);
}

GB_TEST(durability, sync_stores_changes_that_flow_control_holds_back)
{
    gb_node_options options = kit_options("a");
    options.settings.gossip_mode = GB_GOSSIP_PAPER;
    options.settings.flow_under_count = UINT32_MAX;
    stored_node s;
    stored_open(&s, t, options);
    expect_ok(gb_node_join(s.node));
    gb_node *other = kit_join(&s.kit, "b", gb_node_port(s.node));
    kit_expect_event(&s.kit, s.node, GB_EVENT_PACING);
    char key[16];
    for (int i = 0; i < 1000; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        expect_ok(set_sized(s.node, key, 1));
    }
    expect_ok(gb_node_sync(s.node, NULL));
    expect_int(size_on_disk(&s, key), 1);
    expect_true(kit_has(other, "a", key, NULL));
    expect_ok(gb_node_close(other));
    stored_close(&s);
}

GB_TEST(durability, sync_replaces_a_journal_that_was_removed)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(set_sized(s.node, "k", 1));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_int(unlink(s.journal), 0);
    expect_ok(gb_node_sync(s.node, NULL));
    expect_int(size_on_disk(&s, "k"), 1);
    stored_close(&s);
}

static bool storage_has_recovered(void *node)
{
    return gb_node_storage_error(node, NULL) == GB_OK;
}

GB_TEST(durability, a_large_value_does_not_block_small_ones_and_is_retried)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    leave_room(&s, 64 * GB_KIB);
    expect_ok(set_sized(s.node, "large", 100000));
    gb_err_info info;
    expect_err(gb_node_sync(s.node, &info), GB_ESTORE);
    expect_int(info.system_code, -EFBIG);
    expect_ok(set_sized(s.node, "small", 1));
    expect_err(gb_node_sync(s.node, NULL), GB_ESTORE);
    expect_int(size_on_disk(&s, "small"), 1);
    expect_ok(sync_key(s.node, "small"));
    expect_err(sync_key(s.node, "large"), GB_ESTORE);
    expect_err(gb_node_storage_error(s.node, &info), GB_ESTORE);
    expect_not_null(strstr(info.text, kit_directory(&s.kit)));

    make_room(&s);
    kit_wait(&s.kit, "the retry succeeds", storage_has_recovered, s.node);
    expect_int(size_on_disk(&s, "large"), 100000);
    stored_close(&s);
}

GB_TEST(durability, replacing_the_value_that_did_not_fit_ends_the_failure)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    leave_room(&s, 64 * GB_KIB);
    expect_ok(set_sized(s.node, "k", 100000));
    expect_err(gb_node_sync(s.node, NULL), GB_ESTORE);
    expect_ok(set_sized(s.node, "k", 2));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_ok(gb_node_storage_error(s.node, NULL));
    expect_int(size_on_disk(&s, "k"), 2);
    stored_close(&s);
}

GB_TEST(durability, deletions_get_the_last_room)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(set_sized(s.node, "old", 1000));
    expect_ok(gb_node_sync(s.node, NULL));
    leave_room(&s, 0);
    expect_ok(set_sized(s.node, "n", 1));
    expect_ok(delete_key(s.node, "old"));
    expect_err(gb_node_sync(s.node, NULL), GB_ESTORE);
    struct rlimit limit;
    expect_int(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur += 50; /* enough for either entry, but not for both */
    expect_int(setrlimit(RLIMIT_FSIZE, &limit), 0);
    expect_err(gb_node_sync(s.node, NULL), GB_ESTORE);
    expect_int(size_on_disk(&s, "old"), -1);
    expect_int(size_on_disk(&s, "n"), -1);

    gb_err_info info;
    expect_err(gb_node_close_with_info(s.node, &info), GB_ESTORE);
    expect_int(info.system_code, -EFBIG);
    s.node = NULL;
    stored_close(&s);
}

GB_TEST(durability, small_values_are_stored_after_large_ones_overflow_the_backlog)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    leave_room(&s, 64 * GB_KIB);
    expect_ok(set_sized(s.node, "before", 1));
    char key[16];
    for (size_t i = 0; i < GB_JOURNAL_BUFFER_MAX / GB_MIB + 2; i++) {
        (void)snprintf(key, sizeof key, "large%zu", i);
        expect_ok(set_sized(s.node, key, GB_MIB));
    }
    expect_ok(set_sized(s.node, "after", 1));
    expect_err(gb_node_sync(s.node, NULL), GB_ESTORE);
    expect_int(size_on_disk(&s, "before"), 1);
    expect_int(size_on_disk(&s, "after"), 1);
    expect_ok(sync_key(s.node, "after"));
    expect_err(sync_key(s.node, "large0"), GB_ESTORE);
    expect_err(sync_key(s.node, key), GB_ESTORE);

    make_room(&s);
    char blocker[128];
    (void)snprintf(blocker, sizeof blocker, "%s.new", s.journal);
    expect_int(rmdir(blocker), 0);
    kit_wait(&s.kit, "the retry succeeds", storage_has_recovered, s.node);
    expect_int(size_on_disk(&s, "large0"), GB_MIB);
    expect_int(size_on_disk(&s, key), GB_MIB);
    stored_close(&s);
}

/* ---- Transient keys -------------------------------------------------------------------------- */

static gb_err set_transient(gb_node *node, const char *key)
{
    return gb_node_set_transient(node, gb_slice_from_str("test"), gb_slice_from_str(key),
                                 GB_VALUE_STRING, gb_slice_from_str("online"));
}

static gb_err set_with_ttl(gb_node *node, const char *key, uint64_t ttl_ms)
{
    return gb_node_set(node, GB_LANE_USER, gb_slice_from_str("test"), gb_slice_from_str(key),
                       GB_VALUE_STRING, gb_slice_from_str("away"), ttl_ms);
}

/* The node writes a journal that was removed again from its map, as in a compaction. */
static void rewrite_journal(stored_node *s)
{
    gb_test *t = s->kit.t;
    expect_int(unlink(s->journal), 0);
    expect_ok(gb_node_sync(s->node, NULL));
    expect_int(access(s->journal, F_OK), 0);
}

static void restart(stored_node *s)
{
    gb_test *t = s->kit.t;
    gb_node_options options = kit_options("a");
    options.data_directory = kit_directory(&s->kit);
    expect_ok(gb_node_close(s->node));
    s->node = kit_node(&s->kit, &options);
}

typedef struct listed_keys {
    gb_node *node;
    _Atomic int count; /* -1 until the loop has counted */
} listed_keys;

static void count_listed(void *user)
{
    listed_keys *listed = user;
    atomic_store(&listed->count, (int)gb_store_transients(listed->node->store)->keys.count);
}

static int listed_count(gb_node *node)
{
    listed_keys listed = {.node = node, .count = -1};
    if (gb_bridge_post_job(node, count_listed, &listed) != GB_OK) {
        return -1;
    }
    while (atomic_load(&listed.count) < 0) {
        (void)usleep(100);
    }
    return atomic_load(&listed.count);
}

static bool lists_no_key(void *node)
{
    return listed_count(node) == 0;
}

static void replace_journal(stored_node *s, struct gb_backup *backup)
{
    gb_test *t = s->kit.t;
    size_t index = 0;
    uint64_t size = 0;
    while (strcmp(gb_backup_file(backup, index, &size), "journal") != 0) {
        index++;
    }
    uint8_t bytes[1024];
    expect_true(size <= sizeof bytes);
    expect_ok(gb_backup_read(backup, index, bytes, (size_t)size));
    FILE *file = fopen(s->journal, "wb");
    expect_not_null(file);
    expect_uint(fwrite(bytes, 1, (size_t)size, file), size);
    expect_int(fclose(file), 0);
}

GB_TEST(transient, a_backup_has_neither_them_nor_later_changes)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(kit_set(s.node, "kept", "old"));
    expect_ok(set_transient(s.node, "k"));
    expect_ok(gb_node_sync(s.node, NULL));
    struct gb_backup *backup = NULL;
    expect_ok(gb_bridge_backup_open(s.node, &backup));
    expect_ok(kit_set(s.node, "kept", "new"));
    expect_ok(gb_node_close(s.node));
    replace_journal(&s, backup);
    gb_backup_close(backup);

    s.node = NULL;
    restart(&s);
    expect_true(kit_has(s.node, "a", "kept", "old"));
    expect_true(kit_has(s.node, "a", "k", NULL));
    stored_close(&s);
}

GB_TEST(transient, without_a_data_directory_it_is_a_plain_set)
{
    kit k;
    kit_open(&k, t);
    gb_node *a = kit_join(&k, "a", 0);
    gb_node *b = kit_join(&k, "b", gb_node_port(a));
    expect_ok(set_transient(a, "k"));
    expect_true(kit_has(a, "a", "k", "online"));
    kit_wait_value(&k, b, "a", "k", "online");
    const gb_slice text = gb_slice_from_str("x");
    expect_err(
        gb_node_set_transient(a, gb_slice_from_str(GB_GROUP_SYSTEM), text, GB_VALUE_STRING, text),
        GB_EGROUP);
    expect_err(gb_node_set_transient(a, text, text, GB_VALUE_TOMBSTONE, text), GB_ETYPE);
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

GB_TEST(transient, a_clean_close_restores_only_ordinary_keys)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(kit_set(s.node, "replaced", "stored"));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_ok(set_transient(s.node, "replaced"));
    expect_ok(set_transient(s.node, "new"));
    expect_ok(kit_set(s.node, "ordinary", "stored"));
    for (int i = 0; i < 2; i++) {
        restart(&s);
        expect_true(kit_has(s.node, "a", "replaced", NULL));
        expect_true(kit_has(s.node, "a", "new", NULL));
        expect_true(kit_has(s.node, "a", "ordinary", "stored"));
        /* The second close has to rewrite the journal. */
        expect_ok(set_transient(s.node, "new"));
        expect_int(unlink(s.journal), 0);
    }
    stored_close(&s);
}

/* Each key is named by its history, with one digit of base 4 for each change. */
enum { HISTORY_LENGTH = 4, HISTORY_COUNT = 1 << 2 * HISTORY_LENGTH };
typedef enum history_change { PLAIN_SET, ORDERED_SET, TRANSIENT_SET, DELETION } history_change;
typedef enum history_state { KEY_ABSENT, KEY_STORED, KEY_TRANSIENT } history_state;

typedef struct histories {
    gb_node *node;
    int step_from;
    int step_to_excluded;
    history_state states[HISTORY_COUNT];
    int wrong_result_count;
    atomic_bool is_done;
} histories;

static void history_apply(histories *h, int history, history_change change)
{
    char key[16];
    (void)snprintf(key, sizeof key, "k%d", history);
    history_state *state = &h->states[history];
    gb_err expected = change == DELETION && *state == KEY_ABSENT ? GB_ENOTFOUND : GB_OK;
    gb_err err;
    if (change == DELETION) {
        err = delete_key(h->node, key);
        *state = KEY_ABSENT;
    } else if (change == TRANSIENT_SET) {
        err = set_transient(h->node, key);
        *state = KEY_TRANSIENT;
    } else {
        err = change == PLAIN_SET
                  ? kit_set(h->node, key, "x")
                  : gb_node_set_ordered(h->node, gb_slice_from_str("test"), gb_slice_from_str(key),
                                        GB_VALUE_STRING, gb_slice_from_str("x"), 0);
        *state = *state == KEY_ABSENT ? KEY_STORED : *state;
    }
    h->wrong_result_count += err == expected ? 0 : 1;
}

/* It runs on the loop, so that the changes of one key replace each other in the pending queue. */
static void histories_advance(void *user)
{
    histories *h = user;
    for (int history = 0; history < HISTORY_COUNT; history++) {
        for (int step = h->step_from; step < h->step_to_excluded; step++) {
            history_apply(h, history, (history_change)(history >> 2 * step & 3));
        }
    }
    atomic_store(&h->is_done, true);
}

static bool histories_are_done(void *user)
{
    return atomic_load(&((histories *)user)->is_done);
}

static void expect_histories_on_disk(stored_node *s, const histories *h)
{
    gb_test *t = s->kit.t;
    FILE *file = fopen(s->journal, "rb");
    expect_not_null(file);
    gb_journal_content content;
    expect_ok(gb_journal_load(gb_allocator_default(), file, GB_JOURNAL_OWN, 0, &content, NULL));
    (void)fclose(file);
    bool is_on_disk[HISTORY_COUNT] = {false};
    for (size_t i = 0; i < content.count; i++) {
        gb_slice name = gb_record_key(content.deltas[i].record);
        char key[16] = "";
        memcpy(key, name.base, name.len);
        is_on_disk[strtol(key + 1, NULL, 10)] = true;
    }
    gb_journal_content_deinit(gb_allocator_default(), &content);
    int transient_count = 0;
    for (int history = 0; history < HISTORY_COUNT; history++) {
        expect_int(is_on_disk[history], h->states[history] == KEY_STORED);
        transient_count += h->states[history] == KEY_TRANSIENT ? 1 : 0;
    }
    expect_int(listed_count(s->node), transient_count);
}

/* The loop runs after each step whose bit is set in `pauses`, and after the last one. */
static void check_histories(stored_node *s, int pauses)
{
    gb_test *t = s->kit.t;
    histories h = {.node = s->node};
    for (int step = 0; step < HISTORY_LENGTH; step++) {
        if ((pauses >> step & 1) == 0 && step + 1 < HISTORY_LENGTH) {
            continue;
        }
        h.step_from = h.step_to_excluded;
        h.step_to_excluded = step + 1;
        atomic_store(&h.is_done, false);
        expect_ok(gb_bridge_post_job(s->node, histories_advance, &h));
        kit_wait(&s->kit, "the changes are made", histories_are_done, &h);
        expect_int(h.wrong_result_count, 0);
        expect_ok(gb_node_sync(s->node, NULL));
        expect_histories_on_disk(s, &h);
    }
    rewrite_journal(s);
    expect_histories_on_disk(s, &h);
}

GB_TEST(transient, the_disk_is_right_after_every_order_of_changes)
{
    for (int pauses = 0; pauses < 1 << (HISTORY_LENGTH - 1); pauses++) {
        stored_node s;
        stored_open(&s, t, kit_options("a"));
        check_histories(&s, pauses);
        stored_close(&s);
    }
}

GB_TEST(transient, the_disk_is_right_while_flow_control_holds_changes_back)
{
    gb_node_options options = kit_options("a");
    options.settings.gossip_mode = GB_GOSSIP_PAPER;
    options.settings.flow_under_count = UINT32_MAX;
    stored_node s;
    stored_open(&s, t, options);
    expect_ok(gb_node_join(s.node));
    gb_node *other = kit_join(&s.kit, "b", gb_node_port(s.node));
    kit_expect_event(&s.kit, s.node, GB_EVENT_PACING);
    check_histories(&s, (1 << HISTORY_LENGTH) - 1);
    expect_true(kit_has(s.node, "a", "k170", "online"));
    expect_true(kit_has(other, "a", "k170", NULL));
    expect_ok(gb_node_close(other));
    stored_close(&s);
}

GB_TEST(transient, a_key_is_ordinary_again_after_its_ttl)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(set_transient(s.node, "lasting"));
    expect_ok(set_with_ttl(s.node, "lasting", 3600000));
    expect_ok(set_transient(s.node, "expired"));
    expect_ok(set_with_ttl(s.node, "expired", 1));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_int(size_on_disk(&s, "lasting"), -1);
    kit_wait_value(&s.kit, s.node, "a", "expired", NULL);
    expect_ok(set_sized(s.node, "expired", 1));
    expect_ok(set_sized(s.node, "lasting", 1));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_int(size_on_disk(&s, "expired"), 1);
    expect_int(size_on_disk(&s, "lasting"), -1);
    stored_close(&s);
}

GB_TEST(transient, expired_keys_are_freed)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(set_transient(s.node, "early"));
    expect_ok(set_with_ttl(s.node, "early", 1));
    /* This one outlasts the first sweep. */
    expect_ok(set_transient(s.node, "late"));
    expect_ok(set_with_ttl(s.node, "late", 1200));
    expect_ok(gb_node_sync(s.node, NULL));
    kit_wait(&s.kit, "no key is listed", lists_no_key, s.node);
    stored_close(&s);
}

GB_TEST(transient, changes_need_no_room_on_the_disk)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(gb_node_sync(s.node, NULL));
    leave_room(&s, 0);
    expect_ok(set_transient(s.node, "k"));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_ok(set_sized(s.node, "k", 100000));
    expect_ok(sync_key(s.node, "k"));
    expect_ok(delete_key(s.node, "k"));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_ok(gb_node_storage_error(s.node, NULL));
    stored_close(&s);
}

GB_TEST(transient, sync_fails_until_the_former_value_has_left_a_full_disk)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(set_sized(s.node, "replaced", 1));
    expect_ok(gb_node_sync(s.node, NULL));
    leave_room(&s, 0);
    expect_ok(set_transient(s.node, "replaced"));
    expect_ok(set_transient(s.node, "new"));
    expect_ok(set_sized(s.node, "ordinary", 1));
    expect_err(sync_key(s.node, "replaced"), GB_ESTORE);
    expect_ok(sync_key(s.node, "new"));

    make_room(&s);
    kit_wait(&s.kit, "the retry succeeds", storage_has_recovered, s.node);
    expect_int(size_on_disk(&s, "replaced"), -1);
    expect_int(size_on_disk(&s, "new"), -1);
    expect_int(size_on_disk(&s, "ordinary"), 1);
    stored_close(&s);
}

/* The node accepts the set, and its engine refuses it. */
static void set_then_leave(void *user)
{
    gb_node *node = user;
    (void)set_transient(node, "k");
    gb_engine_leave(node->engine, gb_now());
}

static bool has_left(void *node)
{
    return kit_members(node, GB_STATUS_LEFT) == 1;
}

GB_TEST(transient, a_refused_set_keeps_the_stored_value)
{
    stored_node s;
    stored_open(&s, t, kit_options("a"));
    expect_ok(set_sized(s.node, "k", 1));
    expect_ok(gb_node_sync(s.node, NULL));
    expect_ok(gb_bridge_post_job(s.node, set_then_leave, s.node));
    kit_wait(&s.kit, "the node has left", has_left, s.node);
    expect_err(gb_node_sync(s.node, NULL), GB_ECLOSED);
    rewrite_journal(&s);
    expect_int(size_on_disk(&s, "k"), 1);
    stored_close(&s);
}
