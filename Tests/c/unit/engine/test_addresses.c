/* SPDX-License-Identifier: Apache-2.0 */
/* test_addresses.c: members with several addresses, and links that stall. */
#include "world.h"
#include "watcher.h"

#include <stdio.h>
#include <string.h>

/* In these worlds "h1" is node 1, "h2" refuses connections, and any other host is silent. */
static void advertise(world *w, const char *const *hosts, uint32_t count, uint8_t scope)
{
    gb_test *t = w->test;
    gb_address addresses[GB_HELLO_ADDRESSES_MAX];
    for (uint32_t i = 0; i < count; i++) {
        addresses[i] = (gb_address){scope, gb_slice_from_str(hosts[i]), 7000};
    }
    expect_ok(gb_engine_advertise(w->nodes[1].engine, w->now, addresses, count));
    world_flush(w, 1);
}

/* Node 1 as the latest member event on node 0 describes it. */
typedef struct shown {
    char host[32];
    uint32_t flags;
} shown;

static void note_member(world_node *node, const gb_event *event, void *user)
{
    shown *seen = user;
    if (node->index == 0 && event->kind == GB_EVENT_MEMBER && event->host.len > 0 &&
        gb_slice_equal(event->name, gb_slice_from_str("node-1"))) {
        memset(seen->host, 0, sizeof seen->host);
        memcpy(seen->host, event->host.base, event->host.len);
        seen->flags = event->flags;
    }
}

/* Node 1 has joined node 0, and node 0 can be reached by no later dial. */
static world *open_pair(gb_test *t, shown *seen, const char *const *hosts, uint32_t count)
{
    world_options options = {
        .node_count = 3, .has_detector = true, .on_event = note_member, .on_event_user = seen};
    world *w = world_open(t, &options);
    world_start(w, 0, 0);
    world_start(w, 1, 0);
    advertise(w, hosts, count, GB_SCOPE_PRIVATE);
    world_run(w, 5 * WORLD_S);
    (void)snprintf(w->nodes[0].host, sizeof w->nodes[0].host, "moved");
    return w;
}

static uint64_t dials(world *w)
{
    gb_engine_stats stats;
    gb_engine_read_stats(w->nodes[0].engine, &stats);
    return stats.dials;
}

static void cut(world *w)
{
    gb_test *t = w->test;
    expect_true(world_cut_link(w, 0, 1));
}

static void probe(world *w, uint64_t wait_us)
{
    w->nodes[0].last_outcome = UINT8_MAX;
    watcher_act(&w->nodes[0], GB_ACT_PROBE, "node-1", 0);
    world_flush(w, 0);
    world_run(w, wait_us);
}

GB_TEST(addresses, the_address_that_answered_is_shown_and_dialled_first)
{
    shown seen = {0};
    world *w = open_pair(t, &seen, (const char *[]){"silent", "h2", "h1"}, 3);
    expect_str(seen.host, "h1");
    uint64_t before = dials(w);
    cut(w);
    world_run(w, 50 * WORLD_MS);
    expect_uint(world_links(w, 0), 1);
    world_run(w, WORLD_S);
    expect_uint(dials(w), before + 1);
    world_check(w);
    world_close(w);
}

GB_TEST(addresses, a_silent_address_delays_the_next_by_250_ms_and_a_refusal_does_not)
{
    shown seen = {0};
    world *w = open_pair(t, &seen, (const char *[]){"h1", "silent", "h2", "new", "unused"}, 5);
    (void)snprintf(w->nodes[1].host, sizeof w->nodes[1].host, "new");
    uint64_t before = dials(w);
    cut(w);
    world_run(w, 450 * WORLD_MS);
    expect_uint(dials(w), before + 2);
    expect_uint(world_links(w, 0), 0);
    world_run(w, 100 * WORLD_MS);
    expect_uint(world_links(w, 0), 1);
    expect_str(seen.host, "new");
    world_run(w, 4 * WORLD_S);
    expect_uint(dials(w), before + 4);
    world_check(w);
    world_close(w);
}

GB_TEST(addresses, an_earlier_dial_can_still_win_after_the_last_has_failed)
{
    shown seen = {0};
    world *w = open_pair(t, &seen, (const char *[]){"h1", "h2"}, 2);
    uint64_t before = dials(w);
    cut(w);
    w->nodes[1].is_frozen = true;
    world_run(w, WORLD_S);
    w->nodes[1].is_frozen = false;
    world_run(w, 100 * WORLD_MS);
    expect_uint(world_links(w, 0), 1);
    expect_uint(dials(w), before + 2);
    world_check(w);
    world_close(w);
}

