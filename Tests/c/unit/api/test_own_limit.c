/* SPDX-License-Identifier: Apache-2.0 */
/* test_own_limit.c: Cluster.MaxOwnSize and a lack of memory on real nodes. */
#include "kit/shared_kit.h"

#include <goferbroke/config.h>

#include "state/record.h"

#define LIMIT "Cluster.MaxOwnSize"
#define LARGE_SIZE 3000000

/* Sets a value that counts exactly `size` bytes. */
static gb_err set_counted(gb_node *node, const char *key, size_t size)
{
    static uint8_t zeros[LARGE_SIZE];
    size_t overhead = offsetof(gb_record, bytes) + strlen("test") + strlen(key);
    return gb_node_set_bytes(node, "test", key, zeros, size - overhead, 0);
}

static bool is_near_limit(void *node)
{
    return shared_has_problem(node, "own_size_near_limit");
}

static bool is_far_from_limit(void *node)
{
    return !is_near_limit(node);
}

GB_TEST(own_limit, a_burst_is_refused_exactly_at_the_limit_and_all_accepted_writes_arrive)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    gb_node *a = kit_node(&k, &options);
    shared_found(&k, a, LIMIT, "500000");
    for (int i = 0; i < 6000; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%d", i);
        expect_err(set_counted(a, key, 100), i < 5000 ? GB_OK : GB_EKEYS);
    }
    expect_ok(gb_bridge_set_config(a, S(LIMIT), S("1KiB")));
    kit_wait(&k, "the problem begins", is_near_limit, a);
    expect_err(set_counted(a, "0", 101), GB_EKEYS);
    expect_ok(set_counted(a, "0", 100));
    expect_ok(set_counted(a, "0", 60));
    expect_ok(gb_node_delete(a, GB_LANE_USER, S("test"), S("1")));
    expect_ok(shared_set(a, "shared", "values have their own limit"));
    expect_ok(kit_set(a, "2", "last"));

    gb_node *b = kit_join(&k, "b", gb_node_port(a));
    kit_wait_value(&k, b, "a", "2", "last");
    long long size = 4997 * 100 + 60 + (long long)offsetof(gb_record, bytes) + 9;
    expect_int(shared_metric(b, "own_values_bytes"), size);
    expect_int(shared_metric(b, "own_values_local_bytes"), 0);
    expect_int(shared_metric(a, "own_values_local_bytes"), size);
    expect_int(shared_metric(a, "own_values_local_bytes_limit"), 1024);
    expect_false(is_near_limit(b));
    expect_ok(set_counted(b, "0", 1024));

    expect_ok(gb_bridge_set_config(a, S(LIMIT), S("0")));
    expect_ok(set_counted(a, "0", 1000));
    kit_wait(&k, "the problem ends", is_far_from_limit, a);
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

static gb_err set_with(gb_node *node, const char *key, const char *value, uint32_t flags,
                       gb_err_info *info)
{
    return gb_node_set_with(node, S("test"), gb_slice_from_str(key), GB_VALUE_BYTES,
                            gb_slice_from_str(value), 0, flags, info);
}

GB_TEST(own_limit, a_refusal_names_the_limit_that_was_reached)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    gb_node *a = kit_node(&k, &options);
    shared_found(&k, a, LIMIT, "100");
    expect_ok(set_counted(a, "a", 100));
    const uint32_t kinds[] = {0, GB_SET_ORDERED, GB_SET_TRANSIENT};
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        gb_err_info info = {0};
        expect_err(set_with(a, "b", "12345", kinds[i], &info), GB_EKEYS);
        expect_not_null(strstr(info.text, "have 150 bytes, but the limit is 100 (" LIMIT ")"));
    }
    expect_err(set_with(a, "b", "", GB_SET_ORDERED | GB_SET_TRANSIENT, NULL), GB_EINVAL);
    expect_err(set_with(a, "b", "", 0x04u, NULL), GB_EINVAL);
    expect_err(
        gb_node_set_with(a, S("test"), S("b"), GB_VALUE_BYTES, S(""), 1, GB_SET_TRANSIENT, NULL),
        GB_EINVAL);

    expect_ok(set_with(a, "b", "12345", GB_BRIDGE_SET_BEYOND_OWN_SIZE, NULL));
    gb_err_info info = {0};
    expect_err(set_with(a, "b", "123456", 0, &info), GB_EKEYS);
    expect_not_null(strstr(info.text, "have 151 bytes"));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

