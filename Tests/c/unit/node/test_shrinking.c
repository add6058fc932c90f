/* SPDX-License-Identifier: Apache-2.0 */
/* test_shrinking.c: a node's directory and memory shrink with its data, without a restart. */
#include "engine/core/context.h"
#include "kit/kit.h"
#include "node/commands.h"
#include "node/footprint.h"
#include "node/node.h"
#include "platform/limits.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define VALUE_SIZE 4000U
#define VALUE_COUNT 200U
#define FULL_SIZE ((off_t)VALUE_SIZE * VALUE_COUNT)
#define GROUP gb_slice_from_str("test")

typedef struct holder {
    kit kit;
    gb_node *node;
    bool is_shared;
    off_t size_max; /* for journal_is_small */
} holder;

static void open_node(holder *h)
{
    gb_test *t = h->kit.t;
    gb_node_options options = kit_options("a");
    options.data_directory = kit_directory(&h->kit);
    h->node = kit_node(&h->kit, &options);
    expect_ok(gb_node_join(h->node));
}

static void close_holder(holder *h)
{
    gb_test *t = h->kit.t;
    expect_ok(gb_node_close(h->node));
    kit_close(&h->kit);
}

static gb_slice key_of(uint32_t number, char text[16])
{
    (void)snprintf(text, 16, "%u", number);
    return gb_slice_from_str(text);
}

static void set_values(holder *h, uint32_t count, uint64_t ttl_ms)
{
    gb_test *t = h->kit.t;
    static const uint8_t bytes[VALUE_SIZE];
    const gb_slice value = gb_slice_make(bytes, sizeof bytes);
    for (uint32_t i = 0; i < count; i++) {
        char text[16];
        const gb_slice key = key_of(i, text);
        expect_ok(
            h->is_shared
                ? gb_node_set_shared(h->node, GROUP, key, GB_VALUE_BYTES, value, ttl_ms, NULL)
                : gb_node_set(h->node, GB_LANE_USER, GROUP, key, GB_VALUE_BYTES, value, ttl_ms));
    }
}

static void delete_values(holder *h, uint32_t first, uint32_t end)
{
    gb_test *t = h->kit.t;
    for (uint32_t i = first; i < end; i++) {
        char text[16];
        const gb_slice key = key_of(i, text);
        expect_ok(h->is_shared ? gb_node_delete_shared(h->node, GROUP, key, NULL)
                               : gb_node_delete(h->node, GB_LANE_USER, GROUP, key));
    }
}

static struct stat journal_of(holder *h)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/%s", kit_directory(&h->kit),
                   h->is_shared ? "shared" : "journal");
    struct stat file;
    return stat(path, &file) == 0 ? file : (struct stat){0};
}

static bool journal_is_full(void *user)
{
    return journal_of(user).st_size > FULL_SIZE;
}

static bool journal_is_small(void *user)
{
    holder *h = user;
    return journal_of(h).st_size <= h->size_max;
}

/* After the restart, the journal's next rewrite is planned for twice its size. */
static void open_full(holder *h, gb_test *t, bool is_shared, uint64_t ttl_ms)
{
    *h = (holder){.is_shared = is_shared};
    kit_open(&h->kit, t);
    open_node(h);
    set_values(h, VALUE_COUNT, ttl_ms);
    expect_ok(gb_node_close(h->node));
    open_node(h);
}

static void wait_for_journal(holder *h, off_t size_max)
{
    h->size_max = size_max;
    kit_wait(&h->kit, "a smaller journal", journal_is_small, h);
}

static void delete_in_two_steps(gb_test *t, bool is_shared)
{
    holder h;
    open_full(&h, t, is_shared, 0);
    expect_true(journal_is_full(&h));
    delete_values(&h, VALUE_COUNT / 4, VALUE_COUNT);
    wait_for_journal(&h, FULL_SIZE * 6 / 10);
    expect_true(journal_of(&h).st_size > FULL_SIZE / 4);
    delete_values(&h, 0, VALUE_COUNT / 4);
    wait_for_journal(&h, GB_JOURNAL_COMPACT_MIN);
    close_holder(&h);
}

GB_TEST(shrinking, the_journal_shrinks_when_own_values_are_deleted)
{
    delete_in_two_steps(t, false);
}

GB_TEST(shrinking, the_journal_shrinks_when_shared_values_are_deleted)
{
    delete_in_two_steps(t, true);
}

