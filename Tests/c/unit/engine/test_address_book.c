/* SPDX-License-Identifier: Apache-2.0 */
/* When a node dials the addresses of join calls and of its data directory, and when they end. */
#include "stored_world.h"

#include "engine/driver.h"
#include "engine/overlay/address_book.h"
#include "platform/limits.h"

#define MINUTE (60 * WORLD_S)

static gb_address address_of(world *w, uint32_t index)
{
    return (gb_address){GB_SCOPE_LOCAL, TEXT(w->nodes[index].host), 7000};
}

static void join_address(world *w, uint32_t target)
{
    gb_test *t = w->test;
    expect_ok(gb_engine_add_joined(engine(w, 0), w->now, address_of(w, target)));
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
        join_address(w, i);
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

GB_TEST(joined_addresses, end_a_minute_after_their_members_are_forgotten)
{
    world *w = open_joined(t, 2);
    leave(w, 1);
    leave(w, 2);
    join_address(w, 2); /* its discovery is out of date */
    forget(w, 0, 1);
    forget(w, 0, 2);
    world_run(w, MINUTE);
    expect_true(!is_dialled(w, 1) && !is_dialled(w, 2));
    world_close(w);
}

GB_TEST(joined_addresses, that_fail_end_after_ten_minutes_unless_the_node_is_alone)
{
    for (uint32_t others = 0; others < 2; others++) {
        world *w = open_joined(t, others);
        world_kill(w, 2);
        join_address(w, 2);
        expect_ok(gb_engine_refresh_seeds(engine(w, 0), w->now, NULL, 0));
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

GB_TEST(joined_addresses, heal_a_partition_after_both_sides_have_reaped_each_other)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    world_run(w, 15 * MINUTE);
    cut_off_node_2(w);
    world_run(w, 30 * MINUTE);
    expect_healing(w, MINUTE);
    world_close(w);
}

GB_TEST(joined_addresses, heal_a_partition_of_more_than_a_day_with_rare_dials)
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

GB_TEST(joined_addresses, heal_a_partition_although_a_join_failed_during_it)
{
    for (uint32_t is_reaped = 0; is_reaped < 2; is_reaped++) {
        world *w = open_joined(t, 2);
        configure(w, 0, "Cluster.DeadMemberRetention", "20m");
        cut_off_node_2(w);
        world_run(w, is_reaped ? 25 * MINUTE : MINUTE);
        join_address(w, 2);
        world_run(w, 25 * MINUTE);
        expect_healing(w, MINUTE);
        world_close(w);
    }
}

static bool is_kept(world *w, uint32_t index)
{
    return gb_book_find(engine(w, 0), TEXT(w->nodes[index].host), 7000) != NULL;
}

GB_TEST(joined_addresses, that_never_answered_make_room_before_those_of_members)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    cut_off_node_2(w);
    gb_address address = address_of(w, 2);
    /* Node 2 is dead in the first round, and reaped in the last. */
    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < 2 * GB_LEARNED_ADDRESSES_MAX; i++) {
            address.port++;
            (void)gb_engine_add_joined(engine(w, 0), w->now, address);
        }
        world_flush(w, 0);
        world_run(w, MINUTE);
        expect_true(is_kept(w, 1) && is_kept(w, 2));
    }
    expect_healing(w, 5 * MINUTE);
    world_close(w);
}

GB_TEST(joined_addresses, of_reaped_members_make_room_after_left_ones_and_before_live_ones)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    cut_off_node_2(w);
    world_run(w, 2 * MINUTE);
    gb_engine *e = engine(w, 0);
    gb_address address = address_of(w, 2);
    for (uint32_t i = 2; i <= GB_LEARNED_ADDRESSES_MAX; i++) {
        address.port++;
        expect_ok(gb_engine_add_joined(e, w->now, address));
        gb_seed *seed = gb_book_find(e, address.host, address.port);
        seed->occupant = OCCUPANT_LOST;
        gb_book_note_outcome(e, seed);
    }
    expect_true(is_kept(w, 1) && !is_kept(w, 2));
    leave(w, 1);
    expect_ok(gb_engine_add_joined(e, w->now, address_of(w, 2)));
    expect_true(!is_kept(w, 1));
    world_close(w);
}

