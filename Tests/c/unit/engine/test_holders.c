/* SPDX-License-Identifier: Apache-2.0 */
/* What a change of members costs the holders, and how much memory their copies take. */
#include "shared_world.h"

#include "engine/shared/copies.h"
#include "engine/shared/holders.h"

/* The steps that the review of one entry takes at least. */
#define REVIEW UINT64_C(256)

static gb_shared_table *table_of(world *w, uint32_t index)
{
    return &gb_values_of(engine(w, index))->table;
}

static void fill(world *w, uint32_t index, uint32_t count)
{
    gb_test *t = w->test;
    for (uint32_t i = 0; i < count; i++) {
        expect_ok(gb_engine_set_shared(engine(w, index), w->now, GROUP, TEXT(numbered(i)),
                                       GB_VALUE_STRING, TEXT("v"), 0, NULL));
    }
    world_flush(w, index);
    world_run(w, 3 * WORLD_S);
}

static uint32_t held_by(world *w, uint32_t index, uint32_t count)
{
    uint32_t held = 0;
    for (uint32_t i = 0; i < count; i++) {
        held += publishers(w, numbered(i)) >> index & 1;
    }
    return held;
}

static void expect_two_holders(world *w, uint32_t count)
{
    gb_test *t = w->test;
    world_run(w, 5 * WORLD_S);
    world_check(w);
    for (uint32_t i = 0; i < count; i++) {
        expect_true(__builtin_popcount(publishers(w, numbered(i))) == 2);
    }
}

static void set_zone(world *w, uint32_t index, const char *zone)
{
    gb_test *t = w->test;
    expect_ok(gb_engine_set_tag(engine(w, index), w->now, TEXT("zone"), TEXT(zone)));
    world_flush(w, index);
}

GB_TEST(holders, a_member_without_copies_comes_and_goes_without_a_review)
{
    world *w = open_cluster(t, 4, 5);
    fill(w, 0, 300);
    uint64_t before = table_of(w, 1)->step_count;
    join(w, 4, 0, (start_options){0});
    expect_two_holders(w, 300);
    leave(w, 4);
    expect_two_holders(w, 300);
    expect_true(table_of(w, 1)->step_count - before < REVIEW);
    world_close(w);
}

GB_TEST(holders, a_death_reviews_only_the_entries_of_that_member)
{
    world *w = open_cluster(t, 6, 6);
    fill(w, 0, 300);
    uint32_t held = held_by(w, 5, 300);
    expect_true(held > 0 && held < 100);
    uint64_t before = table_of(w, 0)->step_count;
    world_kill(w, 5);
    act_on(w, 0, 5, GB_ACT_DEAD);
    expect_uint((table_of(w, 0)->step_count - before) / REVIEW, held);
    world_close(w);
}

GB_TEST(holders, the_mark_of_a_dropped_lane_causes_no_review_of_the_history)
{
    world *w = open_cluster(t, 4, 4);
    fill(w, 0, 20);
    gb_time_us reviewed_at = gb_values_of(engine(w, 3))->history.reviewed_at;
    world_kill(w, 0);
    act_on(w, 1, 0, GB_ACT_DEAD);
    act_on(w, 2, 0, GB_ACT_DEAD);
    world_run(w, 40 * WORLD_S);
    expect_uint(table_of(w, 3)->count, 21);
    expect_uint(gb_values_of(engine(w, 3))->history.reviewed_at, reviewed_at);
    world_close(w);
}

GB_TEST(holders, copies_follow_each_change_of_zones)
{
    world *w = open_cluster(t, 3, 4);
    for (uint32_t i = 0; i < 3; i++) {
        set_zone(w, i, "a");
    }
    fill(w, 0, 50);
    join(w, 3, 0, (start_options){.zone = "b"}); /* zones begin to count */
    expect_two_holders(w, 50);
    expect_uint(held_by(w, 3, 50), 50);
    set_zone(w, 2, "c");
    expect_two_holders(w, 50);
    set_zone(w, 3, "a"); /* a holder moves to the zone of the other one */
    expect_two_holders(w, 50);
    expect_uint(held_by(w, 2, 50), 50);
    world_close(w);
}

