/* SPDX-License-Identifier: Apache-2.0 */
/* The connections that probes make. With TLS, each one that is accepted costs a handshake. */
#include "watcher.h"

enum { PROBER, HELPER, TARGET };

static void count_outcome(world_node *node, const gb_event *event, void *user)
{
    uint32_t *outcomes = user;
    if (node->index == PROBER && event->kind == GB_EVENT_PROBE_RESULT) {
        outcomes[event->outcome]++;
    }
}

static world *open_three(gb_test *t, void *outcomes)
{
    world_options options = {.node_count = 3,
                             .has_detector = true,
                             .on_event = count_outcome,
                             .on_event_user = outcomes};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < 3; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 5 * WORLD_S);
    w->nodes[TARGET].dial_count = 0;
    return w;
}

static void probe_three_times(world *w)
{
    for (uint32_t i = 0; i < 3; i++) {
        watcher_act(&w->nodes[PROBER], GB_ACT_PROBE, w->nodes[TARGET].name, 0);
    }
    world_flush(w, PROBER);
}

static void ask_about(world *w, uint32_t asker, uint32_t helper, uint32_t target)
{
    gb_action action = {.kind = GB_ACT_PROBE_THROUGH,
                        .name = gb_slice_from_str(w->nodes[target].name),
                        .generation = w->nodes[target].generation,
                        .helper = gb_slice_from_str(w->nodes[helper].name)};
    gb_engine_act(w->nodes[asker].engine, w->now, &action);
    world_flush(w, asker);
}

static void ask_helper(world *w)
{
    ask_about(w, PROBER, HELPER, TARGET);
}

GB_TEST(probe_cost, a_check_of_a_healthy_member_makes_one_connection)
{
    uint32_t outcomes[8] = {0};
    world *w = open_three(t, outcomes);
    probe_three_times(w);
    ask_helper(w);
    world_run(w, 2 * WORLD_MS);
    expect_uint(outcomes[GB_PROBE_ANSWERED], 4);
    world_run(w, WORLD_S);
    expect_uint(w->nodes[TARGET].dial_count, 1);
    world_close(w);
}

GB_TEST(probe_cost, each_node_connects_to_a_frozen_member_once)
{
    uint32_t outcomes[8] = {0};
    world *w = open_three(t, outcomes);
    w->nodes[TARGET].is_frozen = true;
    probe_three_times(w);
    ask_helper(w);
    world_run(w, 5 * WORLD_MS);
    ask_helper(w);
    world_run(w, 510 * WORLD_MS);
    expect_uint(outcomes[GB_PROBE_UNREACHABLE], 5);
    expect_uint(w->nodes[TARGET].dial_count, 2);
    world_close(w);
}

GB_TEST(probe_cost, under_overload_a_slow_handshake_serves_the_next_check)
{
    uint32_t outcomes[8] = {0};
    world *w = open_three(t, outcomes);
    w->nodes[PROBER].is_frozen = true;
    world_run(w, 400 * WORLD_MS);
    w->nodes[PROBER].is_frozen = false;
    w->nodes[TARGET].is_frozen = true;
    probe_three_times(w);
    world_run(w, 600 * WORLD_MS);
    expect_uint(outcomes[GB_PROBE_UNREACHABLE], 3);
    probe_three_times(w);
    world_run(w, 100 * WORLD_MS);
    w->nodes[TARGET].is_frozen = false;
    world_run(w, 300 * WORLD_MS);
    expect_uint(outcomes[GB_PROBE_ANSWERED], 3);
    expect_uint(w->nodes[TARGET].dial_count, 1);
    world_close(w);
}

static void count_hang_up(world_node *node, const gb_event *event, void *user)
{
    uint32_t *causes = user;
    if (node->index == 0 && event->kind == GB_EVENT_LINK_CLOSED) {
        causes[event->cause == GB_CLOSE_BYE ? 0 : 1]++;
    }
}

GB_TEST(probe_cost, a_dialler_that_gives_up_does_not_look_like_a_crash)
{
    uint32_t causes[2] = {0};
    world_options options = {
        .node_count = 2, .has_detector = true, .on_event = count_hang_up, .on_event_user = causes};
    world *w = world_open(t, &options);
    world_start(w, 0, 0);
    world_run(w, WORLD_S);
    world_start(w, 1, 0);
    world_run(w, 700); /* HELLO has arrived, and WELCOME is on its way */
    w->nodes[0].part = 1;
    world_run(w, 5010 * WORLD_MS);
    w->nodes[0].part = 0;
    world_run(w, WORLD_S);
    expect_uint(causes[0], 1);
    expect_uint(causes[1], 0);
    world_close(w);
}

