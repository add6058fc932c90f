/* SPDX-License-Identifier: Apache-2.0 */
/* How long a node keeps the addresses of join calls. */
#include "shared_world.h"

#include "engine/driver.h"
#include "engine/overlay/attempts.h"
#include "engine/overlay/seeds.h"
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

static void cut_off_node_2(world *w)
{
    w->nodes[2].part = 1;
    for (uint32_t i = 0; i < 2; i++) {
        (void)world_cut_link(w, i, 2);
        act_on(w, i, 2, GB_ACT_DEAD);
        act_on(w, 2, i, GB_ACT_DEAD);
    }
}

static void expect_healing(world *w, uint64_t time)
{
    gb_test *t = w->test;
    expect_true(world_participant(w, 0, 2) == NULL && world_participant(w, 2, 0) == NULL);
    w->nodes[2].part = 0;
    world_run(w, time);
    expect_uint(world_live_members(w, 0), 3);
}

GB_TEST(attempts, heal_a_partition_after_both_sides_have_reaped_each_other)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    world_run(w, 15 * MINUTE);
    cut_off_node_2(w);
    world_run(w, 30 * MINUTE);
    expect_healing(w, MINUTE);
    world_close(w);
}

GB_TEST(attempts, heal_a_partition_of_more_than_a_day_with_rare_dials)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    cut_off_node_2(w);
    world_run(w, MINUTE * 60 * 25);
    uint32_t before = w->nodes[2].dial_count;
    world_run(w, 60 * MINUTE);
    uint32_t dial_count = w->nodes[2].dial_count - before;
    expect_true(dial_count >= 5 && dial_count <= 6);
    expect_healing(w, 11 * MINUTE);
    world_close(w);
}

GB_TEST(attempts, heal_a_partition_although_a_join_failed_during_it)
{
    for (uint32_t is_reaped = 0; is_reaped < 2; is_reaped++) {
        world *w = open_joined(t, 2);
        configure(w, 0, "Cluster.DeadMemberRetention", "20m");
        cut_off_node_2(w);
        world_run(w, is_reaped ? 25 * MINUTE : MINUTE);
        attempt(w, 2);
        world_run(w, 25 * MINUTE);
        expect_healing(w, MINUTE);
        world_close(w);
    }
}

static bool is_kept(world *w, uint32_t index)
{
    return gb_seeds_find(engine(w, 0), TEXT(w->nodes[index].host), 7000) != NULL;
}

GB_TEST(attempts, that_never_answered_make_room_before_those_of_members)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    cut_off_node_2(w);
    gb_address address = address_of(w, 2);
    /* Node 2 is dead in the first round, and reaped in the last. */
    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < 2 * GB_JOIN_ATTEMPTS_MAX; i++) {
            address.port++;
            (void)gb_engine_add_attempt(engine(w, 0), w->now, address);
        }
        world_flush(w, 0);
        world_run(w, MINUTE);
        expect_true(is_kept(w, 1) && is_kept(w, 2));
    }
    expect_healing(w, 5 * MINUTE);
    world_close(w);
}

GB_TEST(attempts, of_reaped_members_make_room_after_left_ones_and_before_live_ones)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    cut_off_node_2(w);
    world_run(w, 2 * MINUTE);
    gb_engine *e = engine(w, 0);
    gb_address address = address_of(w, 2);
    for (uint32_t i = 2; i <= GB_JOIN_ATTEMPTS_MAX; i++) {
        address.port++;
        expect_ok(gb_engine_add_attempt(e, w->now, address));
        gb_seed *seed = gb_seeds_find(e, address.host, address.port);
        seed->was_reaped = true;
        gb_attempt_tried(e, seed);
    }
    expect_true(is_kept(w, 1) && !is_kept(w, 2));
    leave(w, 1);
    expect_ok(gb_engine_add_attempt(e, w->now, address_of(w, 2)));
    expect_true(!is_kept(w, 1));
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
        /* The address of node 1 keeps its place. */
        for (uint32_t i = 1; i <= GB_JOIN_ATTEMPTS_MAX; i++) {
            address.port++;
            expect_err(gb_engine_add_attempt(engine(w, 0), w->now, address),
                       i < GB_JOIN_ATTEMPTS_MAX ? GB_OK : GB_EFULL);
        }
        world_flush(w, 0);
        world_run(w, MINUTE);
    }
    world_run(w, 11 * MINUTE);
    expect_uint(engine(w, 0)->join.seed_count, 2);
    expect_true(is_kept(w, 1));
    expect_true(is_dialled(w, 2));
    world_close(w);
}
