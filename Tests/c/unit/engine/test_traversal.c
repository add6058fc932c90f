/* SPDX-License-Identifier: Apache-2.0 */
/* NAT detection, hole punching and relayed links. */
#include "watcher.h"

#include "engine/core/context.h"
#include "engine/core/link_table.h"
#include "engine/driver.h"

#include <stdio.h>
#include <string.h>

#define ROUTE (GB_MEMBER_IS_LINKED | GB_MEMBER_IS_PUNCHED | GB_MEMBER_IS_RELAYED)
#define PUNCHED (GB_MEMBER_IS_LINKED | GB_MEMBER_IS_PUNCHED)
#define RELAYED (GB_MEMBER_IS_LINKED | GB_MEMBER_IS_RELAYED)

/* The first `public_count` nodes are public, and each of the others has a router of its own. */
static world *open_world(gb_test *t, uint32_t count, uint32_t public_count, bool has_random_ports)
{
    world_options options = {.node_count = count,
                             .latency_us = 10 * WORLD_MS,
                             .has_detector = true,
                             .has_traversal = true,
                             .on_event = watcher_on_event};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < count; i++) {
        w->nodes[i].lan = i < public_count ? 0 : i;
        w->nodes[i].has_random_ports = has_random_ports;
        (void)snprintf(w->nodes[i].host, sizeof w->nodes[i].host, "10.0.0.%u", (unsigned)i);
    }
    return w;
}

static void start_all(world *w)
{
    for (uint32_t i = 0; i < w->options.node_count; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 8 * WORLD_S);
}

static uint32_t flags_of(world *w, uint32_t index, uint32_t other)
{
    gb_member member = {0};
    (void)gb_engine_member(w->nodes[index].engine, gb_slice_from_str(w->nodes[other].name),
                           &member);
    return member.flags;
}

static gb_traversal_status status_of(world *w, uint32_t index)
{
    gb_traversal_status status;
    gb_engine_read_traversal(w->nodes[index].engine, &status);
    return status;
}

GB_TEST(traversal, nodes_learn_that_they_are_behind_nat_and_punch_a_link)
{
    world *w = open_world(t, 4, 1, false);
    w->nodes[3].lan = 2;
    start_all(w);
    for (uint32_t i = 0; i < 4; i++) {
        expect_uint(flags_of(w, i, 0) & GB_MEMBER_IS_BEHIND_NAT, 0);
        expect_uint(flags_of(w, i, 1) & GB_MEMBER_IS_BEHIND_NAT, GB_MEMBER_IS_BEHIND_NAT);
    }
    expect_str(status_of(w, 1).observed, "203.0.113.1");
    expect_str(status_of(w, 0).observed, "");
    expect_uint(flags_of(w, 1, 2) & (ROUTE | GB_MEMBER_IS_DIALLABLE), PUNCHED);
    expect_uint(flags_of(w, 3, 1) & (ROUTE | GB_MEMBER_IS_DIALLABLE), PUNCHED);
    expect_uint(flags_of(w, 2, 3) & ROUTE, GB_MEMBER_IS_LINKED);

    world_kill(w, 0);
    world_run(w, 20 * WORLD_S);
    world_set(w, 1, "k", "without the public node");
    world_run(w, WORLD_S);
    expect_true(world_has(w, 2, 1, "k", "without the public node"));
    world_check(w);
    world_close(w);
}