GB_TEST(holders, a_large_lane_is_taken_over_in_batches_whatever_becomes_of_its_member)
{
    enum { STAYS_DEAD, RESTARTS, SLOT_IS_REUSED, FATE_COUNT };
    const uint32_t count = 2 * GB_HOLDERS_BATCH + 100;
    for (int fate = 0; fate < FATE_COUNT; fate++) {
        world *w = open_cluster(t, 3, 4);
        fill(w, 0, count);
        uint64_t before = table_of(w, 1)->step_count;
        world_kill(w, 0);
        act_on(w, 1, 0, GB_ACT_DEAD);
        act_on(w, 2, 0, GB_ACT_DEAD);
        expect_true(table_of(w, 1)->sweep_next != NULL);
        expect_true((table_of(w, 1)->step_count - before) / REVIEW <= GB_HOLDERS_BATCH + 1);
        if (fate == RESTARTS) {
            start(w, 0, 1, (start_options){0});
        } else if (fate == SLOT_IS_REUSED) {
            expect_ok(gb_engine_forget(engine(w, 1), w->now, TEXT("n00")));
            world_flush(w, 1);
            start(w, 3, 1, (start_options){0});
        }
        expect_two_holders(w, count);
        expect_true(fate != STAYS_DEAD || world_participant(w, 1, 0)->key_count < 10);
        world_close(w);
    }
}

GB_TEST(holders, an_entry_notes_many_copies_and_says_when_it_misses_one)
{
    gb_shared_entry entry = {0};
    for (uint32_t slot = 0; slot <= GB_SHARED_COPIES_NOTED; slot++) {
        expect_false(entry.has_more_copies);
        gb_copies_add(&entry, t->allocator, slot);
        gb_copies_add(&entry, t->allocator, slot);
    }
    expect_true(entry.has_more_copies);
    for (uint32_t slot = 0; slot < GB_SHARED_COPIES_NOTED; slot++) {
        expect_true(gb_copies_has(&entry, slot));
        gb_copies_remove(&entry, t->allocator, slot);
        expect_false(gb_copies_has(&entry, slot));
    }
    expect_uint(entry.copy_count, 0);
}

/* On each node, both holders' records must have the very bytes of the table's. */
static void expect_stored_once(world *w, uint32_t count)
{
    gb_test *t = w->test;
    expect_two_holders(w, count);
    uint32_t nodes = w->options.node_count;
    for (uint32_t i = 0; i < nodes * count; i++) {
        uint32_t index = i / count;
        const char *key = numbered(i % count);
        for (uint32_t holder = 0; holder < nodes && engine(w, index) != NULL; holder++) {
            if ((publishers(w, key) >> holder & 1) != 0) {
                const gb_record *copy = gb_map_get(world_participant(w, index, holder),
                                                   GB_LANE_SYSTEM, TEXT("shared/g"), TEXT(key));
                expect_true(gb_write_view(copy).value.base == get(w, index, key).base);
            }
        }
    }
}

GB_TEST(holders, a_value_is_stored_once_through_a_restore_and_the_loss_of_its_first_lane)
{
    world *w = open_cluster(t, 3, 4);
    set_many(w, 0, 20, 5000);
    expect_ok(try_set(w, 0, numbered(20), "expires", 600000, NULL));
    expect_stored_once(w, 21);
    directory stored = save(w, 1);
    join(w, 3, 1, (start_options){.stored = &stored, .ttl_left_ms = 500000});
    discard(&stored);
    leave(w, 0);
    forget(w, 1, 0);
    expect_stored_once(w, 21);
    world_close(w);
}
