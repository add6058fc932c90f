/* SPDX-License-Identifier: Apache-2.0 */
/* test_renewal.c: a node with new credentials replaces its links before the old ones must end. */
#include "watcher.h"

#include "engine/core/link.h"

static world *open_cluster(gb_test *t, uint32_t count, uint32_t behind_nat)
{
    const world_options options = {
        .node_count = count, .jitter_us = 300, .has_detector = true, .has_traversal = true};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < count; i++) {
        w->nodes[i].lan = i >= count - behind_nat ? 1 : 0;
        world_start(w, i, 0);
    }
    world_run(w, 40 * WORLD_S); /* until links outside the rings have closed */
    expect_true(world_is_converged(w, NULL));
    return w;
}

static void renew(world *w, uint32_t index)
{
    gb_engine_renew_links(w->nodes[index].engine);
    world_flush(w, index);
}

/* The links to ring neighbours that were open before `time`. */
static uint32_t links_before(const world *w, uint32_t index, gb_time_us time)
{
    uint32_t count = 0;
    GB_LIST_EACH(node, &w->nodes[index].engine->table.links)
    {
        const gb_link *link = link_of(node);
        count +=
            link_is_member(link) && link->peer->is_wanted && link->established_at < time ? 1 : 0;
    }
    return count;
}

static uint64_t ring_dials(const world *w, uint32_t index)
{
    return gb_engine_dial_count(w->nodes[index].engine, DIAL_FOR_RING);
}

GB_TEST(renewal, one_node_replaces_its_links_whichever_end_dialled_them)
{
    world *w = open_cluster(t, 8, 0);
    for (uint32_t i = 0; i < 8; i++) {
        gb_time_us begin = w->now;
        uint64_t dials = ring_dials(w, i);
        renew(w, i);
        expect_uint(ring_dials(w, i), dials + 1);
        for (uint32_t step = 0; step < 200; step++) {
            world_run(w, 100);
            expect_true(links_before(w, i, GB_NO_TIME) >= 6);
        }
        world_run(w, 5 * WORLD_S);
        expect_uint(links_before(w, i, begin), 0);
        expect_uint(world_links(w, i), 7);
    }
    world_close(w);
}

static void expect_all_renew(gb_test *t, uint32_t count, uint32_t behind_nat)
{
    world *w = open_cluster(t, count, behind_nat);
    gb_time_us begin = w->now;
    for (uint32_t i = 0; i < count; i++) {
        renew(w, i);
        world_set(w, i, "k", "v");
    }
    world_run(w, 5 * WORLD_S);
    for (uint32_t i = 0; i < count; i++) {
        expect_uint(links_before(w, i, begin), 0);
    }
    expect_true(world_is_converged(w, NULL));
    world_check(w);
    world_close(w);
}

GB_TEST(renewal, all_nodes_at_once_in_a_mesh_on_rings_and_behind_nat)
{
    expect_all_renew(t, 9, 0);
    expect_all_renew(t, 24, 0);
    expect_all_renew(t, 6, 3);
}

GB_TEST(renewal, a_link_stays_until_a_dial_succeeds_and_delays_no_other)
{
    world *w = open_cluster(t, 5, 0);
    gb_time_us begin = w->now;
    w->nodes[0].lan = 1; /* new dials to it fail */
    renew(w, 2);
    world_run(w, 30 * WORLD_S);
    expect_uint(links_before(w, 2, begin), 1);
    expect_uint(world_links(w, 2), 4);
    w->nodes[0].lan = 0;
    world_run(w, 20 * WORLD_S);
    expect_uint(links_before(w, 2, begin), 0);
    world_close(w);
}
