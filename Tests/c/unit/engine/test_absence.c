/* SPDX-License-Identifier: Apache-2.0 */
/* test_absence.c: a node that has heard no member for longer than the retention time. */
#include "watcher.h"

#include "engine/core/context.h"

#define RETENTION (20 * WORLD_S)
/* Member tombstones have ended by then. */
#define ABSENCE (200 * WORLD_S)
#define ABSENT 1u
#define DEPARTED 2u

typedef struct sightings {
    uint32_t of_departed; /* events about it, on nodes that were not absent */
    uint32_t deaths;      /* of other members, on any node */
} sightings;

static void note_event(world_node *node, const gb_event *event, void *user)
{
    sightings *seen = user;
    const world *w = node->world;
    if (event->kind == GB_EVENT_MEMBER) {
        if (gb_slice_equal(event->name, gb_slice_from_str(w->nodes[DEPARTED].name))) {
            seen->of_departed += node->index != ABSENT ? 1 : 0;
        } else {
            seen->deaths += event->status == GB_STATUS_DEAD ? 1 : 0;
        }
    }
    if (w->options.has_detector && !node->is_blind) {
        watcher_on_event(node, event, NULL);
    }
}

static world *open_cluster(gb_test *t, world_options options, bool is_absent_blind, sightings *seen)
{
    *seen = (sightings){0};
    options.on_event = note_event;
    options.on_event_user = seen;
    options.settings.departed_retention_us = RETENTION;
    world *w = world_open(t, &options);
    w->nodes[ABSENT].is_blind = is_absent_blind;
    for (uint32_t i = 0; i < options.node_count; i++) {
        world_start(w, i, 0);
    }
    world_set(w, DEPARTED, "url", "old");
    world_run(w, 20 * WORLD_S);
    expect_true(world_run_until(w, world_is_converged, NULL, 30 * WORLD_S));
    return w;
}

static void depart(world *w)
{
    gb_engine_leave(w->nodes[DEPARTED].engine, w->now);
    world_flush(w, DEPARTED);
    world_run(w, 10 * WORLD_S);
    world_kill(w, DEPARTED);
}

static void expect_clean_return(world *w, sightings *seen)
{
    gb_test *t = w->test;
    expect_null(world_participant(w, 0, DEPARTED));
    *seen = (sightings){0};
    w->nodes[ABSENT].is_frozen = false;
    w->nodes[ABSENT].part = 0;
    world_run(w, 60 * WORLD_S);
    expect_uint(seen->of_departed, 0);
    expect_uint(seen->deaths, 0);
    expect_true(world_run_until(w, world_is_converged, NULL, 10 * WORLD_S));
    expect_null(world_participant(w, ABSENT, DEPARTED));
    expect_uint(world_live_members(w, ABSENT), w->options.node_count - 1);
    world_check(w);
}

static void freeze_during_a_departure(gb_test *t, world_options options, bool is_blind)
{
    sightings seen;
    options.has_detector = true;
    world *w = open_cluster(t, options, is_blind, &seen);
    w->nodes[ABSENT].is_frozen = true;
    w->nodes[ABSENT].part = 1;
    depart(w);
    world_run(w, ABSENCE);
    expect_clean_return(w, &seen);
    world_close(w);
}

GB_TEST(absence, a_frozen_node_does_not_bring_a_departed_member_back)
{
    freeze_during_a_departure(t, (world_options){.node_count = 4}, false);
    freeze_during_a_departure(t, (world_options){.node_count = 30}, false);
}

GB_TEST(absence, nor_does_one_without_a_detector)
{
    freeze_during_a_departure(t, (world_options){.node_count = 4}, true);
    freeze_during_a_departure(t, (world_options){.node_count = 70}, true);
}

GB_TEST(absence, nor_does_one_in_classic_scuttlebutt_mode)
{
    world_options options = {.node_count = 5, .settings.gossip_mode = GB_GOSSIP_PAPER};
    freeze_during_a_departure(t, options, false);
}

GB_TEST(absence, nor_does_one_that_was_cut_off)
{
    sightings seen;
    world *w = open_cluster(t, (world_options){.node_count = 4, .has_detector = true}, true, &seen);
    w->nodes[ABSENT].part = 1;
    depart(w);
    world_run(w, ABSENCE);
    expect_clean_return(w, &seen);
    world_close(w);
}

GB_TEST(absence, bytes_from_before_the_freeze_do_not_hide_it)
{
    sightings seen;
    world *w =
        open_cluster(t, (world_options){.node_count = 4, .has_detector = true}, false, &seen);
    w->nodes[ABSENT].is_frozen = true;
    world_set(w, DEPARTED, "url", "last");
    world_run(w, 20 * WORLD_S);
    world_kill(w, DEPARTED);
    world_run(w, ABSENCE);
    expect_clean_return(w, &seen);
    world_close(w);
}

GB_TEST(absence, a_cluster_that_was_frozen_as_a_whole_loses_no_member)
{
    sightings seen;
    world *w = open_cluster(t, (world_options){.node_count = 30}, false, &seen);
    for (uint32_t i = 0; i < 30; i++) {
        w->nodes[i].is_frozen = true;
    }
    world_run(w, ABSENCE);
    for (uint32_t i = 0; i < 30; i++) {
        w->nodes[i].is_frozen = false;
    }
    world_run(w, 30 * WORLD_S);
    world_kill(w, 29);
    world_start(w, 29, 0);
    world_run(w, WORLD_S);
    expect_uint(seen.deaths, 0);
    expect_uint(world_live_members(w, 29), 30);
    world_close(w);
}

/* Neither is a seed or has a running one, so only their dials of dead members can merge them. */
GB_TEST(absence, nodes_that_wake_together_without_a_network_keep_dialling_their_members)
{
    sightings seen;
    world *w =
        open_cluster(t, (world_options){.node_count = 5, .has_detector = true}, false, &seen);
    world_kill(w, 0);
    for (uint32_t i = 3; i < 5; i++) {
        w->nodes[i].is_frozen = true;
        w->nodes[i].part = 1;
    }
    world_run(w, ABSENCE);
    w->nodes[3].is_frozen = false;
    w->nodes[4].is_frozen = false;
    world_run(w, RETENTION * 3 / 4);
    w->nodes[3].part = 0;
    w->nodes[4].part = 0;
    world_run(w, 60 * WORLD_S);
    expect_uint(world_live_members(w, 1), 4);
    expect_uint(world_live_members(w, 4), 4);
    world_close(w);
}
