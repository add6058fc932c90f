/* SPDX-License-Identifier: Apache-2.0 */
/* test_durability.c: gb_node_sync, and what a node stores when its disk is full. */
#include "kit/kit.h"
#include "platform/alloc.h"
#include "platform/limits.h"
#include "store/journal.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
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