GB_TEST(addresses, the_answer_follows_a_reordered_list_and_ends_with_the_address)
{
    shown seen = {0};
    world *w = open_pair(t, &seen, (const char *[]){"silent", "h1"}, 2);
    expect_uint(seen.flags & GB_MEMBER_IS_PUBLIC, 0);
    advertise(w, (const char *[]){"a", "b", "h1"}, 3, GB_SCOPE_PUBLIC);
    world_run(w, WORLD_S);
    expect_str(seen.host, "h1");
    expect_uint(seen.flags & GB_MEMBER_IS_PUBLIC, GB_MEMBER_IS_PUBLIC);
    advertise(w, (const char *[]){"a", "b", "c"}, 3, GB_SCOPE_PRIVATE);
    world_run(w, WORLD_S);
    expect_str(seen.host, "a");
    world_close(w);
}

GB_TEST(addresses, a_refusal_at_the_address_that_answered_decides_a_probe_at_once)
{
    shown seen = {0};
    world *w = open_pair(t, &seen, (const char *[]){"silent", "h1"}, 2);
    world_kill(w, 1);
    probe(w, 5 * WORLD_MS);
    expect_uint(w->nodes[0].last_outcome, GB_PROBE_REFUSED);
    world_check(w);
    world_close(w);
}

GB_TEST(addresses, a_refusal_at_another_address_does_not_decide_a_probe)
{
    shown seen = {0};
    world *w = open_pair(t, &seen, (const char *[]){"h2", "h1"}, 2);
    probe(w, 5 * WORLD_MS);
    expect_uint(w->nodes[0].last_outcome, GB_PROBE_ANSWERED);
    w->nodes[1].part = 1;
    probe(w, WORLD_S);
    expect_uint(w->nodes[0].last_outcome, GB_PROBE_UNREACHABLE);
    world_close(w);
}

static world *open_four(gb_test *t)
{
    world_options options = {.node_count = 4, .has_detector = true};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < 4; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 5 * WORLD_S);
    return w;
}

static uint32_t stall_count(const world *w)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < 4; i++) {
        count += w->nodes[i].events[GB_EVENT_LINK_STALLED];
    }
    return count;
}

/* Nodes 0 and 3 probe each other, as a detector does when a link is silent. */
static void run_with_probes(world *w, uint32_t seconds)
{
    for (uint32_t i = 0; i < seconds; i++) {
        for (uint32_t from = 0; from < 4; from += 3) {
            if (w->nodes[from].engine != NULL && !w->nodes[from].is_frozen) {
                watcher_act(&w->nodes[from], GB_ACT_PROBE, from == 0 ? "node-3" : "node-0", 0);
                world_flush(w, from);
            }
        }
        world_run(w, WORLD_S);
    }
}

static void set_large_value(world *w)
{
    char value[4001] = {0};
    memset(value, 'x', sizeof value - 1);
    world_set(w, 0, "large", value);
}

GB_TEST(stalls, a_path_that_drops_large_packets_is_reported_until_it_is_repaired)
{
    world *w = open_four(t);
    w->nodes[3].send_size_max = 1400;
    set_large_value(w);
    run_with_probes(w, 30);
    expect_true(w->nodes[3].events[GB_EVENT_LINK_STALLED] > 0);
    w->nodes[3].send_size_max = 0;
    run_with_probes(w, 30);
    expect_true(world_is_converged(w, NULL));
    uint32_t before = stall_count(w);
    run_with_probes(w, 60);
    expect_uint(stall_count(w), before);
    world_close(w);
}

GB_TEST(stalls, they_are_also_reported_without_probes)
{
    world *w = open_four(t);
    w->nodes[3].send_size_max = 1400;
    set_large_value(w);
    world_run(w, 90 * WORLD_S);
    expect_true(w->nodes[3].events[GB_EVENT_LINK_STALLED] > 0);
    world_close(w);
}

GB_TEST(stalls, repeated_freezes_partitions_and_crashes_are_not_reported)
{
    world *w = open_four(t);
    for (uint32_t seconds = 2; seconds < 30; seconds += 2) {
        w->nodes[3].is_frozen = true;
        run_with_probes(w, seconds);
        w->nodes[3].is_frozen = false;
        run_with_probes(w, 5);
        w->nodes[3].part = 1;
        run_with_probes(w, seconds);
        w->nodes[3].part = 0;
        run_with_probes(w, 5);
    }
    for (uint32_t i = 0; i < 5; i++) {
        world_kill(w, 3);
        run_with_probes(w, 5);
        world_start(w, 3, 0);
        run_with_probes(w, 5);
    }
    expect_uint(stall_count(w), 0);
    world_close(w);
}