GB_TEST(joined_addresses, make_room_once_tried_and_never_replace_a_seed)
{
    world *w = open_joined(t, 1);
    world_kill(w, 2);
    gb_address address = address_of(w, 2);
    expect_ok(gb_engine_refresh_seeds(engine(w, 0), w->now, &address, 1));
    join_address(w, 2);
    for (uint32_t round = 0; round < 2; round++) {
        /* The address of node 1 keeps its place. */
        for (uint32_t i = 1; i <= GB_LEARNED_ADDRESSES_MAX; i++) {
            address.port++;
            expect_err(gb_engine_add_joined(engine(w, 0), w->now, address),
                       i < GB_LEARNED_ADDRESSES_MAX ? GB_OK : GB_EFULL);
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

GB_TEST(joined_addresses, end_at_once_when_their_member_is_forgotten)
{
    world *w = open_joined(t, 2);
    leave(w, 2);
    forget(w, 0, 2);
    expect_true(is_kept(w, 1) && !is_kept(w, 2));
    world_close(w);
}

GB_TEST(joined_addresses, end_when_their_reaped_member_is_forgotten_on_another_node)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    crash(w, 2);
    world_run(w, 5 * MINUTE);
    expect_true(is_kept(w, 2));
    forget(w, 1, 2);
    expect_true(is_kept(w, 1) && !is_kept(w, 2));
    world_close(w);
}

GB_TEST(joined_addresses, end_with_a_new_list_of_seeds)
{
    world *w = open_joined(t, 2);
    expect_ok(gb_engine_set_seeds(engine(w, 0), w->now, NULL, 0));
    expect_uint(engine(w, 0)->join.seed_count, 0);
    world_close(w);
}

GB_TEST(joined_addresses, never_delay_the_dial_of_a_missing_seed)
{
    world *w = open_cluster(t, 2, 2);
    gb_address address = address_of(w, 0);
    for (uint32_t i = 0; i < 100; i++) {
        address.port++;
        expect_ok(gb_engine_add_joined(engine(w, 1), w->now, address));
    }
    address.host = TEXT(w->nodes[5].host);
    for (uint32_t i = 0; i < 20; i++) {
        address.port++;
        expect_ok(gb_engine_add_joined(engine(w, 1), w->now, address));
    }
    crash(w, 0);
    world_run(w, 2 * MINUTE);
    const gb_seed *seed = gb_book_find(engine(w, 1), TEXT(w->nodes[0].host), 7000);
    for (uint32_t i = 0; i < 10; i++) {
        uint32_t before = seed->failures;
        world_run(w, 2800 * WORLD_MS);
        expect_true(seed->failures > before);
    }
    world_close(w);
}

static world *open_three(gb_test *t)
{
    world *w = open_cluster(t, 3, 3);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    return w;
}

GB_TEST(remembered_addresses, end_when_their_member_is_forgotten_or_reaped_after_a_leave)
{
    for (uint32_t is_forgotten = 0; is_forgotten < 2; is_forgotten++) {
        world *w = open_three(t);
        gb_stored_addresses files = {0};
        store_and_kill(w, 0, &files);
        start_stored(w, 0, 0, &files);
        expect_true(is_kept(w, 2));
        leave(w, 2);
        if (is_forgotten) {
            forget(w, 1, 2);
        } else {
            world_run(w, 2 * MINUTE);
        }
        expect_true(is_kept(w, 1) && !is_dialled(w, 2));
        world_close(w);
    }
}

GB_TEST(remembered_addresses, of_a_crashed_member_are_dialled_rarely_and_still_find_it)
{
    world *w = open_three(t);
    gb_stored_addresses files = {0};
    store_and_kill(w, 0, &files);
    start_stored(w, 0, 0, &files);
    crash(w, 2);
    world_run(w, 3 * MINUTE);
    uint32_t before = w->nodes[2].dial_count;
    world_run(w, 60 * MINUTE);
    expect_true(w->nodes[2].dial_count - before <= 6);
    start(w, 2, 2, (start_options){0});
    world_run(w, 11 * MINUTE);
    expect_uint(world_live_members(w, 0), 3);
    world_close(w);
}

GB_TEST(remembered_addresses, of_members_that_left_bring_a_stopped_cluster_together)
{
    world *w = open_three(t);
    gb_stored_addresses files = {0};
    leave(w, 1);
    leave(w, 2);
    /* The second start must not lose what the first has read. */
    for (uint32_t i = 0; i < 2; i++) {
        store_and_kill(w, 0, &files);
        expect_uint(files.counted, 0);
        expect_uint(files.count, 2);
        start_stored(w, 0, 0, &files);
    }
    start(w, 1, 1, (start_options){0});
    start(w, 2, 2, (start_options){0});
    world_run(w, MINUTE);
    expect_uint(world_live_members(w, 0), 3);
    world_close(w);
}

GB_TEST(remembered_addresses, of_members_that_left_end_with_the_retention_on_a_lone_node)
{
    world *w = open_three(t);
    gb_stored_addresses files = {0};
    leave(w, 1);
    leave(w, 2);
    store_and_kill(w, 0, &files);
    start_stored(w, 0, 0, &files);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    expect_true(is_dialled(w, 1));
    world_run(w, MINUTE);
    expect_true(!is_dialled(w, 1));
    store_and_kill(w, 0, &files);
    expect_uint(files.count, 0);
    world_close(w);
}

GB_TEST(remembered_addresses, include_the_seed_however_many_members_left_after_it)
{
    uint32_t count = GB_STORED_DEPARTED_MAX + 4;
    world *w = open_cluster(t, count, count);
    for (uint32_t i = 0; i < count - 1; i++) {
        leave(w, i);
        world_run(w, WORLD_S);
    }
    gb_stored_addresses files = {0};
    store_and_kill(w, count - 1, &files);
    expect_uint(files.count, GB_STORED_DEPARTED_MAX);
    expect_slice(files.addresses[0].host, TEXT(w->nodes[0].host));
    expect_slice(files.addresses[1].host, TEXT(w->nodes[count - 2].host));
    world_close(w);
}

GB_TEST(remembered_addresses, let_a_minority_without_seeds_heal_a_long_partition_soon)
{
    world *w = open_joined(t, 2);
    configure(w, 0, "Cluster.DeadMemberRetention", "1m");
    gb_book_end_all(engine(w, 0));
    cut_off_node_2(w);
    world_run(w, MINUTE * 60 * 3);
    expect_healing(w, MINUTE);
    world_close(w);
}

GB_TEST(remembered_addresses, of_members_that_left_before_the_start_can_be_forgotten)
{
    static const char *const names[] = {"n02", "h2:7000", NULL};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        world *w = open_three(t);
        gb_stored_addresses files = {0};
        leave(w, 1);
        leave(w, 2);
        store_and_kill(w, 0, &files);
        start_stored(w, 0, 0, &files);
        gb_engine *e = engine(w, 0);
        expect_uint(gb_book_departed_count(e), 2);
        expect_ok(names[i] != NULL ? gb_engine_forget(e, w->now, TEXT(names[i]))
                                   : gb_engine_forget_missing(e, w->now));
        expect_true(!is_kept(w, 2) && is_kept(w, 1) == (names[i] != NULL));
        world_close(w);
    }
}

GB_TEST(joined_addresses, that_never_answered_can_be_forgotten_on_a_lone_node)
{
    world *w = open_joined(t, 0);
    world_kill(w, 2);
    join_address(w, 2);
    expect_ok(gb_engine_forget(engine(w, 0), w->now, TEXT("h2:7000")));
    expect_true(!is_dialled(w, 2));
    world_close(w);
}

GB_TEST(remembered_addresses, lead_an_unnamed_cluster_to_their_member_but_not_to_another_node)
{
    for (uint32_t i = 0; i < 4; i++) {
        bool has_crashed = i % 2 == 0;
        bool is_same_name = i / 2 == 0;
        const world_options options = {.node_count = 2,
                                       .cluster = "default",
                                       .has_detector = true,
                                       .settings = {.departed_retention_us = 10 * MINUTE}};
        world *w = world_open(t, &options);
        start(w, 0, 0, (start_options){0});
        join(w, 1, 0, (start_options){0});
        if (has_crashed) {
            crash(w, 1);
            world_run(w, 20 * MINUTE);
        } else {
            const gb_cluster_ids ids = *gb_engine_cluster_ids(engine(w, 0));
            gb_stored_addresses files = {0};
            leave(w, 1);
            store_and_kill(w, 0, &files);
            start_stored(w, 0, 0, &files);
            engine(w, 0)->identity.ids = ids;
            engine(w, 0)->identity.directory = DIRECTORY_IDS;
        }
        w->nodes[1].is_join_deferred = false;
        world_start_with(w, 1, is_same_name ? "n01" : "laptop", 0, NULL, 0);
        world_run(w, MINUTE);
        expect_uint(world_live_members(w, 0), is_same_name ? 2 : 1);
        world_close(w);
    }
}

GB_TEST(remembered_addresses, include_the_seed_of_a_lone_node_after_its_retention)
{
    world *w = open_three(t);
    leave(w, 0);
    leave(w, 1);
    gb_stored_addresses files = {
        .addresses = {address_of(w, 0), address_of(w, 1)}, .count = 2, .counted = 2};
    world_run(w, 3 * MINUTE);
    store_and_kill(w, 2, &files);
    expect_uint(files.counted, 0);
    expect_uint(files.count, 1);
    expect_slice(files.addresses[0].host, TEXT(w->nodes[0].host));
    world_close(w);
}