GB_TEST(traversal, a_relayed_link_carries_large_values_and_gives_way_to_a_punched_one)
{
    world *w = open_world(t, 3, 1, true);
    start_all(w);
    expect_uint(flags_of(w, 1, 2) & ROUTE, RELAYED);
    expect_uint(flags_of(w, 2, 1) & ROUTE, RELAYED);
    expect_uint(status_of(w, 0).relayed_links, 1);
    static char value[1024 * 1024];
    memset(value, 'v', sizeof value - 1);
    world_set(w, 1, "large", value);
    world_run(w, 3 * WORLD_S);
    expect_true(world_has(w, 2, 1, "large", value));
    expect_true(status_of(w, 0).relayed_bytes > sizeof value);

    w->nodes[1].has_random_ports = false;
    w->nodes[2].has_random_ports = false;
    uint32_t closed = w->nodes[1].events[GB_EVENT_LINK_CLOSED];
    world_run(w, 60 * WORLD_S);
    expect_uint(flags_of(w, 1, 2) & ROUTE, PUNCHED);
    expect_uint(flags_of(w, 2, 1) & ROUTE, PUNCHED);
    expect_uint(w->nodes[1].events[GB_EVENT_LINK_CLOSED], closed);
    expect_uint(status_of(w, 0).relayed_links, 0);
    world_check(w);
    world_close(w);
}

/* The most bytes that a heartbeat would wait behind on any direct link. */
static size_t longest_direct_queue(world *w)
{
    size_t longest = 0;
    for (uint32_t i = 0; i < w->options.node_count; i++) {
        GB_LIST_EACH(node, &w->nodes[i].engine->table.links)
        {
            const gb_link *link = link_of(node);
            if (link->nat.route == LINK_DIRECT && link->queued > longest) {
                longest = link->queued;
            }
        }
    }
    return longest;
}

GB_TEST(traversal, tunnels_share_a_slow_carrier_and_do_not_delay_its_heartbeats)
{
    world *w = open_world(t, 6, 1, true);
    start_all(w);
    expect_uint(status_of(w, 0).relayed_links, 10);
    w->options.byte_rate = UINT64_C(64) * 1024;
    static char value[4 * 1024];
    memset(value, 'v', sizeof value - 1);
    for (uint32_t i = 0; i < 3 * 40; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%u", (unsigned)i);
        world_set(w, i % 3, key, value);
    }
    size_t longest = 0;
    for (uint32_t i = 0; i < 600 && !world_is_converged(w, NULL); i++) {
        world_run(w, 100 * WORLD_MS);
        size_t queued = longest_direct_queue(w);
        longest = queued > longest ? queued : longest;
    }
    expect_true(world_is_converged(w, NULL));
    expect_true(status_of(w, 0).relayed_bytes > 40 * sizeof value);
    expect_true(longest <= 4 * ENGINE_WINDOW_MIN);
    expect_uint(status_of(w, 0).relayed_links, 10);
    world_check(w);
    world_close(w);
}

GB_TEST(traversal, a_link_moves_to_the_other_home_when_its_relay_dies)
{
    world *w = open_world(t, 4, 2, true);
    start_all(w);
    uint32_t relay = status_of(w, 0).relayed_links == 1 ? 0 : 1;
    world_kill(w, relay);
    world_run(w, 10 * WORLD_S);
    expect_uint(flags_of(w, 2, 3) & ROUTE, RELAYED);
    expect_uint(status_of(w, 1 - relay).relayed_links, 1);
    expect_uint(world_live_members(w, 2), 3);
    world_check(w);
    world_close(w);
}

GB_TEST(traversal, relaying_can_be_switched_off_at_the_relay_or_at_either_end)
{
    for (uint32_t off = 0; off < 3; off++) {
        world *w = open_world(t, 3, 1, true);
        w->nodes[off].is_relay_off = true;
        start_all(w);
        world_run(w, 60 * WORLD_S);
        expect_uint(flags_of(w, 1, 2) & ROUTE, 0);
        expect_true(world_is_converged(w, NULL));
        world_close(w);
    }
}

GB_TEST(traversal, a_node_that_can_be_dialled_again_is_no_longer_behind_nat)
{
    world *w = open_world(t, 3, 2, false);
    start_all(w);
    expect_uint(flags_of(w, 0, 2) & GB_MEMBER_IS_BEHIND_NAT, GB_MEMBER_IS_BEHIND_NAT);
    w->nodes[2].lan = 0;
    world_run(w, 30 * WORLD_S);
    expect_uint(flags_of(w, 0, 2) & GB_MEMBER_IS_BEHIND_NAT, 0);
    expect_str(status_of(w, 2).observed, "");
    world_close(w);
}

