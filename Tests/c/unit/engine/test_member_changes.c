/* SPDX-License-Identifier: Apache-2.0 */
/* test_member_changes.c: what the engine keeps so that one member's change reads no others. */
#include "engine/membership/members.h"
#include "engine/membership/status.h"
#include "engine/overlay/rings.h"
#include "unit/engine/world.h"

#include <stdio.h>

#define COUNT 200

static gb_peer *learn(gb_engine *e, uint32_t index, uint64_t generation)
{
    char name[16];
    (void)snprintf(name, sizeof name, "m%u", index);
    return peer_learn(e, gb_slice_from_str(name), generation, 0, false);
}

static world *open_crowd(gb_test *t)
{
    world *w = world_open(t, &(world_options){.node_count = 1,
                                              .has_detector = true,
                                              .participant_count_max = GB_PARTICIPANTS_MAX});
    world_start(w, 0, 0);
    gb_engine *e = w->nodes[0].engine;
    for (uint32_t i = 0; i < COUNT; i++) {
        gb_peer *peer = learn(e, i, 1);
        peer->record_flags = GB_NODE_RECORD_HAS_DETECTOR;
        announce(e, peer, false);
    }
    ring_update(e);
    return w;
}

GB_TEST(member_changes, the_rings_stay_sorted)
{
    world *w = open_crowd(t);
    gb_engine *e = w->nodes[0].engine;
    for (uint32_t round = 0; round < 30; round++) {
        for (uint32_t i = 0; i < round; i++) {
            gb_peer *peer = learn(e, (uint32_t)gb_rng_below(&w->rng, UINT64_C(2) * COUNT), 1);
            announce(e, peer, false);
            peer_set_status(e, peer, i % 2 == 0 ? GB_STATUS_DEAD : GB_STATUS_ALIVE);
        }
        expect_true(ring_update_neighbours(e));
        gb_engine_check(e);
    }
    world_close(w);
}

GB_TEST(member_changes, only_the_restart_of_a_neighbour_repeats_the_search_for_neighbours)
{
    world *w = open_crowd(t);
    gb_engine *e = w->nodes[0].engine;
    for (uint32_t i = 0; i < COUNT; i++) {
        bool is_neighbour = learn(e, i, 1)->is_wanted;
        if (i % 2 == 0) {
            peer_set_status(e, learn(e, i, 1), GB_STATUS_DEAD);
            ring_update(e);
        }
        gb_peer *peer = learn(e, i, 2);
        ring_check(e);
        const gb_peer before = *peer;
        peer->record_flags = GB_NODE_RECORD_HAS_DETECTOR;
        gb_ring_member_changed(e, &before, peer);
        expect_true(e->rings.is_ring_dirty == is_neighbour);
        ring_check(e);
        ring_update(e);
    }
    world_close(w);
}

GB_TEST(member_changes, a_report_counts_that_came_before_its_member)
{
    world *w = open_crowd(t);
    gb_engine *e = w->nodes[0].engine;
    const uint8_t report[] = {2 /* the generation */, 0, GB_ACCUSE_SILENT, 0};
    for (uint32_t i = 0; i < 1500; i++) { /* enough to rebuild the filter */
        char name[16];
        (void)snprintf(name, sizeof name, "m%u", i);
        expect_ok(gb_map_set(e->map, e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str("accuse"),
                             gb_slice_from_str(name), GB_VALUE_BYTES,
                             gb_slice_make(report, sizeof report), 0, e->now));
        expect_uint(learn(e, i / 2, 2)->accuser_count, 1);
    }
    world_close(w);
}
