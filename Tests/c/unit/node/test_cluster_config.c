/* SPDX-License-Identifier: Apache-2.0 */
/* test_cluster_config.c: a node's limits and built-in detector follow the cluster configuration. */
#include "kit/kit.h"

#include <goferbroke_bridge.h>

#include <string.h>

#define TEXT(string) gb_slice_from_str(string)

static gb_node *found(kit *k, const gb_config_entry *file, uint32_t count)
{
    gb_test *t = k->t;
    gb_node_options options = kit_options("a");
    gb_node *node = kit_node(k, &options);
    expect_ok(gb_bridge_use_config_file(node, file, count));
    expect_ok(gb_node_join(node));
    kit_expect_event(k, node, GB_EVENT_CONFIG);
    return node;
}

static bool count_entry(void *user, const gb_config_entry *entry)
{
    *(uint32_t *)user += gb_slice_equal(entry->writer, TEXT("a")) ? 1 : 0;
    return true;
}

static bool is_settled(void *node)
{
    uint32_t count = 0;
    return gb_node_read_config(node, count_entry, &count) && count > 0;
}

GB_TEST(cluster_config, a_node_enforces_the_clusters_limit_also_after_it_is_configured)
{
    kit k;
    kit_open(&k, t);
    gb_node *a =
        found(&k, &(gb_config_entry){.key = TEXT("Cluster.MaxValueSize"), .text = TEXT("1KiB")}, 1);
    gb_node *b = kit_join(&k, "b", gb_node_port(a));
    kit_wait(&k, "b has the configuration", is_settled, b);
    char value[1026] = {0};
    memset(value, 'v', 1025);
    expect_err(kit_set(b, "k", value), GB_EVALUE_SIZE);
    gb_node_options options = kit_options("b");
    expect_ok(gb_node_configure(b, &options.settings));
    expect_err(kit_set(b, "k", value), GB_EVALUE_SIZE);
    expect_ok(gb_node_set_tag(b, TEXT("waits"), TEXT("for the loop")));
    expect_err(kit_set(b, "k", value), GB_EVALUE_SIZE);
    expect_ok(kit_set(b, "k", value + 1));
    /* A limit that the host changes counts as soon as the call returns. */
    options.settings.value_size_max = 8192;
    expect_ok(gb_node_configure(b, &options.settings));
    expect_ok(kit_set(b, "k", value));
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

static gb_err set_in(gb_node *node, gb_lane lane, const char *group, const char *key)
{
    return gb_node_set(node, lane, TEXT(group), TEXT(key), GB_VALUE_STRING, TEXT("v"), 0);
}

static gb_err share(gb_node *node, const char *group, const char *key, gb_err_info *info)
{
    return gb_node_set_shared(node, TEXT(group), TEXT(key), GB_VALUE_STRING, TEXT("v"), 0, info);
}

GB_TEST(cluster_config, limits_on_names_refuse_new_writes_and_spare_stored_values)
{
    kit k;
    kit_open(&k, t);
    const gb_config_entry file[] = {{.key = TEXT("Cluster.MaxKeySize"), .text = TEXT("5")},
                                    {.key = TEXT("Cluster.MaxKeyGroupSize"), .text = TEXT("4")}};
    gb_node *a = found(&k, file, 2);
    const gb_endpoint seed = {"127.0.0.1", gb_node_port(a)};
    gb_node_options options = kit_options("b");
    options.seeds = &seed;
    options.seed_count = 1;
    options.data_directory = kit_directory(&k);
    gb_node *b = kit_node(&k, &options);
    char key[GB_KEY_SIZE_MAX + 1] = {0};
    memset(key, 'k', GB_KEY_SIZE_MAX);
    const char *group = key + GB_KEY_SIZE_MAX - GB_GROUP_SIZE_MAX;
    expect_ok(set_in(b, GB_LANE_USER, group, key));
    expect_ok(kit_set(b, key, "v"));
    expect_ok(share(b, "12345", key, NULL));
    expect_ok(gb_node_join(b));
    kit_wait(&k, "b has the configuration", is_settled, b);

    expect_ok(set_in(b, GB_LANE_USER, "1234", "12345"));
    expect_err(set_in(b, GB_LANE_USER, "1234", "123456"), GB_EKEY_SIZE);
    expect_err(set_in(b, GB_LANE_USER, "12345", "12345"), GB_EGROUP);
    expect_err(gb_node_set_ordered(b, TEXT("g"), TEXT(key), GB_VALUE_STRING, TEXT("v"), 0),
               GB_EKEY_SIZE);
    gb_err_info info;
    expect_ok(share(b, "1234", "12345", &info));
    expect_err(share(b, "1234", "123456", &info), GB_EKEY_SIZE);
    expect_str(info.text, "the key has 6 bytes, but the limit is 5 (Cluster.MaxKeySize)");
    expect_err(share(b, "12345", "12345", &info), GB_EGROUP);
    expect_not_null(strstr(info.text, "Cluster.MaxKeyGroupSize"));
    expect_ok(set_in(b, GB_LANE_SYSTEM, GB_GROUP_SYSTEM, "123456"));
    expect_ok(gb_node_set_tag(b, TEXT("longer"), TEXT("v")));

    expect_ok(gb_node_close(b));
    b = kit_node(&k, &options);
    expect_true(kit_has(b, "b", key, "v"));
    gb_shared_value value;
    gb_record *record = NULL;
    expect_ok(gb_node_get_shared(b, TEXT("12345"), TEXT(key), &value, &record));
    gb_node_record_release(b, record);
    expect_ok(gb_node_join(b));
    kit_wait(&k, "b has the configuration again", is_settled, b);
    kit_wait_value(&k, a, "b", key, "v");
    expect_ok(gb_node_delete(b, GB_LANE_USER, TEXT(group), TEXT(key)));
    expect_ok(gb_node_delete_shared(b, TEXT("12345"), TEXT(key), NULL));
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

GB_TEST(cluster_config, the_built_in_detector_follows_a_change)
{
    kit k;
    kit_open(&k, t);
    gb_node *a = found(&k, NULL, 0);
    const gb_detector_options patient = {.size = sizeof patient,
                                         .suspicion_min_us = UINT64_C(3600000000),
                                         .flags = GB_DETECTOR_NO_FAST_CRASH};
    const gb_endpoint seed = {"127.0.0.1", gb_node_port(a)};
    gb_node_options options = kit_options("b");
    options.detector = &patient;
    options.seeds = &seed;
    options.seed_count = 1;
    gb_node *b = kit_node(&k, &options);
    expect_ok(gb_node_join(b));
    gb_node *c = kit_join(&k, "c", gb_node_port(a));
    kit_wait_members(&k, b, GB_STATUS_ALIVE, 3);
    expect_ok(gb_node_close(c));
    kit_wait_members(&k, b, GB_STATUS_SUSPECT, 1);

    expect_ok(gb_bridge_set_config(a, TEXT("Cluster.SuspicionTime"), TEXT("100ms")));
    expect_ok(gb_bridge_set_config(a, TEXT("Cluster.NodeFaultyAfter"), TEXT("200ms")));
    kit_wait_members(&k, b, GB_STATUS_DEAD, 1);
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}
