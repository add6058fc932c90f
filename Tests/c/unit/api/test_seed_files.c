/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes that follow `file=` seeds. */
#include "kit/kit.h"

#include <goferbroke/monitoring.h>

#include "api/keys.h"
#include "tls/text.h"

#include <stdio.h>

typedef struct fixture {
    kit k;
    char path[128];
    char data[128];
    gb_node *node;
    const char *detail; /* a part of the expected problem; NULL: it has none */
    bool has_problem;
    bool is_match;
} fixture;

static void fixture_open(fixture *f, gb_test *t)
{
    kit_open(&f->k, t);
    const char *folder = kit_directory(&f->k);
    (void)snprintf(f->path, sizeof f->path, "%s/seeds", folder);
    (void)snprintf(f->data, sizeof f->data, "%s/data", folder);
}

static void start(fixture *f, const char *key, const char *value)
{
    gb_test *t = f->k.t;
    char seeds[160];
    (void)snprintf(seeds, sizeof seeds, "file=%s", f->path);
    gb_config *config = gb_config_new_with(&f->k.memory.allocator);
    expect_ok(gb_config_set(config, "ClusterName", kit_cluster(), NULL));
    expect_ok(gb_config_set(config, "Name", "follower", NULL));
    expect_ok(gb_config_set(config, "Port", "0", NULL));
    expect_ok(gb_config_set(config, "Seeds", seeds, NULL));
    expect_ok(gb_config_set(config, key, value, NULL));
    expect_ok(gb_node_start(config, &f->node, NULL));
    gb_config_free(config);
}

static void write_list(fixture *f, gb_node *listed, const char *rest)
{
    gb_test *t = f->k.t;
    char next[160];
    (void)snprintf(next, sizeof next, "%s.next", f->path);
    FILE *file = fopen(next, "w");
    expect_not_null(file);
    (void)fprintf(file, "127.0.0.1:%u\n%s", gb_node_port(listed), rest);
    expect_int(fclose(file), 0);
    expect_int(rename(next, f->path), 0);
}

static bool look_at_problem(void *user, const gb_problem *problem)
{
    fixture *f = user;
    if (gb_slice_equal(problem->code, gb_slice_from_str("discovery_failed"))) {
        f->has_problem = true;
        f->is_match = f->detail != NULL && gb_text_contains(problem->detail, f->detail);
    }
    return true;
}

static bool has_expected_problem(void *user)
{
    fixture *f = user;
    f->has_problem = false;
    f->is_match = false;
    return gb_node_problems(f->node, look_at_problem, f) == GB_OK &&
           (f->detail == NULL ? !f->has_problem : f->is_match);
}

static void wait_for_problem(fixture *f, const char *detail)
{
    f->detail = detail;
    kit_wait(&f->k, "the expected state of discovery_failed", has_expected_problem, f);
}

static void expect_joined(fixture *f, uint32_t flags)
{
    gb_test *t = f->k.t;
    const gb_event *event = kit_event(&f->k, f->node, GB_EVENT_JOINED);
    expect_uint(event->flags, flags);
    gb_event_release(f->node, event);
}

GB_TEST(seed_files, a_node_waits_for_its_file_follows_it_and_keeps_the_last_good_list)
{
    fixture f = {0};
    fixture_open(&f, t);
    gb_node *a = kit_join(&f.k, "a", 0);
    start(&f, "Cluster.ReconnectInterval", "1s");
    expect_ok(gb_node_join(f.node));
    wait_for_problem(&f, "/seeds: cannot open the file");
    write_list(&f, a, "");
    expect_joined(&f, 0);
    wait_for_problem(&f, NULL);

    gb_node *b = kit_join(&f.k, "b", 0);
    write_list(&f, b, "");
    kit_wait_members(&f.k, f.node, GB_STATUS_ALIVE, 3);

    /* Only the list can lead to a node that comes later at an address where no member has been. */
    gb_node_options options = kit_options("foreign");
    options.cluster = "another";
    gb_node *foreign = kit_node(&f.k, &options);
    expect_ok(gb_node_join(foreign));
    write_list(&f, foreign, "");
    kit_expect_event(&f.k, f.node, GB_EVENT_SEED_FAILED);
    write_list(&f, a, "<html>");
    wait_for_problem(&f, "line 2: expected HOST or HOST:PORT, found \"<html>\"");
    options = kit_options("late");
    options.listen.port = gb_node_port(foreign);
    expect_ok(gb_node_close(foreign));
    gb_node *late = kit_node(&f.k, &options);
    expect_ok(gb_node_join(late));
    kit_wait_members(&f.k, f.node, GB_STATUS_ALIVE, 4);

    expect_ok(gb_node_close(f.node));
    expect_ok(gb_node_close(late));
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&f.k);
}

GB_TEST(seed_files, a_cluster_starts_with_is_seed_or_a_list_of_only_the_node_itself)
{
    fixture f = {0};
    fixture_open(&f, t);
    start(&f, "IsSeed", "true");
    expect_joined(&f, GB_JOINED_IS_NEW);
    expect_ok(gb_node_close(f.node));
    start(&f, "IsSeed", "false");
    write_list(&f, f.node, "");
    expect_joined(&f, GB_JOINED_IS_NEW);
    expect_ok(gb_node_close(f.node));
    kit_close(&f.k);
}

GB_TEST(seed_files, a_restarted_node_without_its_file_dials_the_stored_addresses)
{
    fixture f = {0};
    fixture_open(&f, t);
    gb_node *a = kit_join(&f.k, "a", 0);
    write_list(&f, a, "");
    for (int run = 0; run < 2; run++) {
        start(&f, "DataDirectory", f.data);
        expect_joined(&f, 0);
        expect_ok(gb_node_stop(f.node, NULL));
        (void)remove(f.path);
    }
    expect_ok(gb_node_close(a));
    start(&f, "DataDirectory", f.data);
    kit_expect_event(&f.k, f.node, GB_EVENT_SEED_FAILED);
    gb_node *b = kit_join(&f.k, "b", 0);
    write_list(&f, b, "");
    expect_joined(&f, 0);
    expect_ok(gb_node_close(f.node));
    expect_ok(gb_node_close(b));
    kit_close(&f.k);
}
