/* SPDX-License-Identifier: Apache-2.0 */
/* test_dials.c: the connections that a change of members costs. */
#include "watcher.h"

#include "engine/core/peer.h"

#include <stdio.h>

#define COUNT 40u /* a further node can join */

static void reset_dials(world *w)
{
    for (uint32_t i = 0; i < COUNT; i++) {
        for (size_t reason = 0; reason < DIAL_REASON_COUNT; reason++) {
            w->nodes[i].engine->dials_by_reason[reason] = 0;
        }
    }
}

static world *open_rings(gb_test *t)
{
    world *w = world_open(
        t, &(world_options){.node_count = COUNT + 1, .has_detector = true, .has_traversal = true});
    for (uint32_t i = 0; i < COUNT; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 8 * WORLD_S); /* until links outside the rings have closed */
    expect_true(world_is_converged(w, NULL));
    for (uint32_t i = 0; i < COUNT; i++) {
        engine_unplan(w->nodes[i].engine, JOB_VISIT); /* a visit could replace a ring dial */
    }
    w->nodes[0].engine->join.seeds[0].dial_at = GB_NO_TIME; /* a seed dials itself now and then */
    reset_dials(w);
    return w;
}

static uint64_t dials(const world *w, gb_dial_reason reason)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i <= COUNT; i++) {
        sum += w->nodes[i].engine == NULL ? 0 : gb_engine_dial_count(w->nodes[i].engine, reason);
    }
    return sum;
}

static const gb_peer *peer_of(world *w, uint32_t index, uint32_t other)
{
    return peer_at(w->nodes[index].engine, world_participant(w, index, other)->slot);
}

static uint32_t all_links(world *w)
{
    uint32_t ends = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        ends += w->nodes[i].engine == NULL ? 0 : world_links(w, i);
    }
    return ends / 2;
}

GB_TEST(dials, a_join_costs_one_dial_and_one_later_dial_back_for_each_neighbour)
{
    world *w = open_rings(t);
    world_start(w, COUNT, 0);
    world_run(w, WORLD_S);
    expect_uint(dials(w, DIAL_FOR_PROOF), 0);
    world_run(w, WORLD_S);
    for (uint32_t i = 0; i < COUNT; i++) {
        expect_true(peer_of(w, i, COUNT)->is_diallable == peer_of(w, i, COUNT)->is_wanted);
    }
    world_run(w, 8 * WORLD_S);
    expect_true(!peer_of(w, COUNT, 0)->is_wanted);
    expect_uint(dials(w, DIAL_FOR_SEED), 1);
    expect_uint(dials(w, DIAL_FOR_RING), world_links(w, COUNT));
    expect_uint(dials(w, DIAL_FOR_PROOF), world_links(w, COUNT));
    world_close(w);
}

GB_TEST(dials, only_one_end_dials_the_link_that_closes_a_gap)
{
    world *w = open_rings(t);
    uint32_t kept = all_links(w) - world_links(w, 7);
    gb_engine_leave(w->nodes[7].engine, w->now);
    world_flush(w, 7);
    world_run(w, 100 * WORLD_MS);
    world_kill(w, 7);
    uint32_t added = all_links(w) - kept;
    expect_true(added > 0 && added <= GB_RING_COUNT);
    world_run(w, 5 * WORLD_S);
    expect_uint(dials(w, DIAL_FOR_RING), added);
    expect_true(dials(w, DIAL_FOR_PROOF) <= added);
    world_close(w);
}

GB_TEST(dials, only_the_neighbours_of_an_accused_member_visit_and_nobody_dials_them_back)
{
    world *w = open_rings(t);
    uint32_t neighbours = world_links(w, 7);
    w->nodes[7].is_frozen = true;
    watcher_act(&w->nodes[0], GB_ACT_ACCUSE, w->nodes[7].name, GB_ACCUSE_SILENT);
    world_flush(w, 0);
    world_run(w, WORLD_S);
    for (uint32_t i = 0; i < COUNT; i++) {
        engine_plan(w->nodes[i].engine, JOB_VISIT, w->now);
    }
    world_run(w, 6 * WORLD_S);
    uint64_t visits = dials(w, DIAL_FOR_VISIT);
    expect_true(visits >= neighbours && visits <= neighbours + 2); /* calm nodes have turns too */
    expect_uint(dials(w, DIAL_FOR_PROOF), 0);
    world_close(w);
}

GB_TEST(dials, a_joiner_behind_nat_is_found_out_without_delay)
{
    world *w = open_rings(t);
    w->nodes[COUNT].lan = 1;
    (void)snprintf(w->nodes[COUNT].host, sizeof w->nodes[COUNT].host, "10.0.0.1");
    world_start(w, COUNT, 0);
    world_run(w, 1200 * WORLD_MS);
    expect_true(peer_of(w, 0, COUNT)->is_behind_nat);
    world_close(w);
}
