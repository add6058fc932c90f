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
