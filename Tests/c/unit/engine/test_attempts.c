/* SPDX-License-Identifier: Apache-2.0 */
/* How long a node keeps the addresses of join calls. */
#include "shared_world.h"

#include "engine/driver.h"
#include "platform/limits.h"

#define MINUTE (60 * WORLD_S)

static gb_address address_of(world *w, uint32_t index)
{
    return (gb_address){GB_SCOPE_LOCAL, TEXT(w->nodes[index].host), 7000};
}

static void attempt(world *w, uint32_t target)
{
    gb_test *t = w->test;
    expect_ok(gb_engine_add_attempt(engine(w, 0), w->now, address_of(w, target)));
    world_flush(w, 0);
    world_run(w, WORLD_S);
}

/* Three nodes without seeds. Node 0 joins the first `joined_count` others. */
static world *open_joined(gb_test *t, uint32_t joined_count)
{
    world *w = open_world(t, 3);
    for (uint32_t i = 0; i < 3; i++) {
        start(w, i, i, (start_options){0});
    }
    for (uint32_t i = 1; i <= joined_count; i++) {
        attempt(w, i);
    }
    expect_uint(world_live_members(w, 0), 1 + joined_count);
    return w;
}

static bool is_dialled(world *w, uint32_t index)
{
    uint32_t before = w->nodes[index].dial_count;
    world_run(w, MINUTE);
    return w->nodes[index].dial_count > before;
}

GB_TEST(attempts, end_a_minute_after_their_members_are_forgotten)
{
    world *w = open_joined(t, 2);
    leave(w, 1);
    leave(w, 2);
    attempt(w, 2); /* its discovery is out of date */
    forget(w, 0, 1);
    forget(w, 0, 2);
    world_run(w, MINUTE);
    expect_true(!is_dialled(w, 1) && !is_dialled(w, 2));
    world_close(w);
}

GB_TEST(attempts, that_fail_end_after_ten_minutes_unless_the_node_is_alone)
{
    for (uint32_t others = 0; others < 2; others++) {
        world *w = open_joined(t, others);
        world_kill(w, 2);
        attempt(w, 2);
        expect_ok(gb_engine_set_seeds(engine(w, 0), w->now, NULL, 0));
        world_run(w, 8 * MINUTE);
        expect_true(is_dialled(w, 2));
        world_run(w, 2 * MINUTE);
        expect_true(is_dialled(w, 2) == (others == 0));
        world_close(w);
    }
}

GB_TEST(attempts, heal_a_partition_after_both_sides_have_reaped_each_other)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    world_run(w, 15 * MINUTE);
    w->nodes[2].part = 1;
    for (uint32_t i = 0; i < 2; i++) {
        (void)world_cut_link(w, i, 2);
        act_on(w, i, 2, GB_ACT_DEAD);
        act_on(w, 2, i, GB_ACT_DEAD);
    }
    world_run(w, 30 * MINUTE);
    expect_true(world_participant(w, 0, 2) == NULL && world_participant(w, 2, 0) == NULL);
    w->nodes[2].part = 0;
    world_run(w, MINUTE);
    expect_uint(world_live_members(w, 0), 3);
    world_close(w);
}

GB_TEST(attempts, make_room_once_tried_and_never_replace_a_seed)
{
    world *w = open_joined(t, 1);
    world_kill(w, 2);
    gb_address address = address_of(w, 2);
    expect_ok(gb_engine_set_seeds(engine(w, 0), w->now, &address, 1));
    attempt(w, 2);
    for (uint32_t round = 0; round < 2; round++) {
        for (uint32_t i = 0; i <= GB_JOIN_ATTEMPTS_MAX; i++) {
            address.port++;
            expect_err(gb_engine_add_attempt(engine(w, 0), w->now, address),
                       i < GB_JOIN_ATTEMPTS_MAX ? GB_OK : GB_EFULL);
        }
        world_flush(w, 0);
        world_run(w, MINUTE);
    }
    world_run(w, 11 * MINUTE);
    expect_uint(engine(w, 0)->join.seed_count, 1);
    expect_true(is_dialled(w, 2));
    world_close(w);
}