GB_TEST(traversal, a_node_that_moves_behind_a_nat_learns_it)
{
    world *w = open_world(t, 3, 2, false);
    start_all(w);
    expect_uint(flags_of(w, 0, 1) & GB_MEMBER_IS_DIALLABLE, GB_MEMBER_IS_DIALLABLE);
    w->nodes[1].lan = 1;
    (void)snprintf(w->nodes[1].host, sizeof w->nodes[1].host, "192.168.1.7");
    const gb_address moved = {GB_SCOPE_PRIVATE, gb_slice_from_str(w->nodes[1].host), 7000};
    expect_ok(gb_engine_advertise(w->nodes[1].engine, w->now, &moved, 1));
    expect_true(world_cut_link(w, 1, 0) && world_cut_link(w, 1, 2));
    world_run(w, 20 * WORLD_S);
    expect_uint(flags_of(w, 0, 1) & (GB_MEMBER_IS_BEHIND_NAT | GB_MEMBER_IS_DIALLABLE),
                GB_MEMBER_IS_BEHIND_NAT);
    expect_uint(flags_of(w, 1, 2) & ROUTE, PUNCHED);
    world_close(w);
}

/* With 24 members the links follow the rings, so a home is as a rule no neighbour. */
GB_TEST(traversal, rings_are_linked_across_many_nats_while_links_break_and_nodes_restart)
{
    world *w = open_world(t, 24, 4, false);
    w->options.on_event = NULL; /* the watcher is slow at this size, and nobody stays dead */
    for (uint32_t i = 4; i < 24; i++) {
        w->nodes[i].has_random_ports = gb_rng_below(&w->rng, 3) == 0;
    }
    start_all(w);
    for (uint32_t round = 0; round < 20; round++) {
        uint32_t node = 1 + (uint32_t)gb_rng_below(&w->rng, 23);
        if (round % 5 == 0) {
            world_kill(w, node);
            world_run(w, gb_rng_below(&w->rng, 2 * WORLD_S));
            world_start(w, node, 0);
        } else {
            (void)world_cut_link(w, node, (uint32_t)gb_rng_below(&w->rng, 4));
        }
        world_run(w, gb_rng_below(&w->rng, WORLD_S));
    }
    world_run(w, 30 * WORLD_S);
    expect_true(world_run_until(w, world_is_converged, NULL, 20 * WORLD_S));
    gb_slice names[24];
    for (uint32_t i = 0; i < 24; i++) {
        names[i] = gb_slice_from_str(w->nodes[i].name);
    }
    for (uint32_t i = 0; i < 24; i++) {
        uint32_t neighbours[24];
        uint32_t count = gb_ring_neighbours(names, 24, names[i], 16, neighbours);
        for (uint32_t n = 0; n < count; n++) {
            expect_uint(flags_of(w, i, neighbours[n]) & GB_MEMBER_IS_LINKED, GB_MEMBER_IS_LINKED);
        }
    }
    world_check(w);
    world_close(w);
}

/* Nobody can tell the node behind NAT that the former process has gone, and nobody can dial it. */
GB_TEST(traversal, a_node_without_a_detector_finds_a_home_that_returns_with_a_lower_generation)
{
    world_options options = {.node_count = 2, .has_traversal = true};
    world *w = world_open(t, &options);
    w->nodes[1].lan = 1;
    world_start(w, 0, 5000);
    world_start(w, 1, 0);
    world_run(w, 5 * WORLD_S);
    w->nodes[0].is_frozen = true;
    world_run(w, 20 * WORLD_S);
    world_kill(w, 0);
    world_start(w, 0, 10);
    expect_true(world_run_until(w, world_is_converged, NULL, 60 * WORLD_S));
    world_close(w);
}