GB_TEST(shrinking, both_journals_shrink_when_their_values_expire)
{
    holder own;
    holder shared;
    open_full(&own, t, false, 2000);
    open_full(&shared, t, true, 2000);
    wait_for_journal(&own, GB_JOURNAL_COMPACT_MIN);
    wait_for_journal(&shared, GB_JOURNAL_COMPACT_MIN);
    close_holder(&own);
    close_holder(&shared);
}

static bool journal_has_grown(void *user)
{
    return !journal_is_small(user);
}

GB_TEST(shrinking, deleting_a_third_of_the_values_rewrites_nothing)
{
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        holder h;
        open_full(&h, t, is_shared, 0);
        const struct stat before = journal_of(&h);
        h.size_max = before.st_size;
        delete_values(&h, 0, VALUE_COUNT / 3);
        kit_wait(&h.kit, "appended deletions", journal_has_grown, &h);
        expect_ok(gb_node_close(h.node));
        expect_uint(journal_of(&h).st_ino, before.st_ino);
        kit_close(&h.kit);
    }
}

static void *allocate_no_value(void *user, size_t size)
{
    const kit_memory *memory = user;
    bool is_value = size >= VALUE_SIZE && size < VALUE_SIZE + 200;
    return is_value ? NULL : memory->allocator.malloc(user, size);
}

static gb_err renew_without_memory(gb_node *node, void *argument, gb_time_us now)
{
    gb_allocator *allocator = argument;
    allocator->malloc = allocate_no_value;
    node->engine->own.renew_generation = gb_node_generation(node) + 1;
    gb_engine_flush(node->engine, now);
    gb_node_follow_footprint(node, now);
    return node->engine->own.kept != NULL ? GB_OK : GB_EINVAL;
}

GB_TEST(shrinking, values_that_a_new_generation_has_no_memory_for_stay_in_the_journal)
{
    holder h = {0};
    kit_open_base(&h.kit, t);
    gb_allocator allocator = h.kit.memory.allocator;
    const gb_loop_options options = {.size = sizeof options, .allocator = &allocator};
    expect_ok(gb_loop_open(&options, &h.kit.loop, NULL));
    open_node(&h);
    set_values(&h, VALUE_COUNT, 0);
    expect_ok(gb_node_close(h.node));
    open_node(&h);
    expect_ok(gb_command_run(h.node, renew_without_memory, &allocator));
    expect_ok(gb_node_close(h.node));
    expect_true(journal_is_full(&h));
    kit_close(&h.kit);
}

/* ---- Memory ---------------------------------------------------------------------------------- */

/* A sanitizer replaces malloc. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define HAS_OTHER_MALLOC
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define HAS_OTHER_MALLOC
#endif
#endif

#if defined(__GLIBC__) && !defined(HAS_OTHER_MALLOC)

#include <malloc.h>

#define MANY_COUNT 10000U
#define MANY_SIZE ((size_t)MANY_COUNT * VALUE_SIZE)

static size_t resident_size(void)
{
    size_t size = 0;
    (void)uv_resident_set_memory(&size);
    return size;
}

typedef struct memory_watch {
    gb_node *node;
    size_t resident_max;
} memory_watch;

static bool map_is_full(void *user)
{
    const memory_watch *watch = user;
    gb_engine_stats stats;
    kit_drain(watch->node);
    gb_node_read_stats(watch->node, &stats);
    return stats.map_bytes > MANY_SIZE;
}

static bool memory_is_back(void *user)
{
    const memory_watch *watch = user;
    kit_drain(watch->node);
    return resident_size() <= watch->resident_max;
}

GB_TEST(shrinking, a_host_with_glibc_gets_the_memory_of_deleted_values_back)
{
    holder h = {0};
    kit_open_base(&h.kit, t);
    expect_ok(gb_loop_open(NULL, &h.kit.loop, NULL));
    h.node = kit_join(&h.kit, "a", 0);
    /* What earlier tests have freed would make this fall too small a part of the process. */
    (void)malloc_trim(0);
    memory_watch watch = {h.node, resident_size() + MANY_SIZE / 4};
    set_values(&h, MANY_COUNT, 0);
    kit_wait(&h.kit, "all values", map_is_full, &watch);
    /* The last value stays, so free cannot simply lower the top of the heap. */
    delete_values(&h, 0, MANY_COUNT - 1);
    kit_wait(&h.kit, "less resident memory", memory_is_back, &watch);
    close_holder(&h);
}

#endif