GB_TEST(own_limit, the_limit_of_keys_is_not_called_a_limit_of_bytes)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    gb_node *a = kit_node(&k, &options);
    shared_found(&k, a, "Cluster.MaxKeysPerParticipant", "128");
    gb_err_info info = {0};
    gb_err err = GB_OK;
    for (int i = 0; i <= 128 && err == GB_OK; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%d", i);
        err = set_with(a, key, "", GB_BRIDGE_SET_BEYOND_OWN_SIZE, &info);
    }
    expect_err(err, GB_EKEYS);
    expect_not_null(strstr(info.text, "128 keys, and the limit is 128 (Cluster.MaxKeysPer"));
    expect_null(strstr(info.text, LIMIT));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

GB_TEST(own_limit, the_limit_of_a_file_applies_before_the_node_has_joined)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    gb_node *node = kit_node(&k, &options);
    const gb_config_entry entry = {.key = S(LIMIT), .text = S("100")};
    expect_ok(gb_bridge_use_config_file(node, &entry, 1));
    expect_err(set_counted(node, "a", 101), GB_EKEYS);
    expect_ok(set_counted(node, "a", 100));
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

static gb_node *start_limited(kit *k, const char *limit)
{
    gb_test *t = k->t;
    gb_config *config = gb_config_new();
    expect_ok(gb_config_set(config, "Name", "a", NULL));
    expect_ok(gb_config_set(config, "Host", "127.0.0.1", NULL));
    expect_ok(gb_config_set(config, "Port", "0", NULL));
    expect_ok(gb_config_set(config, "DataDirectory", kit_directory(k), NULL));
    expect_ok(gb_config_set(config, LIMIT, limit, NULL));
    gb_node *node = NULL;
    expect_ok(gb_node_start(config, &node, NULL));
    gb_config_free(config);
    return node;
}

GB_TEST(own_limit, stored_values_over_the_limit_are_kept_and_count_from_the_start)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = start_limited(&k, "8GiB");
    expect_ok(set_counted(node, "a", 5000));
    expect_ok(set_counted(node, "b", 900));
    expect_ok(gb_node_close(node));
    node = start_limited(&k, "1000");
    expect_err(set_counted(node, "c", 100), GB_EKEYS);
    expect_int(shared_metric(node, "own_values_local_bytes"), 5900);
    expect_ok(gb_node_delete(node, GB_LANE_USER, S("test"), S("a")));
    expect_ok(set_counted(node, "c", 100));
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

static bool fills_limit(void *node)
{
    return set_counted(node, "b", 1000) == GB_OK;
}

GB_TEST(own_limit, an_expired_value_makes_room)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = start_limited(&k, "1000");
    expect_ok(gb_node_set_string(node, "test", "a", "v", 20));
    kit_wait(&k, "the whole limit is free", fills_limit, node);
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

static void *realloc_small(void *user, void *memory, size_t size)
{
    (void)user;
    return size > LARGE_SIZE / 2 ? NULL : realloc(memory, size);
}

static void *malloc_small(void *user, size_t size)
{
    return realloc_small(user, NULL, size);
}

static bool is_out_of_memory(void *node)
{
    return shared_has_problem(node, "out_of_memory");
}

GB_TEST(own_limit, a_node_without_memory_for_a_value_says_so_and_its_peer_does_not)
{
    kit k;
    kit_open(&k, t);
    gb_allocator allocator = *gb_allocator_default();
    allocator.malloc = malloc_small;
    allocator.realloc = realloc_small;
    kit small = {.t = t};
    const gb_loop_options options = {.size = sizeof options, .allocator = &allocator};
    expect_ok(gb_loop_open(&options, &small.loop, NULL));
    gb_node *a = kit_join(&k, "a", 0);
    gb_node *b = kit_join(&small, "b", gb_node_port(a));
    expect_ok(set_counted(a, "a", LARGE_SIZE));
    kit_wait(&k, "the problem begins", is_out_of_memory, b);
    expect_ok(kit_set(a, "a", "small"));
    kit_wait_value(&k, b, "a", "a", "small");
    expect_false(is_out_of_memory(a));
    expect_ok(gb_node_close(b));
    expect_ok(gb_loop_close(small.loop));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}