GB_TEST(probe_cost, the_other_probes_dial_if_the_first_dial_is_lost)
{
    uint32_t outcomes[8] = {0};
    world *w = open_three(t, outcomes);
    w->nodes[TARGET].part = 1;
    probe_three_times(w);
    world_run(w, 10 * WORLD_MS);
    w->nodes[TARGET].part = 0;
    world_run(w, 100 * WORLD_MS);
    expect_uint(outcomes[GB_PROBE_ANSWERED], 2);

    /* For a minute after that, no probe waits. */
    for (uint32_t i = 0; i < 2; i++) {
        world_run(w, 40 * WORLD_S);
        w->nodes[TARGET].dial_count = 0;
        probe_three_times(w);
        world_run(w, 100 * WORLD_MS);
        expect_uint(w->nodes[TARGET].dial_count, i == 0 ? 3 : 1);
    }
    world_close(w);
}

GB_TEST(probe_cost, waiting_for_another_dial_does_not_lengthen_a_probe)
{
    uint32_t outcomes[8] = {0};
    world *w = open_three(t, outcomes);
    w->nodes[TARGET].part = 1;
    probe_three_times(w);
    world_run(w, 310 * WORLD_MS);
    expect_uint(outcomes[GB_PROBE_UNREACHABLE], 3);
    world_close(w);
}

GB_TEST(probe_cost, a_refusal_ends_all_probes_at_once)
{
    uint32_t outcomes[8] = {0};
    world *w = open_three(t, outcomes);
    world_kill(w, TARGET);
    probe_three_times(w);
    ask_helper(w);
    world_run(w, 2 * WORLD_MS);
    expect_uint(outcomes[GB_PROBE_REFUSED], 4);
    world_close(w);
}

GB_TEST(probe_cost, a_working_link_shows_life_although_the_dial_fails)
{
    uint32_t outcomes[8] = {0};
    world *w = open_three(t, outcomes);
    w->nodes[TARGET].lan = 1;
    const uint32_t *events = w->nodes[PROBER].events;
    uint32_t before = events[GB_EVENT_ACTIVITY] + events[GB_EVENT_HEARTBEAT];
    probe_three_times(w);
    world_run(w, 2 * WORLD_MS);
    expect_true(events[GB_EVENT_ACTIVITY] + events[GB_EVENT_HEARTBEAT] > before);
    expect_uint(outcomes[GB_PROBE_ANSWERED], 0);
    world_close(w);
}

enum { RING_NODES = 24 };

static uint32_t first_unlinked(world *w, uint32_t first)
{
    uint32_t k = first;
    while (peer_at(w->nodes[PROBER].engine, world_participant(w, PROBER, k)->slot)->link != NULL) {
        k++;
    }
    return k;
}

/* The probes follow each other so closely that one is always under way. */
GB_TEST(probe_cost, a_link_that_was_dialled_for_one_probe_stays_for_the_next)
{
    for (int is_dialled_by_helper = 0; is_dialled_by_helper < 2; is_dialled_by_helper++) {
        uint32_t outcomes[8] = {0};
        world_options options = {.node_count = RING_NODES,
                                 .latency_us = 20 * WORLD_MS,
                                 .has_detector = true,
                                 .on_event = count_outcome,
                                 .on_event_user = outcomes};
        world *w = world_open(t, &options);
        for (uint32_t i = 0; i < RING_NODES; i++) {
            world_start(w, i, 0);
        }
        world_run(w, 60 * WORLD_S);
        uint32_t helper = first_unlinked(w, 1);
        uint32_t target = first_unlinked(w, helper + 1);
        if (is_dialled_by_helper) {
            ask_about(w, helper, PROBER, target);
            world_run(w, 300 * WORLD_MS);
        }
        for (uint32_t i = 0; i < 100; i++) {
            ask_about(w, PROBER, helper, target);
            world_run(w, 30 * WORLD_MS);
        }
        world_run(w, 3 * WORLD_S);
        expect_uint(outcomes[GB_PROBE_ANSWERED], 100);
        expect_uint(first_unlinked(w, 1), helper);
        world_close(w);
    }
}
