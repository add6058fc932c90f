/* SPDX-License-Identifier: Apache-2.0 */
/* Removing a departed member on request. */
#include "watcher.h"

static bool knows(world *w, uint32_t index, uint32_t other)
{
    gb_member member;
    return gb_engine_member(w->nodes[index].engine, gb_slice_from_str(w->nodes[other].name),
                            &member);
}

static gb_err forget_at(world *w, uint32_t index, const char *name)
{
    gb_err err = gb_engine_forget(w->nodes[index].engine, w->now, gb_slice_from_str(name));
    world_flush(w, index);
    return err;
}

/* A cluster in which node-1 and node-2 are dead, and node-1 has left a value behind. */
static world *open_with_two_dead(gb_test *t, uint32_t node_count)
{
    world_options options = {
        .node_count = node_count, .has_detector = true, .on_event = watcher_on_event};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < node_count; i++) {
        world_start(w, i, 0);
    }
    world_set(w, 1, "url", "old");
    world_run(w, 40 * WORLD_S);
    world_kill(w, 1);
    world_run(w, 10 * WORLD_S);
    world_kill(w, 2);
    world_run(w, 10 * WORLD_S);
    expect_true(world_has(w, 0, 1, "url", "old"));
    return w;
}

GB_TEST(forget, the_request_is_flooded_across_the_rings_and_lasts)
{
    world *w = open_with_two_dead(t, 30);
    expect_ok(forget_at(w, 0, "node-1"));
    const uint64_t pauses[] = {50 * WORLD_MS, 120 * WORLD_S};
    for (uint32_t round = 0; round < 2; round++) {
        world_run(w, pauses[round]);
        for (uint32_t i = 0; i < 30; i++) {
            expect_true(w->nodes[i].engine == NULL || (!knows(w, i, 1) && knows(w, i, 2)));
        }
    }
    expect_false(world_has(w, 29, 1, "url", "old"));
    world_check(w);
    world_close(w);
}

GB_TEST(forget, live_and_unknown_members_are_refused)
{
    world *w = open_with_two_dead(t, 5);
    expect_true(forget_at(w, 0, "node-3") == GB_EBUSY);
    expect_true(forget_at(w, 0, "node-0") == GB_EBUSY);
    expect_true(forget_at(w, 0, "node-9") == GB_EUNKNOWN_NODE);
    expect_true(forget_at(w, 0, "") == GB_EUNKNOWN_NODE);
    world_run(w, WORLD_S);
    expect_true(knows(w, 0, 3));
    world_close(w);
}

GB_TEST(forget, a_partitioned_node_follows_when_it_reconnects)
{
    world *w = open_with_two_dead(t, 6);
    w->nodes[5].part = 1;
    world_run(w, 30 * WORLD_S);
    expect_ok(forget_at(w, 0, "node-1"));
    world_run(w, 30 * WORLD_S);
    expect_true(knows(w, 5, 1));
    w->nodes[5].part = 0;
    world_run(w, 60 * WORLD_S);
    expect_true(!knows(w, 5, 1) && !knows(w, 0, 1) && knows(w, 0, 5));
    world_close(w);
}

GB_TEST(forget, a_member_that_starts_again_returns)
{
    world *w = open_with_two_dead(t, 5);
    expect_ok(forget_at(w, 0, "node-1"));
    world_run(w, WORLD_S);
    world_start(w, 1, 0);
    world_set(w, 1, "url", "new");
    world_run(w, 5 * WORLD_S);
    expect_true(world_has(w, 0, 1, "url", "new") && world_has(w, 4, 1, "url", "new"));
    world_close(w);
}
