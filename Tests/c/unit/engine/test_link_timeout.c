/* SPDX-License-Identifier: Apache-2.0 */
/* When and how a silent link is closed. After a timeout, a detector probes at once. */
#include "world.h"

#include <goferbroke/cluster_config.h>

#include "engine/core/link.h"

static void count_timeouts(world_node *node, const gb_event *event, void *user)
{
    uint32_t *count = user;
    bool is_timeout = event->kind == GB_EVENT_LINK_CLOSED && event->cause == GB_CLOSE_TIMED_OUT;
    *count += node->index == 0 && is_timeout ? 1 : 0;
}

/* `pause_us` is that of each host's own detector. */
static world *open_pair(gb_test *t, uint32_t *timeouts, uint64_t heartbeat_us, uint64_t pause_us)
{
    *timeouts = 0;
    world *w = world_open(t, &(world_options){.node_count = 2,
                                              .has_detector = true,
                                              .settings.heartbeat_interval_us = heartbeat_us,
                                              .on_event = count_timeouts,
                                              .on_event_user = timeouts});
    for (uint32_t i = 0; i < 2; i++) {
        w->nodes[i].is_join_deferred = true;
        world_start_with(w, i, i == 0 ? "a" : "b", 0, &(uint32_t){0}, i);
        gb_engine_set_acceptable_pause(w->nodes[i].engine, pause_us);
        expect_ok(gb_engine_keep_config(w->nodes[i].engine));
        gb_engine_join(w->nodes[i].engine, w->now);
        world_flush(w, i);
    }
    world_run(w, 5 * WORLD_S);
    return w;
}

static void set_pause(world *w, uint32_t index, const char *text)
{
    gb_test *t = w->test;
    expect_ok(gb_engine_set_config(w->nodes[index].engine, w->now,
                                   gb_slice_from_str("Cluster.PhiAcceptablePause"),
                                   gb_slice_from_str(text)));
    world_flush(w, index);
    world_run(w, 10 * WORLD_MS);
}

static gb_link *only_link(const world *w)
{
    return link_of(gb_list_first(&w->nodes[0].engine->table.links));
}

/* Closes the world. */
static void expect_timeout_after(world *w, const uint32_t *timeouts, uint64_t silence_us)
{
    gb_test *t = w->test;
    w->nodes[1].is_frozen = true;
    world_run(w, WORLD_MS);
    world_run(w, link_silent_since(only_link(w)) + silence_us - 1 - w->now);
    expect_uint(*timeouts, 0);
    world_run(w, 1);
    expect_uint(*timeouts, 1);
    world_close(w);
}

GB_TEST(link_timeout, it_is_15_s_or_four_heartbeat_intervals_up_to_the_default_pause)
{
    uint32_t timeouts;
    expect_timeout_after(open_pair(t, &timeouts, 0, 0), &timeouts, 15 * WORLD_S);
    expect_timeout_after(open_pair(t, &timeouts, 0, WORLD_S), &timeouts, 15 * WORLD_S);
    expect_timeout_after(open_pair(t, &timeouts, 10 * WORLD_S, WORLD_S), &timeouts, 40 * WORLD_S);
}

/* Closes the world. A link that stayed would keep a healthy peer cut off after a partition. */
static void expect_quiet_replacement(world *w, const uint32_t *timeouts)
{
    gb_test *t = w->test;
    w->nodes[1].is_frozen = true;
    world_run(w, 16 * WORLD_S);
    expect_uint(world_links(w, 0), 0);
    world_run(w, 40 * WORLD_S);
    expect_uint(*timeouts, 0);
    w->nodes[1].is_frozen = false;
    world_run(w, WORLD_S);
    expect_true(world_links(w, 0) > 0);
    world_close(w);
}

GB_TEST(link_timeout, a_longer_pause_of_the_host_makes_it_start_no_probe)
{
    uint32_t timeouts;
    expect_quiet_replacement(open_pair(t, &timeouts, 0, 60 * WORLD_S), &timeouts);
}

GB_TEST(link_timeout, that_follows_the_pause_of_the_cluster)
{
    uint32_t timeouts;
    world *w = open_pair(t, &timeouts, 0, WORLD_S);
    set_pause(w, 1, "10m");
    expect_quiet_replacement(w, &timeouts);

    w = open_pair(t, &timeouts, 0, 60 * WORLD_S);
    set_pause(w, 1, "0s");
    expect_timeout_after(w, &timeouts, 15 * WORLD_S);
}

static bool is_comparing(world *w, void *user)
{
    (void)user;
    GB_LIST_EACH(node, &w->nodes[0].engine->table.links)
    {
        if (link_of(node)->continuity.check == CHECK_COMPARING) {
            return true;
        }
    }
    return false;
}

GB_TEST(link_timeout, a_peer_that_pauses_during_a_comparison_is_not_reported)
{
    uint32_t timeouts;
    world *w = open_pair(t, &timeouts, 0, 60 * WORLD_S);
    w->options.latency_us = 5 * WORLD_MS;
    world_set(w, 0, "k", "unconfirmed");
    world_run(w, 7 * WORLD_MS);
    expect_true(world_cut_link(w, 0, 1));
    expect_true(world_run_until(w, is_comparing, NULL, 5 * WORLD_S));
    w->nodes[1].is_frozen = true;
    world_run(w, 60 * WORLD_S);
    expect_false(is_comparing(w, NULL));
    expect_uint(timeouts, 0);
    world_close(w);
}
